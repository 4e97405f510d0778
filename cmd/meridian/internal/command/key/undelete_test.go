package key

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// If the server lacks the action for `key undelete`, the command must name the upgrade step. It must not fall
// back to CancelKeyDeletion, which would enable the key.
func TestUndeleteChangesNothingWithoutItsAction(t *testing.T) {
	const id = "7c1e0000-0000-4000-8000-000000000001"
	clitest.Isolate(t)
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("x-acs-action") {
		case protocol.ActionDescribeKey:
			fmt.Fprintf(w, `{"KeyMetadata":{"KeyId":%q,"KeyState":"PendingDeletion"}}`, id)
		case protocol.ActionCancelKeyDeletion:
			t.Error("the key was enabled")
		default:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprintf(w, `{"Code":%q,"Message":"no such action"}`, protocol.CodeInvalidActionNotFound)
		}
	}))
	defer node.Close()
	for _, scope := range []string{"--here", "--everywhere"} {
		root := NewCommand()
		root.SilenceErrors = true
		root.SilenceUsage = true
		root.SetArgs([]string{"undelete", id, scope, "--endpoint", node.URL})
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), protocol.UpgradeStep) {
			t.Errorf("%s: got %v; want an error with the upgrade step", scope, err)
		}
	}
}
