package regionstatus

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// opsListener starts a fake of a node's listener for health and status requests. It serves whatever the given function
// returns.
func opsListener(t *testing.T, status func() protocol.OpsStatus) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(status()); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// Each of three fake nodes responds only after all three have received their request. Fetch can therefore succeed only
// if it queries them concurrently.
func TestNodesAreQueriedConcurrently(t *testing.T) {
	var asked sync.WaitGroup
	asked.Add(3)
	members := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
	var region Target
	for _, m := range members {
		region.OpsURLs = append(region.OpsURLs, opsListener(t, func() protocol.OpsStatus {
			asked.Done()
			asked.Wait()
			return protocol.OpsStatus{Ready: true, Status: m.Status, Members: members}
		}))
	}
	if view := region.Fetch(t.Context()); view.State != StateOK || len(view.Problems) != 0 {
		t.Errorf("got %+v, want the state ok and no problems", view)
	}
}

// A node first reports no leader, and then a leader that no quorum has confirmed. Fetch must ask a third time, and
// report a healthy region led by node c.
func TestFetchWaitsForAnElection(t *testing.T) {
	var asked atomic.Int32
	url := opsListener(t, func() protocol.OpsStatus {
		a, b, c := serving("a", "follower", 10), serving("b", "follower", 10), serving("c", "candidate", 10)
		switch asked.Add(1) {
		case 1:
		case 2: // node c has won the election, but no quorum has confirmed it yet
			c = unconfirmed(serving("c", "leader", 10))
		default:
			c = serving("c", "leader", 10)
		}
		return protocol.OpsStatus{Ready: true, Status: a.Status, Members: []protocol.MemberStatus{a, b, c}}
	})
	view := Target{OpsURLs: []string{url}}.Fetch(t.Context())
	if view.State != StateOK || view.Leader != "c" || asked.Load() != 3 {
		t.Errorf("got %+v after %d requests, want the state ok and the leader c after 3", view, asked.Load())
	}
}

// One of the two addresses that status queries is unreachable. That is reported as a problem if all members respond. If
// a member is down, the address is probably that member's, so it is not reported a second time.
func TestUnreachableAddressIsReportedUnlessAMemberIsDown(t *testing.T) {
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	a, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	for _, tc := range []struct {
		name         string
		third        protocol.MemberStatus
		wantReported bool
	}{{"all members respond", c, true}, {"one is down", down("c", "connection refused"), false}} {
		url := opsListener(t, func() protocol.OpsStatus {
			return protocol.OpsStatus{Ready: true, Status: a.Status, Members: []protocol.MemberStatus{a, b, tc.third}}
		})
		view := Target{OpsURLs: []string{gone.URL, url}}.Fetch(t.Context())
		if reported := strings.Contains(problemLines(view), gone.URL); reported != tc.wantReported {
			t.Errorf("%s: got the problems %q, want the address among them: %v", tc.name, view.Problems, tc.wantReported)
		}
	}
}

// During an upgrade, status shows each node's build. It also shows that the region has yet to enable the new build's
// features by raising its feature level.
func TestStatusOfMixedBuilds(t *testing.T) {
	a, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	for _, upgraded := range []*protocol.NodeStatus{a.Status, b.Status} {
		upgraded.Build = "0.11.0+abc"
		upgraded.BuildLevel = 11
		upgraded.FeatureLevel = 10
	}
	screen := func() string {
		view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: a.Status, Members: []protocol.MemberStatus{a, b, c}})
		var out strings.Builder
		view.Write(&out, &cliout.Printer{Out: &out})
		return out.String()
	}
	text := screen()
	for _, want := range []string{"builds   feature level 10 of 11: ", "meridian cluster upgrade", "BUILD", "0.11.0+abc"} {
		if !strings.Contains(text, want) {
			t.Errorf("the screen lacks %q:\n%s", want, text)
		}
	}
	a.Status.FeatureLevel = 11
	if text := screen(); strings.Contains(text, "feature level") {
		t.Errorf("status mentions the feature level, although the region has the highest:\n%s", text)
	}
}
