package regionstatus

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// pingedMembers returns serving voters that started an hour ago, of which the first leads. In each pair of lost, such as
// "ac", the first node cannot connect to the second.
func pingedMembers(ids string, lost ...string) (members []protocol.MemberStatus) {
	for i, id := range strings.Split(ids, "") {
		m := serving(id, "follower", 10)
		if i == 0 {
			m = serving(id, "leader", 10)
		}
		m.Status.Clock = time.Now()
		m.Status.Started = time.Now().Add(-time.Hour)
		m.Status.Links = map[string]protocol.LinkState{}
		for _, pair := range lost {
			if pair[:1] == id {
				m.Status.Links[pair[1:]] = protocol.LinkLost
			}
		}
		members = append(members, m)
	}
	return members
}

func reportOf(members []protocol.MemberStatus) Status {
	return statusFromOps(&protocol.OpsStatus{Status: members[0].Status, Members: members})
}

func screenOf(r Status) string {
	var text strings.Builder
	r.Write(&text, &cliout.Printer{})
	return text.String()
}

func TestLostLinksAreReportedAsLinks(t *testing.T) {
	type summary struct {
		Serving, MayFail int
		Problems         []string
	}
	relayed := pingedMembers("bac", "ac", "ca")
	relayed[2].Error = "context deadline exceeded"
	isDown := pingedMembers("abc", "ac", "bc")
	isDown[2] = down("c", "connection refused")
	restarted := pingedMembers("abc", "ac", "bc")
	restarted[2].Status.Started = time.Now()
	for name, tc := range map[string]struct {
		members []protocol.MemberStatus
		want    summary
	}{
		"with a relayed status": {relayed, summary{3, 0, []string{"a has lost its link to c"}}},
		"in one direction":      {pingedMembers("abc", "cb"), summary{3, 0, []string{"b has lost its link to c"}}},
		"to one site of two":    {pingedMembers("abcde", "ce", "de"), summary{5, 1, []string{"e has lost its link to c and d"}}},
		"between sites of two": {
			pingedMembers("eabcd", "ac", "ad", "bc", "bd"),
			summary{5, 0, []string{"a has lost its link to c and d", "b has lost its link to c and d"}},
		},
		"a node that is down":     {isDown, summary{2, 0, []string{"c is not responding (connection refused)"}}},
		"a node that has started": {restarted, summary{3, 1, nil}},
	} {
		r := reportOf(tc.members)
		got := summary{Serving: r.Serving, MayFail: r.FailureTolerance.Writes}
		for _, problem := range r.Problems {
			sentence, _, _ := strings.Cut(problem.Text, ". ")
			got.Problems = append(got.Problems, sentence)
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestDistancesAreShownOnlyWithAFarNode(t *testing.T) {
	members := pingedMembers("abc")
	roundTrips := map[string]time.Duration{"b": 300 * time.Microsecond, "c": 2 * time.Millisecond}
	members[0].Status.Leading.RoundTrips = roundTrips
	if screen := screenOf(reportOf(members)); strings.Contains(screen, "TO LEADER") {
		t.Errorf("a near region shows distances:\n%s", screen)
	}
	roundTrips["c"] = 250 * time.Millisecond
	r := reportOf(members)
	if screen := screenOf(r); !strings.Contains(screen, "TO LEADER") || !strings.Contains(screen, "250 ms") {
		t.Errorf("a far region does not show the distance of 250 ms:\n%s", screen)
	}
	if r.State != StateOK || len(r.Problems) > 0 {
		t.Errorf("a healthy far region is %s with the problems %v, want ok without any", r.State, r.Problems)
	}
}
