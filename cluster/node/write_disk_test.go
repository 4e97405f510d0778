package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/nodeerr"
	"meridian/store/storetest/must"
)

// disks simulates for each node whether its disk is nearly full.
type disks [3]atomic.Bool

func (d *disks) configure(i int, c *node.Config) {
	c.Disk.MinFree = 50 << 20
	c.Disk.Free = func(string) (uint64, error) {
		if d[i].Load() {
			return 40 << 20, nil
		}
		return 100 << 20, nil
	}
}

// Ordinary writes are rejected unless a majority of the voters has free space. Otherwise they would fill the disk of a
// follower that the quorum needs. Keys can still be disabled.
func TestWritesNeedAMajorityWithSpace(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var low disks
		r := clustertest.New(t, clustertest.Options{Configure: low.configure})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		leader := r.Leader()
		first, second := (leader+1)%3, (leader+2)%3
		set := func(i int, full bool) {
			low[i].Store(full)
			r.Node(i).LookAtDisk()
		}
		write := func(i int) error {
			return clustertest.ResultError(r.Node(i).Propose(ctx, clustertest.Describe(key, "x")))
		}
		// wantOnlyRevocations checks that node i rejects an ordinary write, but can disable a key, and schedule and
		// cancel its deletion. If a node id is given, the error must say that this node's disk is the full one.
		wantOnlyRevocations := func(i int, name string) {
			t.Helper()
			waitFor(t, func() bool { return write(i) != nil })
			var full *node.DiskFullError
			err := write(i)
			if !errors.As(err, &full) || !errors.Is(err, node.ErrDiskFull) || name != "" && full.Node != name {
				t.Errorf("node %d: %v, want a full disk at %q", i, err, name)
			}
			must.OK(t, clustertest.ResultError(r.Node(i).Propose(ctx, clustertest.Disable(key))))
			must.OK(t, clustertest.ResultError(r.Node(i).Propose(ctx, schedule(key))))
			must.OK(t, clustertest.ResultError(r.Node(i).Propose(ctx, cancelDeletion(key))))
		}
		set(first, true)
		// Write for long enough that the leader learns of the full disk.
		for until := time.Now().Add(500 * time.Millisecond); time.Now().Before(until); {
			must.OK(t, write(leader)) // two of three have space
		}
		set(second, true)
		wantOnlyRevocations(leader, "")
		wantOnlyRevocations(first, "")
		set(second, false)
		waitFor(t, func() bool { return write(second) == nil })
		r.Kill(second) // Only one of the two remaining nodes has space.
		wantOnlyRevocations(leader, r.Node(first).Status().NodeID)
	})
}

// When only the leader's disk stays nearly full, a node that has space takes over.
func TestLeadershipGoesWhereThereIsSpace(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var low disks
		r := clustertest.New(t, clustertest.Options{Configure: low.configure})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		leader := r.Leader()
		low[leader].Store(true)
		// The node gives up its leadership only after two measurements in a row show a nearly full disk.
		r.Node(leader).LookAtDisk()
		r.Node(leader).LookAtDisk()
		waitFor(t, func() bool { return r.Leader() != leader })
		waitFor(t, func() bool {
			return clustertest.ResultError(r.Node(leader).Propose(ctx, clustertest.Describe(key, "x"))) == nil
		})
	})
}

// A region with nearly full disks still accepts revocations, such as disabling a key. But it does so only while the
// leader and a majority of the nodes have 6 MiB free. The nodes here do not use the option to reserve disk space for
// revocations.
func TestRevocationsAreRefusedBeforeTheyCostTheQuorum(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const enough = 6 << 20
		var missing [3]atomic.Uint64
		r := newLiveRegion(t, 3, func(i int, c *node.Config) {
			c.Disk.MinFree = 50 << 20
			c.Disk.Free = func(string) (uint64, error) { return 100<<20 - missing[i].Load(), nil }
		})
		for _, step := range []struct {
			free     [3]uint64 // free bytes of each node, the leader's first
			accepted bool
		}{
			{[3]uint64{enough, enough, enough}, true},
			{[3]uint64{enough, enough, 0}, true},
			{[3]uint64{enough, enough - 1, 0}, false},
			{[3]uint64{enough - 1, enough, enough}, false},
			{[3]uint64{enough, enough, enough}, true},
		} {
			for position, i := range r.all() {
				missing[i].Store(100<<20 - step.free[position])
			}
			time.Sleep(2 * time.Second)
			for _, i := range r.all() {
				_, err := r.Node(i).Propose(t.Context(), clustertest.Disable(r.key))
				refused := errors.Is(err, node.ErrDiskFull) && errors.Is(err, nodeerr.ErrNoSpaceToRevoke)
				if step.accepted && err != nil || !step.accepted && !refused {
					t.Errorf("with %v bytes free, node %d returned %v; want it accepted: %v",
						step.free, i, err, step.accepted)
				}
				must.OK(t, r.read(t.Context(), i))
			}
		}
	})
}

// A node preallocates at least 16 MiB in each of its two database files. When the disk has no free space at all,
// ordinary writes fail, but the preallocated space still lets the node disable a key.
func TestHeadroomTakesRevocationsOnAFullDisk(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 30)
		r := newLiveRegion(t, 1, func(_ int, c *node.Config) {
			c.Disk = node.Disk{Free: func(string) (uint64, error) { return free.Load(), nil }}
		})
		for _, name := range []string{"raft.db", "state.db"} {
			file, err := os.OpenFile(filepath.Join(r.Dir(0), name), os.O_RDWR, 0)
			must.OK(t, err)
			defer file.Close()
			if errors.Is(disk.AllocateRange(file, 0, 1), errors.ErrUnsupported) {
				t.Skip("the file system cannot allocate space in advance")
			}
			info, err := file.Stat()
			must.OK(t, err)
			if got := disk.AllocatedBytes(info); got < 16<<20 {
				t.Errorf("%s occupies %d bytes; want at least 16 MiB", name, got)
			}
		}
		free.Store(0)
		time.Sleep(1100 * time.Millisecond) // until the node has measured its free space again
		if err := r.write(t.Context(), 0, "x"); !errors.Is(err, node.ErrDiskFull) {
			t.Errorf("an ordinary write returned %v; want ErrDiskFull", err)
		}
		must.OK(t, clustertest.ResultError(r.Node(0).Propose(t.Context(), clustertest.Disable(r.key))))
	})
}
