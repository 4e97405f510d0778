package migrate

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/remote"
)

// deniedSession returns a session whose region denies every call.
func deniedSession(t *testing.T, stderr io.Writer) *cli.Session {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"Code":"Forbidden.NoPermission","Message":"denied"}`, http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	conn, err := client.New(client.Config{Endpoints: []string{server.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	s := &cli.Session{Printer: &cliout.Printer{Err: stderr}, Target: &cli.Target{}}
	s.Conn = conn
	s.ConvertError = func(err error, node string) error { return cli.CallError(err, node, "", time.Now()) }
	return s
}

func TestOnlyRegionsAreComparedPastTheLimit(t *testing.T) {
	var stderr strings.Builder
	k := keyComparison{
		session: deniedSession(t, &stderr),
		results: map[remote.KeyMove]error{},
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
