package datadir

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/internal/peers"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/keys"
	"meridian/cluster/raftlog"
	"meridian/store"
)

// Heal brings the state to where Raft can go on from it, before Raft runs. It
// takes the nearest source: the state itself, this node's snapshot, another
// node. Raft's term, vote and log stay as they are.
func (o *Opening) Heal(ctx context.Context, clients *peers.PeerClients) error {
	var last repairStep
	for {
		step, err := o.next()
		if err != nil {
			return err
		}
		switch step {
		case keepState:
			return errors.Join(o.Log.DropIfReplaced(), o.describeLog(), o.findMembers(), o.healed(last))
		case restoreSnapshot:
			err = o.restoreNewest()
		case labelState:
			o.cfg.Logger.Warn("no snapshot connects the log to the state: one is made of the state", "applied", o.applied, "log_begins", o.first)
			err = snapshot.SnapshotState(o.env.Life.Ctx, o.Store, o.Log.Snapshots, o.env.Life.IsIdle)
		case fetchState:
			if err = o.seed(ctx, clients); err == nil {
				o.distrusted = false
			}
		}
		if err != nil {
			return err
		}
		last = max(last, step)
		if err := errors.Join(o.findSnapshot(), o.describeState()); err != nil {
			return err
		}
	}
}

// healed notes what heal has done, the costliest step of it.
func (o *Opening) healed(last repairStep) error {
	source := last.String()
	if last == keepState {
		source = ""
		if o.stateLost && o.last > 0 {
			source = "log" // all of it is there, and Raft hands it over again
		}
	}
	if source != "" {
		o.env.Metrics.rebuilt(source, o.cfg.Now())
		o.cfg.Logger.Info("the state is rebuilt", "from", source, "applied", o.applied)
	}
	return o.env.Disk.Unmark(DiffersMarker)
}

// String is what the state came from.
func (r repairStep) String() string {
	return [...]string{"kept", "snapshot", "state", "peer"}[r]
}

// restoreNewest takes this node's newest snapshot for the state, checked to the
// last record. One that does not pass is set aside.
func (o *Opening) restoreNewest() error {
	meta, _, err := o.Log.Snapshots.Newest()
	if err != nil {
		return err
	}
	_, content, err := o.Log.Snapshots.Open(meta.ID) // reads all of it
	if err == nil {
		o.cfg.Logger.Info("the state is restored from a snapshot", "snapshot", meta.ID)
		err = o.Store.Restore(content)
		content.Close()
		switch {
		case err == nil:
			o.stateLost = false
			return nil
		case errors.Is(err, store.ErrForeignSnapshot):
			return fmt.Errorf("%w: %w; %s", keys.ErrForeign, err, raftlog.StaysAway)
		case !errors.Is(err, store.ErrSnapshot) && !errors.Is(err, store.ErrDamaged):
			return fmt.Errorf("restoring snapshot %s: %w", meta.ID, err)
		}
	}
	return o.setSnapshotAside(meta.ID, meta.Index, "damaged", err)
}
