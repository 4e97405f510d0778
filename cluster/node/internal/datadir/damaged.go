package datadir

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/settings"
	"meridian/store"
)

// handleDamage decides what a start does with a corrupt state. It gives the state up only for a source from which to
// rebuild it. A state that still serves is also kept while the rebuild has no space, unless the region can do without
// this node.
func (d *Dir) handleDamage(ctx context.Context, damage error) error {
	if d.Store == nil && (d.isLone() || Exists(d.cfg.DataDir, unrepairedMarker)) {
		if err := d.openDamagedStore(); err != nil && !errors.Is(err, store.ErrCorrupt) {
			return err
		}
	}
	canServe := d.Store != nil && d.checkStartRecords() == nil
	trustsPeers := !d.isLone() && Exists(d.cfg.DataDir, CorruptMarker) && !Exists(d.cfg.DataDir, unrepairedMarker)
	if canServe && trustsPeers && (d.othersFormQuorum(nil) || d.hasSpace(d.rebuildBytes(copiesFromPeer))) {
		return d.discardState(damage)
	}
	errSource := d.checkLocalSource(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errSource != nil:
		return d.salvageState(ctx, damage, errSource, canServe)
	case canServe:
		if err := d.checkSpace(d.rebuildBytes(copiesFromSnapshot)); err != nil {
			return d.keepDamaged(d.ReportDamage(damage), err)
		}
	}
	return d.discardState(damage)
}

// discardState quarantines the state file, and opens an empty state for Repair to fill.
func (d *Dir) discardState(damage error) error {
	d.cfg.Logger.Error("the state file is corrupt: quarantining and rebuilding it", "error", damage)
	if d.Store != nil {
		_ = d.Store.Close() // its content is discarded
	}
	if err := d.env.Disk.Quarantine(d.statePath(), settings.StateFile, "damaged", d.cfg.Now()); err != nil {
		return err
	}
	d.stateLost = true
	return d.openStore()
}

// salvageState handles a corrupt state that may be the only copy. If all records are intact, it moves them to a new
// file. Otherwise the node serves the intact ones, waits for a peer's state, or leaves its files alone and fails.
func (d *Dir) salvageState(ctx context.Context, damage, errSource error, canServe bool) error {
	passesCheck := false
	if d.Store != nil {
		passesCheck = d.Store.Check(ctx) == nil
		if err := d.Store.Close(); err != nil {
			return err
		}
	}
	original := d.statePath() + ".damaged-" + d.cfg.Now().UTC().Format("20060102T150405.000000")
	err := damage
	if !passesCheck { // otherwise a copy would repair nothing, and each start could leave another file
		err = store.Salvage(ctx, d.statePath(), original)
	}
	switch {
	case err == nil:
		d.cfg.Logger.Warn("copied all records of the corrupt state into a new file", "error", damage, "original", original)
		d.env.Metrics.recordRebuild(snapshotState.String(), d.cfg.Now())
		return errors.Join(d.openStore(), d.clearDamage())
	case ctx.Err() != nil:
		return ctx.Err()
	case canServe:
		return errors.Join(d.openDamagedStore(), d.keepDamaged(d.ReportDamage(damage), errors.Join(errSource, err)))
	case !d.isLone():
		return d.discardState(damage)
	case !errors.Is(err, store.ErrCorrupt):
		return fmt.Errorf("copying the records of the corrupt %s into a new file: %w", d.statePath(), err)
	}
	// This is not ErrCorrupt, because another start would not help.
	return fmt.Errorf("%w: %s cannot be used (%v), %v, and no other node has the state; keep the data directory, and "+
		"restore a backup: meridian backup restore", nodeerr.ErrLogGap, d.statePath(), err, errSource)
}

// How many copies of the state a rebuild writes. A peer's snapshot is stored before it is restored.
const (
	copiesFromSnapshot = 1
	copiesFromPeer     = 2
)

// rebuildBytes returns the free space that a rebuild needs, given that the damaged file stays in quarantine. It returns
// 0 for a state that is unreadable, because keeping that would serve no caller.
func (d *Dir) rebuildBytes(copies int64) uint64 {
	size, err := d.Store.Size()
	if err != nil {
		return 0
	}
	snapshots, _ := d.Log.Snapshots.List() // if that fails, no local snapshot is restored
	for _, meta := range snapshots {
		size = max(size, meta.Size)
	}
	return uint64(copies*size + minHeadroom + maxForRevocations)
}

func (d *Dir) hasSpace(bytes uint64) bool {
	d.env.Disk.CheckSpace()
	free, _ := d.env.Disk.FreeSpace()
	return free >= bytes
}

// checkSpace returns an error unless the bytes for a rebuild are free, and then also records them for SpaceNeeded.
func (d *Dir) checkSpace(bytes uint64) error {
	if d.hasSpace(bytes) {
		return nil
	}
	d.spaceNeeded.Store(bytes)
	d.lacksSource.Store(true) // before any peer is asked, so that two damaged nodes do not rely on each other
	return fmt.Errorf("the rebuild needs %d bytes of free space on the volume of %s", bytes, d.cfg.DataDir)
}

// SpaceNeeded returns the free bytes that the node waits for to rebuild its state, or 0 if it does not wait for space.
func (d *Dir) SpaceNeeded() uint64 { return d.spaceNeeded.Load() }

// checkMayStop returns nil if the node may stop for a rebuild: the bytes for it are free, or healthy nodes form a quorum
// without this one.
func (d *Dir) checkMayStop(ctx context.Context, clients *peers.Clients, bytes uint64) error {
	err := d.checkSpace(bytes)
	if err == nil {
		return nil
	}
	unhealthy := map[string]bool{}
	for _, m := range clients.Statuses(ctx, d.Members.Others(d.cfg.NodeID)) {
		unhealthy[m.ID] = peers.UnhealthyReason(m.Status) != "" || m.Status.Disk.Corruption != ""
	}
	if d.othersFormQuorum(unhealthy) {
		return nil
	}
	return err
}

// othersFormQuorum reports whether the other voters form a quorum without those whose id is in excluded.
func (d *Dir) othersFormQuorum(excluded map[string]bool) bool {
	var voters, available int
	for _, m := range d.Members.All() {
		if !m.Voter {
			continue
		}
		voters++
		if m.ID != d.cfg.NodeID && !excluded[m.ID] {
			available++
		}
	}
	return available > voters/2
}
