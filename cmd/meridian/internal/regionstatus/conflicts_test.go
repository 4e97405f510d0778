package regionstatus

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// Each case edits the status report of node c, one of three nodes in a healthy region. The region must count as
// degraded if node c has different root keys from the other two. It is also degraded if node c has found a node or a
// revocation list of another region. A node of an earlier release reports no root keys at all, which is not a conflict.
func TestConflictsBetweenNodesDegradeTheRegion(t *testing.T) {
	foreignNode := protocol.DuplicateNode{ID: "x", Foreign: true}
	for name, c := range map[string]struct {
		edit           func(*protocol.NodeStatus)
		state, problem string
	}{
		"none":                {func(*protocol.NodeStatus) {}, StateOK, ""},
		"an earlier release":  {func(s *protocol.NodeStatus) { s.RootKeys = "" }, StateOK, ""},
		"another root secret": {func(s *protocol.NodeStatus) { s.RootKeys = "old" }, StateDegraded, "(a, b versus c)"},
		"a node of a second region": {
			func(s *protocol.NodeStatus) { s.Strays = []protocol.DuplicateNode{foreignNode} },
			StateDegraded, foreignNode.String(),
		},
		"another region's revocation list among the backups": {
			func(s *protocol.NodeStatus) {
				s.Backups.Conflict = true
				s.Backups.Error = "began later"
			},
			StateDegraded, "began later",
		},
	} {
		all := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
		for _, m := range all {
			m.Status.RootKeys = "new"
		}
		c.edit(all[2].Status)
		view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
		if view.State != c.state || !strings.Contains(view.CheckSummary(false), c.problem) {
			t.Errorf("%s: got %q, want the state %v and the problem %q", name, view.CheckSummary(false), c.state, c.problem)
		}
	}
}
