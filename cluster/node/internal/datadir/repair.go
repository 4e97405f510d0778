package datadir

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/keys"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/raftlog"
	"meridian/store"
)

// Repair brings the state to a point from which Raft can continue. It uses the cheapest source that works: the state
// itself, a local snapshot, or a snapshot from another node, for which it waits until ctx is done. Raft's term and vote
// are not changed. Repair must run after Open and before Raft starts.
func (d *Dir) Repair(ctx context.Context, clients *peers.Clients) error {
	// The node may meet the damage again before the Scrubber has asked the peers. This error makes the next start rebuild.
	damage := d.Unrepaired()
	if damage != nil && d.checkPeerSource(ctx, clients, d.snapshot) == nil &&
		d.checkMayStop(ctx, clients, d.rebuildBytes(copiesFromPeer)) == nil {
		return errors.Join(damage, d.env.Disk.RemoveMarker(unrepairedMarker))
	}
	var last repairStep
	for {
		step, err := d.nextStep()
		if err == nil && step == keepState {
			step, err = d.checkAppliedEntries()
		}
		if err != nil {
			return err
		}
		switch step {
		case keepState:
			return errors.Join(d.Log.DropIfSuperseded(), d.inspectLog(), d.loadAndCheckMembers(), d.finishRepair(last))
		case restoreSnapshot:
			err = d.restoreNewest(ctx)
		case snapshotState:
			d.cfg.Logger.Warn(
				"no snapshot connects the log to the state: taking a snapshot of the state",
				"applied", d.applied, "log_begins", d.first,
			)
			options := snapshot.Options{Idle: d.env.Life.IsIdle, OnDamage: d.keepDamagedSnapshot}
			err = snapshot.Create(d.env.Life.Ctx, d.Store, d.Log.Snapshots, options)
		case fetchState:
			if err = d.fetchSnapshot(ctx, clients); err == nil {
				d.distrusted = false
			}
		}
		if err != nil {
			return err
		}
		last = max(last, step)
		if err := errors.Join(d.findSnapshot(), d.inspectState()); err != nil {
			return err
		}
	}
}

// checkAppliedEntries returns snapshotState if an entry that the state has applied is corrupt. Raft reads every entry
// after the newest snapshot when it starts, and a snapshot of the state lets it skip these.
func (d *Dir) checkAppliedEntries() (repairStep, error) {
	if d.last == 0 || d.Unrepaired() != nil {
		return keepState, nil
	}
	last := min(d.applied, d.last)
	isIntact, err := d.Log.FindConfigurationsIfIntact(max(d.first, d.snapshot+1), last)
	if err != nil {
		return keepState, err
	}
	if !isIntact {
		d.cfg.Logger.Warn("an applied entry of the Raft log is corrupt: check the disk", "event", "applied_entry_corrupt")
		return snapshotState, nil
	}
	d.scanned = last
	return keepState, nil
}

// keepDamagedSnapshot lets a node start with a damaged state. Raft needs a snapshot, and no other one is of use.
func (d *Dir) keepDamagedSnapshot(damage error) error {
	d.cfg.Logger.Error("the state is corrupt, and so is its snapshot", "error", d.ReportDamage(damage))
	return nil
}

// finishRepair reports from which source the state was rebuilt, if it was, and removes DiffersMarker. last is the most
// expensive step that Repair took.
func (d *Dir) finishRepair(last repairStep) error {
	source := last.String()
	if last == keepState {
		source = ""
		if d.stateLost && d.last > 0 {
			source = "log" // the log is complete, and Raft will replay it
		}
	}
	if source != "" {
		d.env.Metrics.recordRebuild(source, d.cfg.Now())
		d.cfg.Logger.Info("rebuilt the state", "from", source, "applied", d.applied)
	}
	return d.env.Disk.RemoveMarker(DiffersMarker)
}

// String returns the source of the state, as shown in logs and metrics.
func (r repairStep) String() string {
	return [...]string{"kept", "snapshot", "state", "peer"}[r]
}

// restoreNewest replaces the state with the newest local snapshot, which must exist, verifying every record. A snapshot
// that fails verification is quarantined, and that is not an error.
func (d *Dir) restoreNewest(ctx context.Context) error {
	meta, _, err := d.Log.Snapshots.Newest()
	if err != nil {
		return err
	}
	_, content, err := d.Log.Snapshots.Open(meta.ID) // reads the whole snapshot
	if err == nil {
		d.cfg.Logger.Info("restoring the state from a snapshot", "snapshot", meta.ID)
		err = d.Store.Restore(content)
		content.Close()
		switch {
		case err == nil:
			d.stateLost = false
			return d.compactIfSwollen(ctx) // a snapshot can include free pages
		case errors.Is(err, store.ErrForeignSnapshot):
			return fmt.Errorf("%w: %w; %s", keys.ErrForeign, err, raftlog.RecoveryAdvice)
		case !errors.Is(err, store.ErrSnapshot) && !errors.Is(err, store.ErrCorrupt):
			return fmt.Errorf("restoring snapshot %s: %w", meta.ID, err)
		}
	}
	return d.quarantineSnapshot(meta.ID, meta.Index, "damaged", err)
}
