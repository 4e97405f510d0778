package actions_test

import (
	"slices"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

var (
	kmsActions      = api.Actions().OfVersion(protocol.KMSVersion)
	ramActions      = api.Actions().OfVersion(protocol.RAMVersion)
	stsActions      = api.Actions().OfVersion(protocol.STSVersion)
	meridianActions = api.Actions().OfVersion(protocol.MeridianVersion)
)

// findKMSAction returns an action of the KMS API, or nil if there is none with this name.
func findKMSAction(name string) *actions.Action {
	a, _ := api.Actions().Lookup(protocol.KMSVersion, name)
	return a
}

// The server must have each action that package protocol declares. The two must also agree on whether the action can
// carry an encryption context, either as a parameter or in the rows of its body.
func TestEveryActionOfTheProtocolIsServed(t *testing.T) {
	for _, declared := range protocol.Actions() {
		served, err := api.Actions().Lookup(declared.Version, declared.Name)
		if err != nil {
			t.Errorf("%s: %v", declared.Name, err)
			continue
		}
		hasRows := served.TakesRows && served.Name != protocol.ActionSyncKeys &&
			served.Name != protocol.ActionCheckPairContents // These two have one message as their body, and no rows.
		hasContext := hasRows || slices.ContainsFunc(served.Params, func(p actions.ParamSpec) bool { return p.Type == actions.TypeContext })
		if declared.HasContext != hasContext {
			t.Errorf("%s: HasContext is %v, but its parameters say %v", declared.Name, declared.HasContext, hasContext)
		}
	}
}
