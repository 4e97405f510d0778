package cluster

import (
	"context"
	"time"

	"meridian/cluster/internal/jobs"
	"meridian/cluster/wait"
)

// runLeaderJobs makes the region if need be, then looks for what is due, for as
// long as the term is open.
func (l *leadership) runLeaderJobs(t *openTerm) {
	n := l.node
	defer n.metrics.notLeading()
	t.clocks.agreedTime()
	if !n.formation.keepMakingRegion(t.ctx) {
		return
	}
	due := l.jobsOf(t)
	complain := func(what string, err error) {
		if err != nil && t.ctx.Err() == nil {
			n.log.Warn(what, "error", err)
		}
	}
	complain("the feature level was not raised", n.levels.raiseSettledLevel(t.ctx))
	complain("no transport key yet", due.EnsureTransportKey())
	ticker := time.NewTicker(n.cfg.Timing.Jobs)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-n.keys.Opened(): // what needs the keyring, such as the first transport key, was put off
		case <-t.ctx.Done():
			return
		}
		n.writer.leaveFullDisk(t)
		if !n.disk.Low() {
			complain("the feature level was not raised", n.levels.raiseSettledLevel(t.ctx))
		}
		complain("work that is due was not finished", due.Do(t.clocks.agreedTime()))
	}
}

func (l *leadership) jobsOf(t *openTerm) *jobs.Jobs {
	n := l.node
	return jobs.New(t.ctx, jobs.Config{
		Region: n.cfg.Region, KeyVersions: n.cfg.KeyVersions, KeyLimit: n.cfg.Keys, Hold: n.cfg.Timing.Hold, BootTime: n.cfg.BootTime,
		Logger: n.log, Metrics: n.metrics.jobs, Store: n.store, Keys: n.Material, Propose: n.Propose, DiskLow: n.disk.Low,
		Released: func(ctx context.Context, index uint64) error { return l.released(ctx, t.number, index) },
	})
}

// released waits until no node can answer from before an index, which this node
// has applied.
func (l *leadership) released(ctx context.Context, term, index uint64) error {
	n := l.node
	done := make(chan error, 1)
	n.leases.layer.Await(term, index, func(err error) { done <- err })
	n.leases.tick()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// keepMakingRegion tries until there is a region, and says whether there is.
func (f *formation) keepMakingRegion(ctx context.Context) bool {
	retry := wait.Backoff{Least: 100 * time.Millisecond, Most: 10 * time.Second}
	defer f.cfg.Life.SetPhase("")
	for {
		err := f.makeRegion(ctx)
		if err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		f.cfg.Life.SetPhase("forming: the region cannot be made: " + err.Error())
		f.cfg.Logger.Error("the region could not be made", "error", err)
		if !retry.Wait(ctx) {
			return false
		}
	}
}
