// Package apitest lets tests compare the command line's values and limits with the server's. It links the server, so
// only tests may import it.
package apitest

import (
	"slices"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// Param returns a parameter's specification from the server's action table.
func Param(t *testing.T, action, name string) actions.ParamSpec {
	t.Helper()
	for _, a := range api.Actions().OfVersion(protocol.KMSVersion) {
		for _, p := range a.Params {
			if a.Name == action && p.Name == name {
				return p
			}
		}
	}
	t.Fatalf("%s has no parameter %s", action, name)
	return actions.ParamSpec{}
}

// WantEnum fails the test unless a parameter accepts exactly the given values, in any order.
func WantEnum(t *testing.T, action, name string, values []string) {
	t.Helper()
	want := slices.Sorted(slices.Values(Param(t, action, name).Enum))
	if got := slices.Sorted(slices.Values(values)); !slices.Equal(got, want) {
		t.Errorf("%s of %s: the command line has %q, the API has %q", name, action, got, want)
	}
}
