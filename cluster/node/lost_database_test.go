package node_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/must"
)

// databaseLosses are the ways in which another program can take a running node's database away.
var databaseLosses = map[string]func(dir string) error{
	"log removed":       func(dir string) error { return os.Remove(filepath.Join(dir, "raft.db")) },
	"directory removed": os.RemoveAll,
	"state replaced": func(dir string) error {
		path := filepath.Join(dir, "state.db")
		return errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600))
	},
}

// wantLastCopy checks that node i rejects writes and says why, but still serves reads and a backup.
func (r *liveRegion) wantLastCopy(i int) {
	t := r.t
	t.Helper()
	if err := r.write(t.Context(), i, "lost"); !errors.Is(err, node.ErrUnavailable) {
		t.Errorf("a write returned %v; want ErrUnavailable", err)
	}
	if problem := r.Node(i).Status().Disk.Problem; !strings.Contains(problem, "meridian backup save") {
		t.Errorf("the disk's problem is %q; want the advice to save", problem)
	}
	must.OK(t, r.read(t.Context(), i))
	stream, err := r.Node(i).Backups().Open(t.Context(), false)
	must.OK(t, err)
	_, err = io.Copy(io.Discard, stream)
	must.OK(t, errors.Join(err, stream.Close(), r.Exited(i)))
}

func TestOnlyNodeWithoutItsDatabaseRejectsTheNextWrite(t *testing.T) {
	for name, lose := range databaseLosses {
		t.Run(name, func(t *testing.T) {
			clustertest.Simulate(t, func(t *testing.T) {
				r := newLiveRegion(t, 1)
				must.OK(t, lose(r.Dir(0)))
				r.wantLastCopy(0)
				time.Sleep(20 * time.Second) // The periodic checks must not stop the node.
				r.wantLastCopy(0)
			})
		})
	}
}

func TestNodeWritesAgainWhenItsDatabaseIsMovedBack(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 1)
		path := filepath.Join(r.Dir(0), "state.db")
		must.OK(t, os.Rename(path, path+".moved"))
		r.wantLastCopy(0)
		must.OK(t, os.Rename(path+".moved", path))
		r.wantService(5*time.Second, "back", 0)
	})
}

// The former leader follows the healthy majority, but cannot stand in for one of its voters.
func TestMajorityWritesWithoutALeaderThatLostItsDatabase(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		must.OK(t, os.RemoveAll(r.Dir(r.leader)))
		r.wantService(5*time.Second, "healthy majority", r.followers...)
		stopReads := r.repeat(func(ctx context.Context) error { return r.read(ctx, r.leader) })
		for range 20 {
			must.OK(t, r.write(t.Context(), r.followers[0], "more"))
			time.Sleep(100 * time.Millisecond)
		}
		must.OK(t, stopReads())
		r.wantLastCopy(r.leader)

		newLeader := r.Leader()
		r.Kill(r.followers[0] + r.followers[1] - newLeader)
		if err := r.write(t.Context(), newLeader, "one disk"); !errors.Is(err, node.ErrOutcomeUnknown) {
			t.Errorf("a write that only one disk holds returned %v; want ErrOutcomeUnknown", err)
		}
		r.wantLastCopy(r.leader)
	})
}

func TestInstalledSnapshotIsNoLossOfTheDatabase(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3, func(_ int, c *node.Config) { c.Timing.TrailingLogs = 1 })
		behind := r.followers[0]
		path := filepath.Join(r.Dir(behind), "state.db")
		before, err := os.Stat(path)
		must.OK(t, err)
		r.Kill(behind)
		for range 5 {
			must.OK(t, r.write(t.Context(), r.leader, "missed"))
		}
		must.OK(t, r.Node(r.leader).TakeSnapshot())
		must.OK(t, r.Start(behind))
		r.wantService(30*time.Second, "caught up", behind)
		after, err := os.Stat(path)
		must.OK(t, err)
		if os.SameFile(before, after) {
			t.Fatal("the node has caught up without a snapshot")
		}
		must.OK(t, os.Remove(path)) // The new file is tracked.
		time.Sleep(3 * time.Second)
		r.wantLastCopy(behind)
	})
}
