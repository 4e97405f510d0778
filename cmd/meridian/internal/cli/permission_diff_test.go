package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/kms"
)

func TestImpactCheckFailsClosed(t *testing.T) {
	for name, c := range map[string]struct {
		status    int
		code      string
		flags     ConfirmFlags
		continues bool
	}{
		"a script, and the check fails":   {http.StatusInternalServerError, "InternalFailure", ConfirmFlags{}, false},
		"a script, and it times out":      {0, "", ConfirmFlags{}, false},
		"a confirmed dry run":             {http.StatusInternalServerError, "InternalFailure", ConfirmFlags{Yes: true, DryRun: true}, false},
		"a confirmed change":              {http.StatusInternalServerError, "InternalFailure", ConfirmFlags{Yes: true}, true},
		"a script without the permission": {http.StatusForbidden, "NoPermission", ConfirmFlags{}, true},
		"a service without the check":     {http.StatusNotFound, "InvalidAction.NotFound", ConfirmFlags{}, true},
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
		s, err := (&Session{In: strings.NewReader("")}).WithTarget(&Target{Config: config})
		if err != nil {
			t.Fatal(err)
		}
		rights, err := c.flags.CheckPermissionDiff(t.Context(), s, kms.PolicyChange{})
		if (err == nil) != c.continues || err == nil && rights.Unknown == "" {
			t.Errorf("%s: got %+v, %v", name, rights, err)
		}
		close(hung)
		s.Client.Close()
		node.Close()
	}
}
