package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// A problem with the keyring causes a warning, but the region's state must stay ok. Each case has the keyring status
// that the leader (node a) reports, and a part of the expected warning, or "" for none.
//
// The field PathHolder describes the key that a node has in its key file (seal.path). It is a problem if that is a
// recovery key, which belongs offline, or a key that has been removed from the region.
func TestKeyringProblemsLeaveTheRegionHealthy(t *testing.T) {
	type keyring = protocol.KeyringStatus
	waiting := func(age time.Duration) *protocol.KeyringRotation {
		return &protocol.KeyringRotation{
			Step: protocol.StepReplaceNodeKeys, Started: time.Now().Add(-age), WaitingFor: []string{"b"},
		}
	}
	rewrapping := func(p protocol.RewrapProgress) *protocol.KeyringRotation {
		return &protocol.KeyringRotation{Step: protocol.StepRewrap, RewrapProgress: p}
	}
	for name, c := range map[string]struct {
		leader  keyring
		problem string
	}{
		"a shared key":  {keyring{SharedKey: true, PathHolder: &protocol.KeyHolder{Kind: protocol.HolderShared}}, ""},
		"a failing key": {keyring{Provider: "transit", NodeKeyError: "403"}, "node key (seal.type transit): 403"},
		"a recovery key": {
			keyring{PathHolder: &protocol.KeyHolder{Kind: protocol.HolderRecovery}}, "a has the recovery key",
		},
		"a removed key":   {keyring{PathHolder: &protocol.KeyHolder{Removed: time.Now()}}, "a has the removed key"},
		"a new rotation":  {keyring{Rotation: waiting(-time.Hour)}, ""},
		"a long wait":     {keyring{Rotation: waiting(time.Hour)}, "waiting for b"},
		"a long rewrap":   {keyring{Rotation: rewrapping(protocol.RewrapProgress{Done: 5})}, ""},
		"damaged secrets": {keyring{Rotation: rewrapping(protocol.RewrapProgress{Damaged: 2})}, "damaged secrets: 2"},
		"a failed rewrap": {keyring{Rotation: rewrapping(protocol.RewrapProgress{Error: "full"})}, "failed: full"},
	} {
		all := []protocol.MemberStatus{
			serving("b", "follower", 10), serving("a", "leader", 10), serving("c", "follower", 10),
		}
		for _, m := range all {
			m.Status.Keyring = new(keyring)
		}
		all[1].Status.Keyring = &c.leader
		view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
		got := problemLines(view)
		if view.State != StateOK || !strings.Contains(got, c.problem) || (got == "") != (c.problem == "") {
			t.Errorf("%s: state %s with the problems %q, want %q", name, view.State, got, c.problem)
		}
	}
}
