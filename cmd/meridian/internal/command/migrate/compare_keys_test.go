package migrate

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/remote"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

// deniedSession returns a session whose region denies every call.
func deniedSession(t *testing.T, stderr io.Writer) *cli.Session {
	return failingSession(t, stderr, http.StatusForbidden, `{"Code":"Forbidden.NoPermission","Message":"denied"}`)
}

// failingSession returns a session whose region responds to every call with an error.
func failingSession(t *testing.T, stderr io.Writer, status int, body string) *cli.Session {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, body, status)
	}))
	t.Cleanup(server.Close)
	conn, err := client.New(client.Config{Endpoints: []string{server.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	s := &cli.Session{Printer: &cliout.Printer{Err: stderr}, Target: &target.Target{}}
	s.Conn = conn
	s.ConvertError = func(err error, node string) error { return cli.CallError(err, node, "", time.Now()) }
	return s
}

// A migration checks that its target key is in all regions that have its source key. Here the region reports a corrupt
// key during that check. The migration must warn that the check was skipped, and not fail.
func TestCorruptKeyDoesNotStopTheComparison(t *testing.T) {
	const body = `{"Code":"ServiceUnavailableTemporary","Message":"corrupt","Details":{"Reason":"Corrupt"}}`
	var stderr strings.Builder
	k := keyComparison{
		session: failingSession(t, &stderr, http.StatusServiceUnavailable, body),
		users:   func(context.Context, *cli.Session, string, string) []string { return nil },
	}
	if err := k.compare(t.Context(), "old", "new", 0); err != nil {
		t.Fatal(err)
	}
	if want := "not checked: whether key new is in all regions of key old"; !strings.Contains(stderr.String(), want) {
		t.Errorf("got the warnings %q, want %q", stderr.String(), want)
	}
}

// For each pair of source and target key, a migration compares who may use the two keys, and which regions have them.
// It compares the users of at most 1000 pairs, but the regions of all. The test starts with 999 pairs done, and adds
// three. Only one of these has its users compared, and the limit is reported once.
func TestOnlyRegionsAreComparedPastTheLimit(t *testing.T) {
	var stderr sharedLog
	k := keyComparison{
		session: deniedSession(t, &stderr),
		results: map[remote.KeyMove]func() error{},
		users: func(_ context.Context, _ *cli.Session, from, _ string) []string {
			return []string{"compared the users of " + from}
		},
	}
	for i := range maxAccessComparisons - 1 {
		k.results[remote.KeyMove{From: strconv.Itoa(i)}] = nil
	}
	moves := []remote.KeyMove{{From: "last", To: "new"}, {From: "next", To: "new"}, {From: "later", To: "new"}}
	if err := k.compareAll(t.Context(), moves); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{
		"compared the users of":      1,
		"after the first 1000 pairs": 1,
		"is in all regions of key":   len(moves),
	} {
		if got := strings.Count(stderr.String(), text); got != want {
			t.Errorf("%q was printed %d times, want %d:\n%s", text, got, want, &stderr)
		}
	}
}

// Each comparison waits until the other has begun, and a repeated pair is compared once.
func TestPairsOfKeysAreComparedConcurrently(t *testing.T) {
	meeting := make(chan struct{})
	k := keyComparison{
		session: deniedSession(t, io.Discard),
		results: map[remote.KeyMove]func() error{},
		users: func(_ context.Context, _ *cli.Session, from, _ string) []string {
			select {
			case meeting <- struct{}{}:
			case <-meeting:
			case <-time.After(10 * time.Second):
				t.Errorf("key %s was compared alone, want both pairs at the same time", from)
			}
			return nil
		},
	}
	moves := []remote.KeyMove{{From: "a", To: "new"}, {From: "a", To: "new"}, {From: "b", To: "new"}}
	if err := k.compareAll(t.Context(), moves); err != nil {
		t.Fatal(err)
	}
}

// sharedLog collects the warnings of concurrent comparisons.
type sharedLog struct {
	mu sync.Mutex
	strings.Builder
}

func (l *sharedLog) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Builder.Write(text)
}
