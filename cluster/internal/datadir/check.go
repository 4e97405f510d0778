package datadir

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/wait"
	"meridian/store"
)

// CheckAfterCrash creates the marker of a running node. If the marker still exists, the last run did not stop cleanly,
// and the whole state is checked in the background. The check starts after delay, so that serving requests comes first,
// and it stops the node if the state is corrupt.
func (d *Dir) CheckAfterCrash(delay time.Duration) error {
	crashed, err := d.env.Disk.HasMarker(RunningMarker)
	if err != nil {
		return err
	}
	if !crashed {
		return d.env.Disk.CreateMarker(RunningMarker)
	}
	d.env.Life.Go(func() {
		if wait.Sleep(d.env.Life.Ctx, delay, nil) != nil {
			return
		}
		started := time.Now()
		switch err := d.checkWithMarker(d.env.Life.Ctx); {
		case d.env.Life.Ctx.Err() != nil:
		case errors.Is(err, store.ErrCorrupt):
			d.env.Fail(err)
		case err != nil:
			d.cfg.Logger.Warn("failed to check the state after an unclean shutdown", "error", err)
		default:
			d.cfg.Logger.Info("checked the state after an unclean shutdown", "took", time.Since(started))
		}
	})
	return nil
}

// checkWithMarker runs checkState with a marker on disk, so that the next start knows if the process died during the
// check.
func (d *Dir) checkWithMarker(ctx context.Context) error {
	call := d.env.Disk.Enter("marker: state is read")
	_, err := d.env.Disk.IncrementMarker(readingMarker)
	d.env.Disk.Leave(call)
	if err != nil {
		return err
	}
	err = d.checkState(ctx)
	call = d.env.Disk.Enter("marker: state was read")
	defer d.env.Disk.Leave(call)
	return errors.Join(err, d.env.Disk.RemoveMarker(readingMarker))
}

// checkState verifies the whole state. It skips the structure of the file if the disk has no space for the copy that
// this needs.
func (d *Dir) checkState(ctx context.Context) error {
	size, err := d.Store.Size()
	if err != nil {
		return err
	}
	free, err := d.cfg.Disk.Free(d.cfg.DataDir)
	if err != nil {
		return err
	}
	if free < uint64(size)+d.cfg.Disk.MinFree {
		d.cfg.Logger.Warn(
			"not enough free space to check the structure of the state file: checking only its records",
			"free_bytes", free, "needed_bytes", size,
		)
		return d.Store.CheckRecords(ctx)
	}
	return d.Store.Check(ctx)
}
