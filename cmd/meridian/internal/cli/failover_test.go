package cli

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

func sessionAt(t *testing.T, endpoint string) *Session {
	t.Helper()
	cfg := client.Config{Endpoints: []string{endpoint}, AccessKeyID: "ak", Secret: []byte("a-secret-for-the-test")}
	s, err := new(Session).WithTarget(&target.Target{Config: cfg})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Client.Close)
	return s
}

func TestSessionErrorsSayWhetherTheRegionIsUnreachable(t *testing.T) {
	for status, want := range map[int]bool{503: true, 403: false, 500: false} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, `{"Code":"SomeCode"}`)
		}))
		defer node.Close()
		_, err := sessionAt(t, node.URL).Decrypt(t.Context(), kms.DecryptRequest{})
		if errors.Is(err, client.ErrUnreachable) != want {
			t.Errorf("status %d: got %v, want ErrUnreachable: %t", status, err, want)
		}
	}
}

func TestFailoverWithOnlyAnEndpointAsksForARegionsFile(t *testing.T) {
	clitest.Isolate(t)
	v := &APICommand{Flags: target.ClientFlags{Signature: "v3", Timeout: client.DefaultTimeout}}
	_, err := v.NewFailover(t.Context(), sessionAt(t, "https://127.0.0.1:1"), "two")
	if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), "--regions") {
		t.Errorf("got %v, want a usage error that suggests --regions", err)
	}
}
