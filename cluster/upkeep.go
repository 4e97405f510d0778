package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/raftlog"
	"meridian/cluster/wait"
	"meridian/store"
)

type snapshotter struct {
	cfg    snapshotterConfig
	giving atomic.Bool
}

// Config holds the settings and dependencies of a Service.
type snapshotterConfig struct {
	SnapshotMaxAge time.Duration               // longest time between snapshots of a state that changes
	TakeSnapshot   func(context.Context) error // has Raft take a snapshot
	Applied        func() uint64               // returns the applied index of the FSM
	Life           *lifecycle.State
	Log            *raftlog.Log
	Store          *store.Store
	Logger         *slog.Logger
}

func newSnapshotter(cfg snapshotterConfig) *snapshotter {
	return &snapshotter{cfg: cfg}
}

// checkAfterCrash marks the node as running. If the marker of the last run is still
// there, that run did not stop cleanly, and the whole state is checked in the
// background, a while after the start so that answers come first.
func (o *opening) checkAfterCrash(delay time.Duration) error {
	crashed, err := o.env.Disk.Marked(runningMarker)
	if err != nil {
		return err
	}
	if !crashed {
		return o.env.Disk.Mark(runningMarker)
	}
	o.env.Life.Go(func() {
		if wait.Sleep(o.env.Life.Ctx, delay, nil) != nil {
			return
		}
		started := time.Now()
		switch err := o.checkWithMarker(o.env.Life.Ctx); {
		case o.env.Life.Ctx.Err() != nil:
		case errors.Is(err, store.ErrDamaged):
			o.env.Fail(err)
		case err != nil:
			o.cfg.Logger.Warn("the state was not checked after an unclean stop", "error", err)
		default:
			o.cfg.Logger.Info("the state was checked after an unclean stop", "took", time.Since(started))
		}
	})
	return nil
}

// checkWithMarker is checkState with a marker, for the next start, that it is under way.
func (o *opening) checkWithMarker(ctx context.Context) error {
	call := o.env.Disk.Enter("marker: state is read")
	_, err := o.env.Disk.CountUp(readingMarker)
	o.env.Disk.Leave(call)
	if err != nil {
		return err
	}
	err = o.checkState(ctx)
	call = o.env.Disk.Enter("marker: state was read")
	defer o.env.Disk.Leave(call)
	return errors.Join(err, o.env.Disk.Unmark(readingMarker))
}

// checkState checks the whole state, but for the file's own structure where the
// disk has no room for the copy that takes.
func (o *opening) checkState(ctx context.Context) error {
	size, err := o.Store.Size()
	if err != nil {
		return err
	}
	free, err := o.cfg.Disk.Free(o.cfg.DataDir)
	if err != nil {
		return err
	}
	if free < uint64(size)+o.cfg.Disk.MinFree {
		o.cfg.Logger.Warn("the disk has no room to check the structure of the state file: only its records are checked", "free_bytes", free, "needed_bytes", size)
		return o.Store.CheckRecords(ctx)
	}
	return o.Store.Check(ctx)
}

// keepSnapshots makes a snapshot at least every SnapshotMaxAge: Raft's own
// threshold is never reached in a quiet region, and its log would grow for ever.
func (s *snapshotter) keepSnapshots() {
	ticker := time.NewTicker(s.cfg.SnapshotMaxAge)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := s.snapshotIfChanged(s.cfg.Life.Ctx); err != nil && s.cfg.Life.Ctx.Err() == nil {
				s.cfg.Logger.Warn("no snapshot by time", "error", err)
			}
		case <-s.cfg.Life.Ctx.Done():
			return
		}
	}
}

// snapshotIfChanged makes a snapshot unless the newest one holds the state as it
// is.
func (s *snapshotter) snapshotIfChanged(ctx context.Context) error {
	newest, inside, err := s.cfg.Log.Snapshots.Newest()
	if err == nil && newest != nil && inside >= s.cfg.Applied() {
		return nil
	}
	if err != nil {
		s.cfg.Logger.Warn("the newest snapshot cannot be used: another is made", "error", err)
	}
	err = s.cfg.TakeSnapshot(ctx)
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}
