package regionstatus

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// The leader reports the number of keys whose rotation, expiry or deletion is overdue. Status warns with that number.
// The leader stops counting at MaxOverdueKeys, so the warning then says "at least".
func TestOverdueKeysAreReportedAndLeaveTheRegionHealthy(t *testing.T) {
	for count, want := range map[int]string{
		0:                           "",
		1:                           "of 1 key is more than 10 minutes late",
		protocol.MaxOverdueKeys - 1: "of 99999 keys",
		protocol.MaxOverdueKeys:     "of at least 100000 keys",
	} {
		all := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
		all[0].Status.Leading = &protocol.LeaderStatus{Commits: true, OverdueKeys: count}
		view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
		if view.State != StateOK || len(view.Problems) != min(count, 1) || !strings.Contains(view.WorstProblem(), want) {
			t.Errorf("%d keys: got the state %s and the problems %q, want %s and %q", count, view.State, view.Problems, StateOK, want)
		}
	}
}
