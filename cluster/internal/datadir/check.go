package datadir

import (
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
		switch err := d.Store.Check(d.env.Life.Ctx); {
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
