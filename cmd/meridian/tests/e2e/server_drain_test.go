//go:build e2e

package e2e

import (
	"errors"
	"syscall"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// TestServerEndsTheWaitForKeyPairs asks for more RSA keys than can be made in time
// and stops the server: who waits is told so, and every call is answered.
func TestServerEndsTheWaitForKeyPairs(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	node := r.Layout.Regions[0].Nodes[0]
	// Without TLS: so many handshakes at once take longer under the race detector than a client waits for one.
	c, err := client.New(client.Config{Endpoints: []string{node.HTTPEndpoint()}, AccessKeyID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret)})
	if err != nil {
		t.Fatal(err)
	}
	const asked = 90 // within what one caller may at once
	answers := make(chan error, asked)
	for range asked {
		go func() {
			_, err := c.Call(t.Context(), "CreateKey", map[string]string{"KeySpec": "RSA_2048"}, nil)
			answers <- err
		}()
	}
	if !clitest.Eventually(func() bool { answered := len(answers); return answered+requestsInFlight(node) >= asked }) {
		t.Fatal("the calls did not arrive")
	}
	r.Running[node].Signal(syscall.SIGTERM)
	codes := map[string]int{}
	for range asked {
		var refused *client.Error
		switch err := <-answers; {
		case err == nil:
			codes["made"]++
		case errors.As(err, &refused):
			codes[refused.Code]++
		default:
			codes[err.Error()]++
		}
	}
	c.Close()
	<-r.Running[node].Done()
	if ending := r.Running[node].ExitStatus(); ending != "exit status 0" {
		t.Errorf(`the server ended with %s; want "exit status 0"`, ending)
	}
	// On a busy machine the first have waited for too long before the last is there.
	if stopped := codes["ServiceUnavailableTemporary"]; stopped == 0 || stopped+codes["made"]+codes["Rejected.Throttling"] != asked {
		t.Errorf(`codes = %v; want stopped != 0 and stopped+codes["made"]+codes["Rejected.Throttling"] = %v`,
			codes, asked)
	}
}
