package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
	"meridian/crypto"
)

// sessionResponding returns a session whose server gives the same response to every request.
func sessionResponding(t *testing.T, status int, body string) *Session {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		if _, err := io.WriteString(w, body); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(node.Close)
	to := &target.Target{Config: client.Config{Endpoints: []string{node.URL}, AccessKeyID: "someone", Secret: crypto.Secret("secret")}}
	s, err := new(Session).WithTarget(to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Client.Close() })
	return s
}

// Before a key is changed, a preview shows when it was last used, and by whom. The preview must not call the key unused
// if the usage data is incomplete. Each case gives the node's response, and a part of the preview with its whitespace
// collapsed. The key was created in 2020, and a date in 9999 stands for a recent one.
func TestKeyPreviewShowsGapsInTheUsageData(t *testing.T) {
	callers := func(n int) string {
		users := strings.Repeat(`{"Principal":"acs:ram::1:user/a\u001b","Calls":1200},`, n-1)
		return `{"Callers":{"Caller":[` + users + `{"Principal":"acs:ram::1:root"}]}}`
	}
	for _, tt := range []struct {
		status         int
		response, want string
	}{
		{200, `{"NeverUsed":true}`, "last used never callers 30 d none policies none refers to this key"},
		{200, `{"KnownSince":"2019-01-01T00:00:00Z","LastUsedDate":"9999-01-01T00:00:00Z"}`,
			"last used 9999-01-01T00:00:00Z callers 30 d none policies"},
		{200, `{"KnownSince":"2021-01-01T00:00:00Z"}`,
			"no known use since 2021-01-01T00:00:00Z callers 30 d none not counted some uses before 2021"},
		{200, `{"KnownSince":"9999-01-01T00:00:00Z"}`, "callers 30 d none known not counted some uses before 9999"},
		{200, `{"SilentNodes":{"NodeId":["hz-2"]}}`, "last used no known use callers 30 d none known not counted uses on hz-2"},
		{200, `{"Calls":2,"Withheld":{"Permission":["ram:ListPolicies"]}}`,
			"callers 30 d 2 calls not shown details that need ram:ListPolicies"},
		{200, callers(maxPreviewItems), `a\u001b: 1 200 calls, most recently root: 0 calls, most recently policies`},
		{200, callers(maxPreviewItems + 1), "most recently and 1 more"},
		{404, `{"Code":"InvalidAction.NotFound","Message":"No."}`, "last used unknown: No. If http://"},
		{403, `{"Code":"Forbidden.NoPermission","Message":"You may not."}`, "last used unknown: "},
	} {
		k := kms.Key{ID: "id", Created: "2020-01-01T00:00:00Z"}
		var err error
		if k.Use, err = sessionResponding(t, tt.status, tt.response).KeyUsage(t.Context(), k, true); err != nil {
			t.Fatal(err)
		}
		var shown strings.Builder
		PreviewKey(&shown, k, "alias/a")
		if !strings.Contains(strings.Join(strings.Fields(shown.String()), " "), tt.want) {
			t.Errorf("%s: want %q in\n%s", tt.response, tt.want, &shown)
		}
	}
}
