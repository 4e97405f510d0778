package kubernetes

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"meridian/cmd/meridian/internal/sockettest"
)

// Unless a Go program ignores SIGPIPE, it dies when it writes to a closed stderr.
func TestPluginIgnoresSIGPIPE(t *testing.T) {
	region := httptest.NewServer(http.NotFoundHandler())
	defer region.Close()
	t.Setenv("MERIDIAN_DIR", t.TempDir())
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "test")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "a secret that is long enough")
	c := NewPluginCommand()
	c.SetArgs([]string{"alias/test", "--endpoint", region.URL, "--socket", filepath.Join(sockettest.Dir(t), "s")})
	c.SetErr(io.Discard)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := c.ExecuteContext(ctx)
	if !signal.Ignored(syscall.SIGPIPE) {
		t.Errorf("the plugin has ended with %v, and does not ignore SIGPIPE", err)
	}
}
