package node_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

const testReserve = 2 << 20

// soleNodeWithFreeSpace starts a region of one node, whose free disk space the test controls through the parameter
// free. With less than minFree bytes free, the node rejects ordinary writes. Backups and snapshots should leave
// testReserve bytes free.
func soleNodeWithFreeSpace(t *testing.T, free *atomic.Uint64, minFree uint64) *clustertest.Cluster {
	free.Store(1 << 30)
	return clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
		c.Disk.MinFree = minFree
		c.Disk.Reserve = testReserve
		c.Disk.Free = func(string) (uint64, error) { return free.Load(), nil }
	}})
}

// backupDuringWrites opens a backup stream, and creates keys while the stream is not being read. It then reads the
// stream to its end, and returns any error from that.
func backupDuringWrites(t *testing.T, r *clustertest.Cluster, writes int) error {
	t.Helper()
	ctx := within(t, time.Minute)
	stream, err := r.Node(0).Backups().Open(ctx, false)
	must.OK(t, err)
	defer stream.Close()
	for range writes {
		_, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
	}
	_, err = io.Copy(io.Discard, stream)
	return err
}

// A stalled backup keeps bbolt from reusing pages, so concurrent writes grow the state file. The node must abort the
// backup only if there are many such writes, and the free disk space is below the setting disk.reserve.
func TestBackupIsAbortedOnlyIfItTakesTheReserve(t *testing.T) {
	for name, test := range map[string]struct {
		free      uint64
		writes    int
		wantAbort bool
	}{
		"exactly the reserve is free":      {testReserve, 100, false},
		"less is free during many writes":  {testReserve - 1, 100, true},
		"less is free during one write":    {testReserve - 1, 1, false},
		"the disk is full, without writes": {0, 0, false},
	} {
		runSimulated(t, name, func(t *testing.T) {
			var free atomic.Uint64
			r := soleNodeWithFreeSpace(t, &free, 1)
			free.Store(test.free)
			err := backupDuringWrites(t, r, test.writes)
			if !test.wantAbort {
				must.OK(t, err)
			} else if !errors.As(err, new(*backup.AbortError)) || !strings.Contains(err.Error(), "disk.reserve") {
				t.Errorf("the backup ended with %v; want an AbortError that names disk.reserve", err)
			}
		})
	}
}

// Writes during a stalled backup leave the state file full of unused pages. The next start must compact it to below 4
// MiB if there is space for a copy, and otherwise start without compacting. A state that is rebuilt from a snapshot of
// that file must be compact too.
func TestSwollenStateIsCompactedAtStartIfItFits(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		r := soleNodeWithFreeSpace(t, &free, 1)
		must.OK(t, backupDuringWrites(t, r, 700))
		key, err := clustertest.CreateKey(within(t, time.Minute), r.Node(0), regionName)
		must.OK(t, err)
		must.OK(t, r.Stop(0)) // stopping takes a Raft snapshot of the oversized state file
		path := filepath.Join(r.Dir(0), "state.db")
		start := func(when string, wantCompacted bool) {
			must.OK(t, r.Start(0))
			r.WaitReady()
			_, err := stateOf(within(t, time.Minute), r, 0, key)
			must.OK(t, err)
			size, err := r.Node(0).StateSize()
			must.OK(t, err)
			if compacted := size < 4<<20; compacted != wantCompacted {
				t.Errorf("%s: the state has %d bytes; want it compacted: %v", when, size, wantCompacted)
			}
			r.Kill(0)
		}
		free.Store(100 << 10)
		start("without space for the copy", false)
		free.Store(testReserve - 1)
		start("with space for the copy", true)
		must.OK(t, os.Remove(path))
		start("rebuilt from the snapshot", true)
	})
}

const testMinFree = 8 * testReserve

// Writes during a stalled backup grow the state file. Below disk.min_free, the node rejects writes, so it must abort the
// backup a little earlier: when free space falls below nine eighths of disk.min_free. If free space is already below
// disk.min_free, it lets the backup finish.
func TestBackupIsAbortedBeforeItStopsWrites(t *testing.T) {
	const limit = testMinFree + testMinFree/8
	for name, test := range map[string]struct {
		minFree, free uint64
		wantAbort     bool
	}{
		"at the limit":            {testMinFree, limit, false},
		"below the limit":         {testMinFree, limit - 1, true},
		"the disk is already low": {testMinFree, testMinFree - 1, false},
		// With far less space free than disk.reserve, the backup may go on. The node then keeps its emergency space in a
		// file that it has preallocated.
		"the file is the reserve": {1, testReserve / 2, false},
	} {
		runSimulated(t, name, func(t *testing.T) {
			var free atomic.Uint64
			r := soleNodeWithFreeSpace(t, &free, test.minFree)
			free.Store(test.free) // the node notices this only at its next periodic check, so it still accepts writes
			err := backupDuringWrites(t, r, 100)
			if !test.wantAbort {
				must.OK(t, err)
			} else if !errors.As(err, new(*backup.AbortError)) || !strings.Contains(err.Error(), "disk.min_free") {
				t.Errorf("the backup ended with %v; want an AbortError that names disk.min_free", err)
			}
		})
	}
}

// The state file has a few MiB of unused pages. A starting node must compact it only if free space is below
// disk.min_free, and compacting would raise it above that limit.
func TestStateIsCompactedAtStartIfThatCuresALowDisk(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		r := soleNodeWithFreeSpace(t, &free, testMinFree)
		// Writes during a backup leave a few MiB of unused pages in the state file. That is too little to trigger a
		// compaction unless the disk is also low on space.
		must.OK(t, backupDuringWrites(t, r, 100))
		for _, step := range []struct {
			free          uint64
			wantCompacted bool
		}{{testMinFree, false}, {testMinFree / 8, false}, {testMinFree - 1, true}} {
			r.Kill(0)
			free.Store(step.free)
			must.OK(t, r.Start(0))
			r.WaitReady()
			size, err := r.Node(0).StateSize()
			must.OK(t, err)
			if compacted := size < 1<<20; compacted != step.wantCompacted {
				t.Errorf("%d bytes free: the state has %d bytes; want it compacted: %v",
					step.free, size, step.wantCompacted)
			}
		}
	})
}

// A snapshot must fail if it would take the free space below disk.reserve, the space kept for emergencies. It is
// allowed if the free space is already far below that, because the node then keeps its emergency space in a
// preallocated file.
func TestRoutineSnapshotLeavesTheReserveFree(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		r := soleNodeWithFreeSpace(t, &free, 1)
		free.Store(testReserve)
		if err := r.Node(0).TakeSnapshot(); err == nil || !strings.Contains(err.Error(), "disk.reserve") {
			t.Errorf("the snapshot ended with %v; want an error that names disk.reserve", err)
		}
		// With far less space free than disk.reserve, the snapshot is allowed. The node then keeps its emergency space in a
		// file that it has preallocated.
		free.Store(testReserve / 2)
		must.OK(t, r.Node(0).TakeSnapshot())
	})
}

// A node with a large state needs more than twice disk.min_free to receive a snapshot. Scheduled backups on its disk
// must leave that room.
func TestScheduledBackupsLeaveRoomForASnapshot(t *testing.T) {
	const minFree = 1 << 10 // far less than even an empty state
	var free atomic.Uint64
	free.Store(1 << 30)
	schedule := backup.Schedule{Every: time.Second, Keep: 1}
	r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
		schedule.To = filepath.Join(c.DataDir, "backups")
		c.Disk.MinFree = minFree
		c.Disk.Free = func(string) (uint64, error) { return free.Load(), nil }
	}})
	awaitAttempt := func() protocol.BackupStatus {
		r.Node(0).Backups().Schedule(schedule)
		for ctx := within(t, time.Minute); ; must.OK(t, wait.Sleep(ctx, 10*time.Millisecond, nil)) {
			if status := r.Node(0).Status().Backups; status.Error != "" || status.Newest.File != "" {
				return status
			}
		}
	}

	free.Store(4 * minFree)
	if status := awaitAttempt(); !strings.Contains(status.Error, "backups must leave") {
		t.Fatalf("without room for a snapshot, the status is %+v; want an error about the free space", status)
	}
	free.Store(1 << 30)
	if status := awaitAttempt(); status.Error != "" {
		t.Errorf("with enough room, the backup failed: %s", status.Error)
	}
}
