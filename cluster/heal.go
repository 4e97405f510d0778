package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/keys"
	"meridian/cluster/raftlog"
	"meridian/store"
)

// heal brings the state to where Raft can go on from it, before Raft runs. It
// takes the nearest source: the state itself, this node's snapshot, another
// node. Raft's term, vote and log stay as they are.
func (o *opening) heal(ctx context.Context, clients *peerClients) error {
	var last recovery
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
			err = snapshotState(o.env.Life.Ctx, o.Store, o.Log.Snapshots, o.env.Life.IsIdle)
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
func (o *opening) healed(last recovery) error {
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
	return o.env.Disk.Unmark(differsMarker)
}

// String is what the state came from.
func (r recovery) String() string {
	return [...]string{"kept", "snapshot", "state", "peer"}[r]
}

// restoreNewest takes this node's newest snapshot for the state, checked to the
// last record. One that does not pass is set aside.
func (o *opening) restoreNewest() error {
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

// snapshotState makes a Raft snapshot of the state as it is, labelled with the
// entry that was applied last.
func snapshotState(ctx context.Context, s *store.Store, to *raftlog.Snapshots, idle func() bool) error {
	sn, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer sn.Close()
	index, configuration, err := sn.Configuration()
	if err != nil {
		return err
	}
	if len(configuration) == 0 {
		return fmt.Errorf("%w: the state at %d knows no members", nodeerr.ErrLogGap, sn.Index())
	}
	sink, err := to.Create(raft.SnapshotVersionMax, sn.Index(), sn.Term(), raft.DecodeConfiguration(configuration), index, addressBook)
	if err != nil {
		return err
	}
	return machineSnapshot{sn, ctx, idle}.Persist(sink)
}

// addressBook writes addresses as they are, which is all that the label of a
// snapshot needs of a Raft transport.
var addressBook = new(raft.InmemTransport)

// reportEvery is how often a node that waits for others says so.
const reportEvery = 5 * time.Second
