package pairing

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// fakeClient returns a client for a fake node. respond returns the body for an action, or nil for status 503.
func fakeClient(t *testing.T, respond func(action string) map[string]any) *kms.Client {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := respond(r.Header.Get("x-acs-action"))
		if body == nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		if err := json.NewEncoder(w).Encode(body); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(node.Close)
	conn, err := client.New(client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: crypto.Secret("secret")})
	if err != nil {
		t.Fatal(err)
	}
	convert := func(err error, node string) error { return cli.CallError(err, node, "", time.Now()) }
	return &kms.Client{Conn: conn, ConvertError: convert}
}

// reporting returns a region that reports each of the statuses once, and then repeats the last. A nil status is an
// outage.
func reporting(t *testing.T, id string, statuses ...*protocol.PairStatus) *Region {
	var calls atomic.Int64
	return &Region{ID: id, Client: fakeClient(t, func(string) map[string]any {
		status := statuses[min(int(calls.Add(1)), len(statuses))-1]
		if status == nil {
			return nil
		}
		text, err := json.Marshal(status)
		if err != nil {
			t.Error(err)
		}
		return map[string]any{"Status": string(text)}
	})}
}

func regionsOf(here, there *Region) Regions {
	here.other = there
	there.other = here
	return Regions{here, there}
}

// connected returns the status of a region in a healthy pair, after applying change to it.
func connected(change func(*protocol.PairStatus)) *protocol.PairStatus {
	status := &protocol.PairStatus{State: protocol.PairActive, PartnerState: protocol.PairActive}
	change(status)
	return status
}

// Region west has a corrupt state, so it can never store a change that its partner east has sent. The method await,
// which waits until the pair is ready, must succeed anyway. It must fail only if west is missing a revocation.
func TestAwaitIgnoresProblemsOfACorruptRegionExceptRevocations(t *testing.T) {
	for _, revocations := range []int{0, 1} {
		east := connected(func(s *protocol.PairStatus) {
			s.MissingThere = protocol.PairBacklog{Problems: 1, PendingRevocations: revocations}
		})
		west := connected(func(s *protocol.PairStatus) {
			s.Corrupt = true
			s.MissingHere.Problems = 1
		})
		regions := regionsOf(reporting(t, "east", east), reporting(t, "west", west))
		_, err := regions.await(t.Context(), time.Minute, 0, func(int) {})
		if wantErr := revocations > 0; (err != nil) != wantErr {
			t.Errorf("with %d pending revocations, got the error %v; want one: %t", revocations, err, wantErr)
		}
	}
}

// The method await waits until two paired regions are ready, and times out only while they make no progress. With a
// timeout of 0, it fails at the first poll without progress. In these cases, region east is always ready, and region
// west reports the listed statuses in turn. A nil status is an outage, and the last status repeats.
func TestAwaitWaitsWhileThePairMakesProgress(t *testing.T) {
	ready := connected(func(*protocol.PairStatus) {})
	converting := connected(func(s *protocol.PairStatus) { s.Converting = true })
	cutOff := connected(func(s *protocol.PairStatus) { s.Error = "connection refused" })
	pending := func(keys int) *protocol.PairStatus {
		return connected(func(s *protocol.PairStatus) { s.MissingThere.Pending.Keys = keys })
	}
	holding := func(users ...string) *protocol.PairStatus {
		return connected(func(s *protocol.PairStatus) {
			s.HeldUsers = users
			s.MissingHere.Pending.Users = len(users)
		})
	}
	conflict := connected(func(s *protocol.PairStatus) {
		user := protocol.PairObject{Kind: protocol.PairUser, Name: "app"}
		s.MissingHere = protocol.PairBacklog{Problems: 3, Examples: []protocol.PairProblem{{PairObject: user, Text: "taken"}}}
	})
	type statuses = []*protocol.PairStatus
	for _, test := range []struct {
		name     string
		west     statuses
		timeout  time.Duration
		wantCode int
		wantErr  string
	}{
		{"progress outlasts the timeout", statuses{converting, converting, pending(0)}, 0, 0, ""},
		{"a shrinking backlog", statuses{pending(3), pending(2), pending(1), ready}, 0, 0, ""},
		{"users that arrive", statuses{holding("a"), holding("a", "b"), holding("a", "b", "c"), ready}, 0, 0, ""},
		{"users that stay held", statuses{holding("a")}, 0, clierr.ExitFailed, "the pair is not ready"},
		{"a short outage", statuses{nil, cutOff, ready}, time.Minute, 0, ""},
		{"a problem that passes", statuses{conflict, conflict, conflict, ready}, time.Minute, 0, ""},
		{"only problems", statuses{conflict}, time.Hour, clierr.ExitFailed, "user app in west: taken; 2 more problems in west"},
		{"a stuck backlog", statuses{pending(2)}, 0, clierr.ExitFailed, "west has yet to send 2 keys"},
		{"no route", statuses{cutOff}, 0, clierr.ExitUnavailable, "west cannot call east: connection refused"},
		{"a long outage", statuses{nil}, 0, clierr.ExitUnavailable, "region west: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			regions := regionsOf(reporting(t, "east", ready), reporting(t, "west", test.west...))
			problemTimeout := time.Minute
			if test.wantErr != "" {
				problemTimeout = 3 * pollInterval
			}
			_, err := regions.await(t.Context(), test.timeout, problemTimeout, func(int) {})
			switch {
			case test.wantErr == "" && err != nil:
				t.Errorf("got the error %v, want none", err)
			case test.wantErr == "":
			case err == nil || !strings.Contains(err.Error(), test.wantErr) || clierr.ExitCode(err) != test.wantCode:
				t.Errorf("got %v (exit code %d), want %q (%d)", err, clierr.ExitCode(err), test.wantErr, test.wantCode)
			}
		})
	}
}
