package regionstatus

import (
	"strings"
	"testing"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

func TestConflictsTakeARegionBelowFullStrength(t *testing.T) {
	for name, c := range map[string]struct {
		edit           func(*protocol.NodeStatus)
		state, problem string
	}{
		"none":                  {func(*protocol.NodeStatus) {}, StateOK, ""},
		"an earlier release":    {func(s *protocol.NodeStatus) { s.RootKeys = "" }, StateOK, ""},
		"another root secret":   {func(s *protocol.NodeStatus) { s.RootKeys = "old" }, StateDegraded, "(a, b versus c)"},
		"a second region":       {func(s *protocol.NodeStatus) { s.Strays = []protocol.DuplicateNode{{ID: "x", Foreign: true}} }, StateDegraded, protocol.DuplicateNode{ID: "x", Foreign: true}.String()},
		"a list of another one": {func(s *protocol.NodeStatus) { s.Backups.Conflict, s.Backups.Error = true, "began later" }, StateDegraded, "began later"},
	} {
		all := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
		for _, m := range all {
			m.Status.RootKeys = "new"
		}
		c.edit(all[2].Status)
		view := statusFromOps(&cli.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
		if view.State != c.state || !strings.Contains(view.CheckSummary(false), c.problem) {
			t.Errorf("%s: statusFromOps() returned %s; "+
				"want view.State = %v and view.CheckSummary(false) to contain %q",
				name, view.CheckSummary(false), c.state, c.problem)
		}
	}
}
