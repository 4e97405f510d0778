package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// Before it changes a policy, the CLI asks the region how the change would affect permissions. If that check fails or
// times out, the command stops, unless it has --yes and is not a dry run. If the caller is not allowed to run the
// check, or the region does not support it, the command continues.
//
// In the cases' names, "a script" is a caller without a terminal and without --yes.
func TestPermissionCheckFailsClosed(t *testing.T) {
	for name, c := range map[string]struct {
		status    int // the HTTP status of the response, or 0 if the node never responds
		code      string
		flags     ConfirmFlags
		continues bool
	}{
		"a script, and the check fails": {http.StatusInternalServerError, "InternalFailure", ConfirmFlags{}, false},
		"a script, and it times out":    {0, "", ConfirmFlags{}, false},
		"a confirmed dry run": {
			http.StatusInternalServerError, "InternalFailure", ConfirmFlags{Yes: true, DryRun: true}, false,
		},
		"a confirmed change":              {http.StatusInternalServerError, "InternalFailure", ConfirmFlags{Yes: true}, true},
		"a script without the permission": {http.StatusForbidden, "NoPermission", ConfirmFlags{}, true},
		"a service without the check":     {http.StatusNotFound, "InvalidAction.NotFound", ConfirmFlags{}, false},
	} {
		hung := make(chan struct{})
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.status == 0 {
				<-hung
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(c.status)
			fmt.Fprintf(w, `{"Code":%q,"Message":"no","RequestId":"r"}`, c.code)
		}))
		config := client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")}
		if c.status == 0 {
			config.Timeout = 20 * time.Millisecond
		}
		s, err := (&Session{In: strings.NewReader("")}).WithTarget(&target.Target{Config: config})
		if err != nil {
			t.Fatal(err)
		}
		diff, err := c.flags.CheckPermissionDiff(t.Context(), s, kms.PolicyChange{})
		if (err == nil) != c.continues {
			t.Errorf("%s: got the error %v, want the change to continue: %t", name, err, c.continues)
		}
		if err == nil && diff.Unknown == "" {
			t.Errorf("%s: got %+v, want a reason why the effect is unknown", name, diff)
		}
		close(hung)
		s.Client.Close()
		node.Close()
	}
}

// sessionWithNodes returns a session with two nodes, which call work before they respond to CheckPolicy.
func sessionWithNodes(t *testing.T, timeout time.Duration, stderr io.Writer, work func(*http.Request)) *Session {
	t.Helper()
	config := client.Config{AccessKeyID: "id", Secret: []byte("secret"), Timeout: timeout}
	for range 2 {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Acs-Action") == "CheckPolicy" {
				_, _ = io.Copy(io.Discard, r.Body) // lets the server notice that the client is gone
				work(r)
			}
			fmt.Fprint(w, "{}")
		}))
		t.Cleanup(node.Close)
		config.Endpoints = append(config.Endpoints, node.URL)
	}
	s, err := (&Session{Printer: &cliout.Printer{Err: stderr}}).WithTarget(&target.Target{Config: config})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Client.Close)
	return s
}

func TestPolicyCheckThatTimesOutNamesTheFlagAndIsNotRepeated(t *testing.T) {
	var checks atomic.Int32
	s := sessionWithNodes(t, 200*time.Millisecond, io.Discard, func(r *http.Request) {
		checks.Add(1)
		<-r.Context().Done()
	})
	_, err := s.CheckPolicy(t.Context(), kms.PolicyChange{})
	if want := "the check did not finish within 200ms: pass a longer --timeout"; err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
	if code := clierr.ExitCode(err); code != clierr.ExitUnavailable {
		t.Errorf("got the exit code %d, want %d", code, clierr.ExitUnavailable)
	}
	if n := checks.Load(); n > 1 {
		t.Errorf("%d nodes got the check, want one", n)
	}
}

// lineChannel passes on each write.
type lineChannel chan string

func (c lineChannel) Write(p []byte) (int, error) {
	c <- string(p)
	return len(p), nil
}

// The node responds only after the notice, which is long after the timeout of other calls.
func TestSlowPolicyCheckPrintsANoticeAndOutlastsTheDefaultTimeout(t *testing.T) {
	t.Parallel()
	stderr := make(lineChannel, 1)
	s := sessionWithNodes(t, time.Second, stderr, func(r *http.Request) {
		select {
		case line := <-stderr:
			if !strings.HasPrefix(line, "Checking which permissions change") {
				t.Errorf("got %q, want the notice", line)
			}
		case <-r.Context().Done():
		}
	})
	s.hasDefaultTimeout = true
	if _, err := s.CheckPolicy(t.Context(), kms.PolicyChange{}); err != nil {
		t.Errorf("got %v, want a notice and then the result", err)
	}
}
