package actions

import (
	"slices"
	"testing"

	"meridian/cluster/api/protocol"
)

func TestEveryActionOfTheProtocolIsServed(t *testing.T) {
	for _, declared := range protocol.Actions() {
		served, err := Lookup(declared.Version, declared.Name)
		if err != nil {
			t.Errorf("%s: %v", declared.Name, err)
			continue
		}
		hasContext := served.TakesRows || slices.ContainsFunc(served.Params, func(p ParamSpec) bool { return p.Type == TypeContext })
		if declared.HasContext != hasContext {
			t.Errorf("%s: HasContext is %v, but its parameters say %v", declared.Name, declared.HasContext, hasContext)
		}
	}
}
