package datadir

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/wait"
	"meridian/store"
)

// CheckAfterCrash marks the node as running. If the marker of the last run is still
// there, that run did not stop cleanly, and the whole state is checked in the
// background, a while after the start so that answers come first.
func (o *Opening) CheckAfterCrash(delay time.Duration) error {
	crashed, err := o.env.Disk.Marked(RunningMarker)
	if err != nil {
		return err
	}
	if !crashed {
		return o.env.Disk.Mark(RunningMarker)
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
func (o *Opening) checkWithMarker(ctx context.Context) error {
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
func (o *Opening) checkState(ctx context.Context) error {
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
