//go:build e2e

package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
)

// pairStep matches the requests with which the commands for pairs change a region.
var pairStep = regexp.MustCompile(`(?i)x-acs-action: (Trust|Link|Pair|HandOver|TakeOver|Rejoin)Region\r`)

// An operator can simply repeat an interrupted "region pair", "handover", "takeover" or "rejoin". A proxy cuts each
// command off before its first request that changes a region, then before its second, and so on. The last, undisturbed
// run must succeed. After pair and rejoin, a key of one region must exist in the other.
func TestPairCommandsCanBeRepeatedAfterEachStep(t *testing.T) {
	t.Parallel()
	regions := harness.StartRegions(t, 2, 1)
	first := regions.Client(regions.Layout.Regions[0])
	second := regions.Client(regions.Layout.Regions[1])

	var stepsLeft atomic.Int64
	cutOff := func(_ context.Context, m harness.Message) bool {
		return m.IsResponse || !pairStep.Match(m.Text) || stepsLeft.Add(-1) >= 0
	}
	file := writeProxiedRegions(t, regions, cutOff)

	// repeat runs a command several times. The parameter steps is the number of requests with which the command changes
	// a region. The proxy lets none of them through in the first run, one in the second, and so on. Only the last run,
	// in which all get through, may succeed.
	repeat := func(steps int64, args ...string) {
		t.Helper()
		for allowed := range steps + 1 {
			stepsLeft.Store(allowed)
			c := exec.CommandContext(t.Context(), harness.Binary, append(args, "--regions", file)...)
			c.Env = append(os.Environ(), target.DirVariable+"="+filepath.Dir(file))
			out, err := c.CombinedOutput()
			if wasCutOff := stepsLeft.Load() < 0; wasCutOff != (allowed < steps) || wasCutOff != (err != nil) {
				t.Fatalf("%s with %d of %d steps: cut off: %t, error: %v\n%s", args[1], allowed, steps, wasCutOff, err, out)
			}
		}
	}
	// Connecting the regions takes three requests in each: a dry run of TrustRegion, TrustRegion itself, and
	// LinkRegion.
	const linkSteps = 6

	key := map[string]string{"KeyId": harness.CreateKey(t, second)}
	repeat(linkSteps+2, "region", "pair", file)
	harness.Must[harness.KeyResponse](t, first, protocol.ActionDescribeKey, key)

	repeat(2, "region", "handover", "--to", regions.Layout.Regions[1].ID, "--yes", "--reason", "test")
	repeat(1, "region", "takeover", "--lost", regions.Layout.Regions[1].ID, "--yes", "--reason", "test")
	key["KeyId"] = harness.CreateKey(t, first)
	repeat(linkSteps+3, "region", "rejoin", file, "--yes", "--reason", "test")
	harness.Must[harness.KeyResponse](t, second, protocol.ActionDescribeKey, key)
}

// writeProxiedRegions writes a regions file whose endpoints are proxies with the given filter, and returns its path.
func writeProxiedRegions(t *testing.T, regions *harness.Regions, filter harness.Filter) string {
	var routes target.ReadyFile
	for _, region := range regions.Layout.Regions {
		route := regions.ProxyRoute(region, filter)
		routes.Regions = append(routes.Regions, target.ReadyRegion{
			ID:              region.ID,
			Endpoints:       route.Endpoints,
			CA:              string(route.CA),
			AccessKeyID:     devregion.AccessKeyID,
			AccessKeySecret: devregion.AccessKeySecret,
		})
	}
	file := filepath.Join(t.TempDir(), "regions.json")
	if err := routes.Write(file); err != nil {
		t.Fatal(err)
	}
	return file
}
