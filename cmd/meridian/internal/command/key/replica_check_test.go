package key

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// Three keys were deleted in this region, but the region east still has replicas of them: k1 is pending deletion there,
// k2 is disabled and k3 is enabled. `key replica add --all` must fail because of k3, and advise deleting k2 and k3. The
// test uses a fake region, because a real deletion takes a week.
func TestAddingAllKeysNamesThoseThatWereDeleted(t *testing.T) {
	pages := map[string]string{
		"":     `{"Keys":{"Key":[{"KeyId":"k1","KeyState":"PendingDeletion"},{"KeyId":"k2","KeyState":"Disabled"}]},"Marker":"next"}`,
		"next": `{"Keys":{"Key":[{"KeyId":"k3","KeyState":"Enabled","PrimaryRegion":"east"}]}}`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("x-acs-action") == protocol.ActionListRemainingCopies {
			fmt.Fprint(w, pages[r.FormValue("Marker")])
			return
		}
		fmt.Fprint(w, "{}")
	}))
	defer node.Close()
	clitest.Isolate(t)
	t.Setenv("MERIDIAN_ENDPOINT", node.URL)
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
	var stderr strings.Builder
	c := NewCommand()
	c.SetArgs([]string{"replica", "add", "--all", "--to", "east"})
	c.SetOut(io.Discard)
	c.SetErr(&stderr)

	const want = "east still serves 1 key that was deleted here; to accept that, pass --keep-differences"
	if err := c.Execute(); err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
	for _, advice := range []string{"key delete k2 --here --region east", "key delete k3 --everywhere --region east"} {
		if !strings.Contains(stderr.String(), advice) {
			t.Errorf("stderr is %q, want the advice %q", &stderr, advice)
		}
	}
	if strings.Contains(stderr.String(), "k1") {
		t.Errorf("stderr is %q, want no mention of k1, which is pending deletion", &stderr)
	}
}
