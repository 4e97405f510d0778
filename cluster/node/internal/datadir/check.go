package datadir

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/raftlog"
)

// MarkRunning creates the marker of a running node. If the marker still exists, the last run did not stop cleanly.
func (d *Dir) MarkRunning() (crashed bool, err error) {
	crashed, err = d.env.Disk.HasMarker(RunningMarker)
	if err != nil || crashed {
		return crashed, err
	}
	return false, d.env.Disk.CreateMarker(RunningMarker)
}

// ReportDamage records that a read or background work has found the state corrupt, and returns err. It does not stop the node:
// the [Scrubber] checks the state, and decides.
func (d *Dir) ReportDamage(err error) error {
	if d.damage.CompareAndSwap(nil, &err) {
		wait.Signal(d.damageReported)
	}
	return err
}

// Damage returns the corruption that was found in the state, or nil.
func (d *Dir) Damage() error {
	if err := d.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// Unrepaired is like Damage, but returns nil until a search for a source to rebuild from, or for the space, has failed.
func (d *Dir) Unrepaired() error {
	if !d.lacksSource.Load() {
		return nil
	}
	return d.Damage()
}

// keepDamaged records that the node serves from a corrupt state, because it has no source or no space.
func (d *Dir) keepDamaged(damage, errSource error) error {
	d.cfg.Logger.Error("the state is corrupt and cannot be rebuilt: see docs/runbooks/state-corrupt.md",
		"error", errors.Join(damage, errSource))
	d.Store.PinCachedKeys()
	d.lacksSource.Store(true)
	return d.env.Disk.CreateMarker(unrepairedMarker)
}

func (d *Dir) clearDamage() error {
	d.lacksSource.Store(false)
	d.spaceNeeded.Store(0)
	d.damage.Store(nil)
	return d.env.Disk.RemoveMarker(unrepairedMarker)
}

// checkLocalSource returns nil if the node's own snapshots and log can rebuild the state.
func (d *Dir) checkLocalSource(ctx context.Context) error {
	applied := uint64(1) // an empty log is no source for a state that cannot be opened
	if d.Store != nil {
		applied, _ = d.Store.Applied()
	}
	return d.Log.CheckSource(ctx, applied, d.env.Life.IsIdle)
}

// checkPeerSource returns nil if another node sends an intact snapshot at or after this node's last one. A peer's
// status would not do, because the peer may have the same damage without knowing it.
func (d *Dir) checkPeerSource(ctx context.Context, clients *peers.Clients, lastSnapshot uint64) error {
	needed := contents{logCluster: d.logCluster, snapshotFloor: max(d.snapshotFloor, lastSnapshot)}
	verify := func(sink raft.SnapshotSink) error {
		return errors.Join(raftlog.Verify(ctx, sink, d.env.Life.IsIdle), sink.Cancel())
	}
	failures := errors.New("no other node provides the state")
	for _, peer := range d.Members.Others(d.cfg.NodeID) {
		err := d.fetchFrom(ctx, clients.Client(peer.ID), &needed, verify)
		if err == nil {
			return nil
		}
		failures = fmt.Errorf("%w; %s: %v", failures, peer.ID, err)
	}
	return failures
}
