//go:build faults && upgrade

package faults

import (
	"testing"
	"time"
)

// The first node runs an earlier release with the default heartbeat timeout.
func TestMixedHeartbeatsBesideAnOlderRelease(t *testing.T) {
	if *earlier == "" {
		t.Fatal("-upgrade.from has to name the binary of an earlier release")
	}
	prepare := func(r *run) {
		older := r.region.nodes[0]
		older.binary = *earlier
		mixHeartbeats(r)
		draw := r.region.nextHeartbeat
		r.region.nextHeartbeat = func(n *node) time.Duration {
			if n == older {
				return 500 * time.Millisecond
			}
			return draw(n)
		}
	}
	scenario{
		name: "mixed heartbeats and builds", fault: "cuts, kills and leadership transfers",
		pass: "the common checks pass", load: light, overlap: 200, prepare: prepare, run: disturbMixedRegion,
	}.start(t)
}
