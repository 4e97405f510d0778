//go:build e2e

package e2e

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// TestNoncesSurviveKill captures a request and sends it again and again, while its server is stopped, killed and started:
// it is answered once.
func TestNoncesSurviveKill(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
	}
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	region := r.Layout.Regions[0]
	node := region.Nodes[0]
	c := r.Client(region)
	key := harness.CreateKey(t, c)
	text, err := c.Explain("Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGVsbG8="})
	if err != nil {
		t.Fatal(err)
	}
	captured := newReplay(t, region, text)

	want := func(when, code string) {
		t.Helper()
		if got := captured.send(t); got != code {
			t.Errorf("%s the request is answered %q, want %q", when, got, code)
		}
	}
	restart := func(end func(...*devregion.Node), kept bool) {
		t.Helper()
		end(node)
		file := filepath.Join(node.DataDir, "seen-nonces")
		if _, err := os.Stat(file); (err == nil) != kept {
			t.Errorf("between two processes: %v, want a file of nonces: %v", err, kept)
		}
		r.Start(node)
		r.WaitReady(node)
		if left, err := filepath.Glob(file + "*"); err != nil || len(left) > 0 {
			t.Errorf("beside a server that runs lie %v, %v; want none and no error", left, err)
		}
		harness.Must[harness.CryptResponse](t, c, "Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGVsbG8="}) // dated now
	}
	want("first", "")
	want("the second time", "SignatureNonceUsed")
	restart(r.Stop, true)
	want("after a clean stop", "SignatureNonceUsed")
	restart(r.Kill, false)
	want("after a kill", "ServiceUnavailableTemporary")
	restart(r.Stop, true)
	want("after a kill and a clean stop", "ServiceUnavailableTemporary")
}

// TestListenerOpensToThePresent sends a request to a server that was killed and is back, as soon as it takes connections: it is
// not refused as one that may have been answered before the kill.
func TestListenerOpensToThePresent(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	region := r.Layout.Regions[0]
	node := region.Nodes[0]
	c := r.Client(region)
	for range 5 { // each may come back at the very end of a second
		r.Kill(node)
		r.Start(node)
		if !clitest.Eventually(func() bool {
			conn, err := net.Dial("tcp", node.API)
			if err == nil {
				conn.Close()
			}
			return err == nil
		}) {
			t.Fatal("the API does not come back")
		}
		text, err := c.Explain("ListKeys", nil)
		if err != nil {
			t.Fatal(err)
		}
		if code := newReplay(t, region, text).send(t); code != "" {
			t.Errorf("the first request is answered %s", code)
		}
	}
}
