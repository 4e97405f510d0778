package node_test

import (
	"sync/atomic"
	"testing"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
)

// Once a region has formed, the setting bootstrap.voters is ignored. If that setting is edited on a node, the node
// keeps using the region's actual members, even after it has lost its state.
func TestVotersCountAtTheFirstStartOnly(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		var edited atomic.Int32 // the index of the node with the edited list, or -1
		edited.Store(-1)
		r := newDamagedCluster(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			if int32(i) == edited.Load() {
				c.Voters = []settings.Voter{{ID: c.NodeID, Address: "127.0.0.1:1"}, {ID: "another", Address: "127.0.0.1:2"}}
			}
		}})
		i := r.Follower()
		r.Kill(i)
		edited.Store(int32(i))
		r.write(5)
		r.run(i)
		r.Kill(i)
		// Without its state and snapshots, the node must fetch the state from a real member.
		remove(t, append(r.snapshots(i), r.path(i, "state.db"))...)
		r.write(1)
		r.run(i)
		if r.metric(i, "meridian_state_rebuilds_total", "peer") != 1 {
			t.Error("the state was not fetched from another node")
		}
	})
}
