package kms

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// A key's replica in region west counts as usable only if that region has confirmed all versions of the key, and has it
// enabled. Otherwise the returned reason says what is missing, or which command fixes it. An alias conflict does not
// matter.
func TestOnlyAConfirmedAndEnabledCopyIsUsable(t *testing.T) {
	for _, test := range []struct {
		replica Replica
		want    string
	}{
		{Replica{KeyState: "Enabled"}, ""},
		{Replica{KeyState: "Enabled", Problem: protocol.ReplicaAliasConflict}, ""},
		{Replica{KeyState: "Enabled", Problem: protocol.ReplicaLacksVersion}, "has not confirmed"},
		{Replica{Problem: protocol.ReplicaUnreachable}, "has not confirmed"},
		{Replica{Problem: protocol.ReplicaLacksKey}, "has not confirmed"},
		{Replica{KeyState: "Disabled"}, "meridian key enable"},
		{Replica{KeyState: "PendingDeletion"}, "meridian key undelete"},
		{Replica{KeyState: "PendingImport"}, "meridian key import"},
	} {
		test.replica.RegionId = "west"
		got := ReplicatedKey{Replicas: []Replica{test.replica}}.whyUnusableIn("west", "east", false)
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: reason = %q; want %q", test.replica, got, test.want)
		}
	}
}
