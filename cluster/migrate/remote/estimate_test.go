package remote

import (
	"testing"
	"time"
)

// A migration needs two calls per batch, one to each region, plus any key lookups. Its duration is estimated in two
// ways, and the larger result counts. One is the network time plus the nodes' processing time. The other is the
// client's processing time.
func TestEstimate(t *testing.T) {
	// The arguments of the function estimate are: rows, batch size, network time per batch, node time per row, nodes, and
	// client time per row. The network time is divided by the default parallelism, 16.
	for name, tt := range map[string]struct {
		got   Estimate
		calls int64
		took  time.Duration
	}{
		"no rows":                            {estimate(0, 500, time.Second, time.Second, 3, time.Second), 0, 0},
		"limited by latency":                 {estimate(1000, 1, 16*time.Millisecond, 0, 1, 0), 2000, time.Second},
		"limited by the work of three nodes": {estimate(1000, 1, 0, 3*time.Millisecond, 3, 0), 2000, time.Second},
		"a batch that is not full":           {estimate(501, 500, 0, 0, 1, 0), 4, 0},
		"with key lookups":                   {estimate(1000, 1, 16*time.Millisecond, 0, 1, 0).withLookups(200, 16*time.Millisecond), 2200, 1100 * time.Millisecond},
		"limited by the client":              {estimate(100_000, 500, time.Millisecond, 0, 1, 10*time.Microsecond), 400, time.Second},
	} {
		if tt.got.Calls != tt.calls || tt.got.Duration != tt.took {
			t.Errorf("%s: %+v; want %d calls, %s", name, tt.got, tt.calls, tt.took)
		}
	}
}
