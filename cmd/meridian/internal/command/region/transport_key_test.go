package region

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/target"
)

func TestRotateDryRunSaysThatNothingWasRotated(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		action := cmp.Or(r.Header.Get("x-acs-action"), r.FormValue("Action"))
		if action == protocol.ActionRotateTransportKey {
			t.Error("the dry run rotated the key")
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"TransportKeyVersion":1,"Fingerprint":"sha256:ab"}`)
	}))
	defer node.Close()
	t.Setenv("HOME", t.TempDir())
	t.Setenv(target.DirVariable, t.TempDir())
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")

	var stdout, stderr strings.Builder
	c := NewCommand()
	c.SetOut(&stdout)
	c.SetErr(&stderr)
	c.SetArgs([]string{"transport-key", "--rotate", "--dry-run", "--quiet", "--endpoint", node.URL})
	if err := c.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(stderr.String(), "nothing was rotated") || !strings.Contains(stdout.String(), "sha256:ab") {
		t.Errorf(`got %q and the stderr %q; want the fingerprint, and the note "nothing was rotated"`, &stdout, &stderr)
	}
}
