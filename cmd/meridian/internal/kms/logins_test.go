package kms

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
)

// clientWithOneLogin returns a client for a region that has one login at logStart, and an unreachable node.
func clientWithOneLogin(t *testing.T) *Client {
	var page AuditPage
	page.SilentNodes.NodeId = []string{"n2"}
	page.Lines.Line = []string{
		`{"time":"` + formatAuditTime(logStart) + `","event":"request","issuer":"ci","subject":"Job","session":"Ada"}`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(page); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(node.Close)
	conn, err := client.New(client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	c := &Client{Conn: conn}
	t.Cleanup(c.Close)
	return c
}

func TestLoginCountsOnlyIfItIsRecentAndNotOlderThanItsIssuer(t *testing.T) {
	c := clientWithOneLogin(t)
	for _, test := range []struct {
		created, now time.Duration // after the login
		missing      int
	}{
		{0, loginSearchPeriod, 0},
		{0, loginSearchPeriod + time.Second, 1},
		{time.Second, time.Hour, 1},
	} {
		issuer := Issuer{Name: "ci", Created: logStart.Add(test.created).Format(time.RFC3339)}
		got, err := c.FindMissingLogins(t.Context(), issuer, []string{"job"}, logStart.Add(test.now))
		if err != nil || len(got.People) != test.missing {
			t.Errorf("%+v: %q are missing (%v)", test, got.People, err)
		}
	}
}

func TestLoginConfirmsASessionsNameOnlyIfThatComesFromAClaim(t *testing.T) {
	c := clientWithOneLogin(t)
	for nameClaim, want := range map[string][]string{"": {"ADA", "Eve"}, "email": {"Eve"}} {
		issuer := Issuer{Name: "ci", NameClaim: nameClaim}
		got, err := c.FindMissingLogins(t.Context(), issuer, []string{"ADA", "Eve", "JOB"}, logStart)
		if err != nil || !slices.Equal(got.People, want) {
			t.Errorf("with the name claim %q, %q are missing (%v); want %q", nameClaim, got.People, err, want)
		}
		if !strings.Contains(strings.Join(got.Notes, " "), "no response from n2") {
			t.Errorf("the notes %q do not name the unreachable node", got.Notes)
		}
	}
}
