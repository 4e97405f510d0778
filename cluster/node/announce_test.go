package node_test

import (
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
)

// The leader notifies its followers of each commit at once, without waiting for another write or for Raft's
// CommitTimeout. A write is acknowledged only when each follower has applied it or has lost its read lease. So without
// these notifications, each write would wait for the leases to expire.
func TestFollowersApplyAWriteBeforeItIsAcknowledged(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		// Raft's own notification of a commit comes after CommitTimeout. Make that timeout too long to help the
		// followers.
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Timing.Commit = 2 * time.Second }})
		leader := r.Node(r.Leader())
		key, err := clustertest.CreateKey(t.Context(), leader, regionName)
		if err != nil {
			t.Fatal(err)
		}
		const writes = 200
		late := 0
		for range writes {
			if err := clustertest.ResultError(leader.Propose(t.Context(), clustertest.Describe(key, "x"))); err != nil {
				t.Fatal(err)
			}
			for i := range r.Len() {
				if r.Node(i).Applied() < leader.Applied() {
					late++
				}
			}
		}
		// With 200 writes, the test also covers a notification that reaches a follower before the log entry does. The
		// leader must then repeat the notification.
		if late > 0 {
			t.Errorf("a follower lagged behind an acknowledged write %d times, want never", late)
		}
	})
}
