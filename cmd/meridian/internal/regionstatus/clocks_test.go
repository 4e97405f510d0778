package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

func TestStatusListsClocksThatDiffer(t *testing.T) {
	const notReported = -1
	const hours = 8 * time.Hour
	for name, test := range map[string]struct {
		offsets [3]time.Duration // from the clock of this host
		state   string
		want    []string
	}{
		"within a minute":    {[3]time.Duration{0, 0, time.Minute}, StateOK, nil},
		"over a minute":      {[3]time.Duration{0, 0, 61 * time.Second}, StateOK, []string{"a minute (a 20", ", c 20"}},
		"one behind":         {[3]time.Duration{0, 0, -6 * time.Minute}, StateDegraded, []string{"can be rejected"}},
		"two ahead":          {[3]time.Duration{0, hours, hours}, StateDegraded, []string{"majority may be wrong"}},
		"all ahead":          {[3]time.Duration{hours, hours, hours}, StateDegraded, []string{"this command 20"}},
		"all slightly ahead": {[3]time.Duration{2 * time.Minute, 2 * time.Minute, 2 * time.Minute}, StateOK, nil},
		"older releases":     {[3]time.Duration{0, notReported, notReported}, StateOK, nil},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			all := []protocol.MemberStatus{serving("a", "leader", 1), serving("b", "follower", 1), serving("c", "follower", 1)}
			for i, offset := range test.offsets {
				if offset != notReported {
					all[i].Status.Clock = now.Add(offset)
				}
			}
			got := statusFromOps(&protocol.OpsStatus{Status: all[0].Status, Members: all})
			if got.State != test.state {
				t.Errorf("the state is %s; want %s", got.State, test.state)
			}
			if len(got.Problems) != min(len(test.want), 1) {
				t.Errorf("the problems are %q; want %q", got.Problems, test.want)
			}
			for _, want := range test.want {
				if !strings.Contains(got.WorstProblem(), want) {
					t.Errorf("the problem is %q; want %q in it", got.WorstProblem(), want)
				}
			}
		})
	}
}
