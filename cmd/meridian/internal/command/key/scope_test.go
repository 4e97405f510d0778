package key

import (
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/kms"
)

// The empty state is that of a key that the caller may not describe, which must pass every check.
func TestStatesThatRuleOutAChange(t *testing.T) {
	for _, c := range []struct {
		op         operation
		everywhere bool
		lastOrder  string
		want       string
	}{
		{opEnable, false, "", "PendingDeletion PendingImport"},
		{opEnable, true, "", "PendingDeletion"},
		{opDisable, false, "", "PendingDeletion PendingImport"},
		{opDisable, true, "", "PendingDeletion"},
		{opDelete, false, "", "PendingDeletion"},
		{opDelete, true, "", ""},
		{opUndelete, false, "delete", "Enabled Disabled PendingImport"},
		{opUndelete, true, "enable", "Enabled Disabled PendingImport"},
		{opUndelete, true, "disable", ""},
		{opUndelete, true, "delete", ""},
	} {
		var rejected []string
		for _, state := range append([]string{""}, keyStates...) {
			k := kms.Key{State: state, MultiRegion: &kms.KeyRegions{LastOrder: c.lastOrder}}
			if (scopeFlags{everywhere: c.everywhere}).checkState(k, c.op) != nil {
				rejected = append(rejected, state)
			}
		}
		if got := strings.Join(rejected, " "); got != c.want || len(rejected) != len(strings.Fields(c.want)) {
			t.Errorf("%+v: the change is rejected in the states %q", c, rejected)
		}
	}
}
