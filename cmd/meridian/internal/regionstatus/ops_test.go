package regionstatus

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// opsListener starts a fake ops listener that serves the status that the function returns.
func opsListener(t *testing.T, answer func() cli.OpsStatus) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(answer()); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// Each of three listeners answers only once all have been asked.
func TestNodesAreAskedAtOnce(t *testing.T) {
	var asked sync.WaitGroup
	asked.Add(3)
	members := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
	var region Target
	for _, m := range members {
		region.OpsURLs = append(region.OpsURLs, opsListener(t, func() cli.OpsStatus {
			asked.Done()
			asked.Wait()
			return cli.OpsStatus{Ready: true, Status: m.Status, Members: members}
		}))
	}
	if view := region.Fetch(t.Context()); view.State != StateOK || len(view.Problems) != 0 {
		t.Errorf("Fetch returned %+v; want State = StateOK and Problems to be empty", view)
	}
}

func TestElectionIsWaitedFor(t *testing.T) {
	var asked atomic.Int32
	url := opsListener(t, func() cli.OpsStatus {
		a, b, c := serving("a", "follower", 10), serving("b", "follower", 10), serving("c", "candidate", 10)
		switch asked.Add(1) {
		case 1:
		case 2: // it has won, and has not heard a majority yet
			c = unconfirmed(serving("c", "leader", 10))
		default:
			c = serving("c", "leader", 10)
		}
		return cli.OpsStatus{Ready: true, Status: a.Status, Members: []protocol.MemberStatus{a, b, c}}
	})
	view := Target{OpsURLs: []string{url}}.Fetch(t.Context())
	if view.State != StateOK || view.Leader != "c" || asked.Load() != 3 {
		t.Errorf(`asked %d times: %+v; want State = StateOK, Leader = "c" and asked.Load() = 3`, asked.Load(), view)
	}
}

// An address that does not answer is told of, unless it may be that of a member
// that is told of already.
func TestAddressesThatDoNotAnswer(t *testing.T) {
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	a, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	for _, tc := range []struct {
		name  string
		third protocol.MemberStatus
		told  bool
	}{{"all members answer", c, true}, {"one is down", down("c", "connection refused"), false}} {
		url := opsListener(t, func() cli.OpsStatus {
			return cli.OpsStatus{Ready: true, Status: a.Status, Members: []protocol.MemberStatus{a, b, tc.third}}
		})
		view := Target{OpsURLs: []string{gone.URL, url}}.Fetch(t.Context())
		if told := strings.Contains(problemLines(view), gone.URL); told != tc.told {
			t.Errorf("%s: view.Problems = %q; want tc.told = %v", tc.name, view.Problems, told)
		}
	}
}

// TestStatusOfMixedBuilds shows a region that is being upgraded: which node runs
// what, and what the region waits for.
func TestStatusOfMixedBuilds(t *testing.T) {
	a, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	a.Status.Build, a.Status.BuildLevel, a.Status.FeatureLevel = "0.2.0+abc", 2, 1
	b.Status.Build, b.Status.BuildLevel, b.Status.FeatureLevel = "0.2.0+abc", 2, 1
	screen := func() string {
		view := statusFromOps(&cli.OpsStatus{Ready: true, Status: a.Status, Members: []protocol.MemberStatus{a, b, c}})
		var out strings.Builder
		view.Write(&out, &cliout.Printer{Out: &out})
		return out.String()
	}
	text := screen()
	for _, want := range []string{"builds   feature level 1 of 2: ", "meridian cluster upgrade", "BUILD", "0.2.0+abc"} {
		if !strings.Contains(text, want) {
			t.Errorf("the screen lacks %q:\n%s", want, text)
		}
	}
	a.Status.FeatureLevel = 2
	if text := screen(); strings.Contains(text, "feature level") {
		t.Errorf("the highest level is told as one that is waited for:\n%s", text)
	}
}
