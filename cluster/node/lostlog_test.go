package node_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/tier"
)

// A node cannot recover from a lost or swapped Raft log. It refuses to start, with an error that names the cause.
func TestLostLogIsRefused(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{})
		const i = 0
		// Save two copies of the node's Raft log. The file "older" is from before three writes, and the file "good" from
		// after them.
		if err := r.Stop(i); err != nil {
			t.Fatal(err)
		}
		copyFile(t, r.path(i, "raft.db"), r.path(i, "older"))
		r.write(3)
		r.run(i)
		for j := range r.Len() {
			if err := r.Stop(j); err != nil {
				t.Fatal(err)
			}
		}
		// One case below puts back an older copy of the log. A snapshot would supply the entries that this copy lacks.
		remove(t, r.snapshots(i)...)
		copyFile(t, r.path(i, "raft.db"), r.path(i, "good"))
		tests := []struct {
			name string
			want error
			do   func()
		}{
			{"deleted", node.ErrNoLog, func() { remove(t, r.path(i, "raft.db")) }},
			{"emptied", node.ErrNoLog, func() { truncate(t, r.path(i, "raft.db"), 0) }},
			{"cut short", node.ErrNoLog, func() { truncate(t, r.path(i, "raft.db"), 1000) }},
			{"overwritten", node.ErrNoLog, func() {
				if err := os.WriteFile(r.path(i, "raft.db"), make([]byte, 1<<16), 0o600); err != nil {
					t.Fatal(err)
				}
			}},
			{"of another node", node.ErrForeignData, func() { copyFile(t, r.path(1, "raft.db"), r.path(i, "raft.db")) }},
			{"of an earlier time", node.ErrLogTail, func() { copyFile(t, r.path(i, "older"), r.path(i, "raft.db")) }},
		}
		for _, test := range tests {
			test.do()
			err := r.Start(i)
			if !errors.Is(err, test.want) {
				// Without raft.db, the node starts in the background, and reports the error when it exits.
				for limit := time.Now().Add(30 * time.Second); err == nil && time.Now().Before(limit); time.Sleep(time.Millisecond) {
					err = r.Exited(i)
				}
			}
			if !errors.Is(err, test.want) {
				t.Errorf("log %s: %v, want %v", test.name, err, test.want)
			}
			copyFile(t, r.path(i, "good"), r.path(i, "raft.db"))
		}
		for j := range r.Len() {
			if err := r.Start(j); err != nil {
				t.Fatal(err)
			}
		}
		r.run(i)
	})
}
