package datadir

import (
	"context"
	"errors"
	"time"

	"meridian/store"
)

// compactIfSwollen shrinks a state file that is mostly unused, or whose unused space keeps the node from accepting
// writes, if a copy of its data fits on the disk. A failure that leaves the old file usable is only logged.
func (d *Dir) compactIfSwollen(ctx context.Context) error {
	space, err := d.Store.Space()
	if err != nil {
		return err
	}
	free, minFree := d.env.Disk.FreeSpace()
	curesLowDisk := free < minFree && free+uint64(space.UnusedBytes) >= minFree
	if !space.IsSwollen() && !curesLowDisk {
		return nil
	}
	log := d.cfg.Logger.With("used_bytes", space.UsedBytes, "unused_bytes", space.UnusedBytes)
	d.env.Disk.CheckSpace()
	// The copy may take all free space: nothing else writes yet, and more is freed afterwards.
	if free, _ := d.env.Disk.FreeSpace(); free < uint64(space.UsedBytes) {
		log.Warn("not enough free space to compact the state file: free up space and restart the node", "free_bytes", free)
		return nil
	}
	d.env.Life.SetPhase("compacting the state file")
	defer d.env.Life.SetPhase("")
	log.Info("compacting the state file")
	started := time.Now()
	err = d.Store.Compact(ctx)
	if err == nil {
		log.Info("compacted the state file", "took", time.Since(started))
		d.env.Disk.CheckSpace()
		return nil
	}
	if _, errStore := d.Store.Space(); errStore != nil || ctx.Err() != nil {
		return err
	}
	if errors.Is(err, store.ErrCorrupt) {
		err = d.ReportDamage(err)
	}
	log.Warn("failed to compact the state file: keeping it as it is", "error", err)
	return nil
}
