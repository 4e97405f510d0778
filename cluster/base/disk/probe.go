package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"meridian/cluster/base/wait"
	"meridian/store/durable"
)

const (
	probeName = "probe"
	// probeInterval is the time between two routine probes. Without them, a node that only reads would not notice that
	// it can no longer store a vote.
	probeInterval = 2 * time.Second
	// maxProbeTime is how long a routine probe may take before the disk counts as stalled.
	maxProbeTime = 3 * time.Second
	// probeJitter is a difference between two probes that means nothing.
	probeJitter = 20 * time.Millisecond
)

// health is the state of the routine probes.
type health struct {
	took    time.Duration // of the last probe that has returned
	before  time.Duration // of the probe before that one
	err     error         // of that probe
	started time.Time     // of the probe in progress; zero if there is none
}

// Problem returns why the disk cannot store anything now, or nil. It does not wait for the disk. A lack of space is
// not such a problem.
func (d *Dir) Problem() error {
	h := d.health.Load()
	took := h.took
	if !h.started.IsZero() {
		took = max(took, time.Since(h.started))
	}
	switch lost := d.Databases.Lost(); {
	case lost != nil:
		return lost
	case took > maxProbeTime:
		return fmt.Errorf("its disk is stalled: a write has waited for %v", took.Round(time.Second))
	case h.err != nil:
		return fmt.Errorf("its disk is failing: %w", h.err)
	}
	return nil
}

// SyncTime returns how long it takes to write and sync a page. One slow probe is not enough to raise it.
func (d *Dir) SyncTime() time.Duration {
	h := d.health.Load()
	return min(h.took, h.before)
}

// watchHealth makes the routine probes until ctx is cancelled. If one is suddenly slow, the next follows at once.
func (d *Dir) watchHealth(ctx context.Context) {
	for {
		h := d.health.Load()
		pause := probeInterval - h.took
		if h.took > 2*h.before+probeJitter {
			pause = 0
		}
		if wait.Sleep(ctx, pause, nil) != nil {
			return
		}
		_ = d.updateHealth() // Problem reports the error
	}
}

// updateHealth makes one routine probe, and returns its error.
func (d *Dir) updateHealth() error {
	during := *d.health.Load()
	during.started = time.Now()
	d.health.Store(&during)
	err := d.probe()
	d.health.Store(&health{took: time.Since(during.started), before: during.took, err: err})
	return err
}

// probeAtStart checks that the disk accepts writes, and waits for that up to the stall limit. A node whose disk hangs
// must not take part in elections, because it might win.
func (d *Dir) probeAtStart(ctx context.Context) error {
	limit := d.limits.StallLimit
	cause := fmt.Errorf("a write to %s has not returned for %v", d.path, limit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, cause)
	defer cancel()
	if err := wait.Await(ctx, d.updateHealth); err != nil {
		return fmt.Errorf("%w: %w", ErrNoWrites, err)
	}
	return nil
}

// ProbeSync returns an error unless a page can be written and synced within limit now.
func (d *Dir) ProbeSync(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("a sync takes more than %v", limit))
	defer cancel()
	select {
	case d.probing <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return wait.Await(ctx, func() error {
		defer func() { <-d.probing }()
		return d.probe()
	})
}

// probe writes and syncs a page. It uses a file of its own, so it holds up no other storage call. A full disk is no
// error, because the log and the state have space of their own, but it makes probe release the reserve.
func (d *Dir) probe() error {
	defer d.Leave(d.Enter(probeName))
	if err := d.Databases.Check(); err != nil {
		return err
	}
	err := writePage(filepath.Join(d.path, probeName))
	if IsFull(err) {
		return d.releaseReserve()
	}
	return err
}

// writePage writes the first 4 KiB of the file at path, and syncs it. The file stays, so that it needs no new space.
func writePage(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, 4096), 0)
	if err == nil {
		err = durable.Sync(f)
	}
	return errors.Join(err, f.Close())
}
