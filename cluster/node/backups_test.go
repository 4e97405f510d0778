package node_test

import (
	"os"
	"testing"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// The nodes take turns at scheduled backups, and the first turn belongs to the lowest id. Here that node has restarted
// with the wrong root key, and is sealed. It must write no file, and the next node must not wait for it.
func TestSealedNodeLeavesScheduledBackupsToOthers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var changeConfig func(*node.Config)
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			if changeConfig != nil {
				changeConfig(c)
			}
		}})
		sealedDir := memdir.New(t)
		changeConfig = func(c *node.Config) {
			c.Seal = otherRoot(t)
			c.Backups = backup.Schedule{Every: time.Hour, To: sealedDir, Keep: 1}
		}
		r.Kill(0)
		must.OK(t, r.Start(0))
		waitFor(t, func() bool { return r.Node(0).Status().SealError != "" })

		next := r.Node(1)
		next.Backups().Schedule(backup.Schedule{Every: time.Hour, To: memdir.New(t), Keep: 1})
		waitFor(t, func() bool { return next.Status().Backups.Newest.Node == next.Status().NodeID })

		files, err := os.ReadDir(sealedDir)
		must.OK(t, err)
		if len(files) != 0 {
			t.Errorf("the sealed node has written %v; want no files", files)
		}
	})
}

// The region has a recent backup, and each node has a schedule. A request must still lead to one backup by that node.
func TestRequestedBackupIsTakenOutOfTurn(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		schedule := backup.Schedule{Every: time.Hour, To: memdir.New(t), Keep: 9}
		r := clustertest.New(t, clustertest.Options{})
		for i := range r.Len() {
			r.Node(i).Backups().Schedule(schedule)
		}
		time.Sleep(10 * time.Second)
		n := r.Node(2)
		requested := time.Now()
		n.Backups().Request()
		waitFor(t, func() bool { return !n.Status().Backups.Newest.Time.Before(requested) })
		taken := n.Status().Backups.Newest
		if taken.Node != n.Status().NodeID {
			t.Errorf("%s took the backup; want %s", taken.Node, n.Status().NodeID)
		}
		time.Sleep(70 * time.Second) // longer than the pause before a retry
		if got := n.Status().Backups.Newest.File; got != taken.File {
			t.Errorf("the newest backup is %s; want none after %s", got, taken.File)
		}
	})
}
