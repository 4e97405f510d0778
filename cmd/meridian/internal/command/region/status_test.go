package region

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// The status command is given two endpoints for the paired regions "east" and "west". It must report an endpoint that
// hangs. If both endpoints lead to "west", it must report that "east" is missing.
func TestStatusNamesTheRegionOfAPairThatItDoesNotReach(t *testing.T) {
	// serve starts a fake region, and returns its endpoint. If id is empty, the fake never responds.
	serve := func(id string) string {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if id == "" {
				<-t.Context().Done()
			}
			w.Header().Set("X-Meridian-Region", id)
			fmt.Fprint(w, "{}")
		}))
		t.Cleanup(node.Close)
		return node.URL
	}
	for _, test := range []struct{ first, second, want string }{
		{"east", "", "did not respond within 4s"},
		{"west", "west", "region east is missing"},
	} {
		clitest.Isolate(t)
		t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
		t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
		t.Setenv("MERIDIAN_ENDPOINT", serve(test.first))
		t.Setenv(protocol.EnvPartnerEndpoint, serve(test.second))
		t.Setenv(protocol.EnvPair, "east,west")
		var output strings.Builder
		c := NewStatusCommand()
		c.SetArgs([]string{"--check"})
		c.SetOut(&output)
		c.SetErr(&output)
		err := c.Execute()
		if !strings.Contains(output.String(), test.want) {
			t.Errorf("the endpoints lead to %q and %q: got %v and %q, want %q",
				test.first, test.second, err, &output, test.want)
		}
	}
}
