//go:build faults && upgrade

package failover

import (
	"flag"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

var olderBinary = flag.String("upgrade.from", "", "the meridian binary of the last release")

// startWithOlderRelease starts a region of this build and one of the last release.
func startWithOlderRelease(t *testing.T) (r *harness.Regions, newer, older *devregion.Region) {
	if *olderBinary == "" {
		t.Fatal("-upgrade.from must name the binary of the last release")
	}
	return startWithOtherBuild(t, *olderBinary)
}

// startWithOtherBuild starts a region of this build and one of the given binary.
func startWithOtherBuild(t *testing.T, binary string) (r *harness.Regions, own, other *devregion.Region) {
	clitest.Isolate(t)
	r = harness.PrepareRegions(t, 2, 1)
	own = r.Layout.Regions[0]
	other = r.Layout.Regions[1]
	r.Start(own.Nodes...)
	startBuild(r, binary, other.Nodes...)
	r.WaitReady(r.Layout.Nodes()...)
	transportKey(t, r.Client(own))
	transportKey(t, r.Client(other))
	return r, own, other
}

// startBuild starts nodes with the given binary.
func startBuild(r *harness.Regions, binary string, nodes ...*devregion.Node) {
	r.T.Helper()
	r.Launcher.Binary = binary
	r.Start(nodes...)
	r.Launcher.Binary = harness.Binary
}

// transportKey waits for the public key with which other regions send secrets to this one. A new region creates that
// key shortly after it is ready.
func transportKey(t *testing.T, c *client.Client) (key *client.GetTransportKeyResponse) {
	t.Helper()
	var err error
	exists := func() bool {
		key, err = c.GetTransportKey(t.Context())
		return err == nil
	}
	if !clitest.Eventually(exists) {
		t.Fatalf("fetching the transport key still fails with %v; want success", err)
	}
	return key
}
