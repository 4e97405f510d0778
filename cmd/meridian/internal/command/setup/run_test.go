package setup

import (
	"io"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// A set-up command cannot reach the node on its own host. Other commands then advise checking --endpoint. Set-up
// commands do not have that flag, so their error must name --address instead.
func TestUnreachableOwnNodeBlamesTheAddress(t *testing.T) {
	failed := &client.TransportError{Endpoint: "https://typo.invalid:9410", Err: io.EOF}
	err := ownNodeError(cli.CallError(failed, "", "", time.Now()))
	if text := err.Error(); !strings.Contains(text, "--address") || strings.Contains(text, "--endpoint") {
		t.Errorf("got %q; want advice about --address, and none about --endpoint", text)
	}
	if text := err.Error(); !strings.Contains(text, "listen.api.advertise") {
		t.Errorf("got %q; want the setting for a host behind NAT", text)
	}
	if code := clierr.ExitCode(err); code != clierr.ExitUnavailable {
		t.Errorf("got the exit code %d; want %d", code, clierr.ExitUnavailable)
	}
}
