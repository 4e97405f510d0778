package datadir

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store"
)

const (
	// snapshotPoll is the time between two quick checks that the newest snapshot exists.
	snapshotPoll = 5 * time.Second
	// maxRepairPause is the longest time between two attempts at a repair.
	maxRepairPause = 5 * time.Minute
)

// A Scrubber finds damage to the state or the newest snapshot of a running node while the other can still repair it.
// It replaces a damaged snapshot. For a damaged state it stops the node, whose next start rebuilds the state, but only
// after it has verified a source for that, and has the space or is not needed for a quorum. Until then the node serves
// on, and keeps its snapshots and its log.
type Scrubber struct {
	Dir          *Dir
	Peers        *peers.Clients
	Interval     time.Duration               // between two full checks
	CrashDelay   time.Duration               // from a start after a crash to the first full check
	LastSnapshot func() protocol.LogPosition // returns the snapshot that Raft relies on
	Hurry        func() bool                 // turns throttling off while it returns true

	snapshotError atomic.Pointer[error]
}

// SnapshotError returns why a damaged or missing snapshot could not be replaced, or nil.
func (s *Scrubber) SnapshotError() error {
	if err := s.snapshotError.Load(); err != nil {
		return *err
	}
	return nil
}

// Run checks until ctx is done, or until it has stopped the node.
func (s *Scrubber) Run(ctx context.Context, crashed bool) {
	d := s.Dir
	delay := rand.N(s.Interval) // so that the nodes of a region do not check together
	subject := "the state"
	if crashed {
		subject = "the state after an unclean shutdown"
		delay = min(delay, s.CrashDelay)
	}
	next := time.Now().Add(delay)
	retry := wait.Backoff{Min: snapshotPoll, Max: maxRepairPause}
	for wait.Sleep(ctx, min(snapshotPoll, time.Until(next)), d.damageReported) == nil && !d.env.Life.Failed() {
		isDue := time.Until(next) <= 0
		if isDue || d.Damage() != nil {
			s.checkState(ctx, subject)
			subject = "the state"
		}
		if d.Damage() == nil {
			s.checkSnapshot(ctx, isDue)
		}
		if isDue {
			next = time.Now().Add(s.Interval)
		}
		if d.Unrepaired() == nil && s.SnapshotError() == nil {
			d.env.Metrics.unrepaired.Set(0)
			retry.Reset()
			continue
		}
		d.env.Metrics.unrepaired.Set(1)
		if d.SpaceNeeded() > 0 {
			s.awaitSpace(ctx)
		} else {
			retry.Wait(ctx)
		}
	}
}

// awaitSpace waits until the lack of space no longer prevents a rebuild, for at most maxRepairPause.
func (s *Scrubber) awaitSpace(ctx context.Context) {
	for range maxRepairPause / snapshotPoll {
		if wait.Sleep(ctx, snapshotPoll, nil) != nil || s.Dir.checkMayStop(ctx, s.Peers, s.Dir.SpaceNeeded()) == nil {
			return
		}
	}
}

// checkState checks the whole state, which the log calls subject. Earlier damage may be gone, as after a snapshot from
// the leader.
func (s *Scrubber) checkState(ctx context.Context, subject string) {
	d := s.Dir
	started := time.Now()
	err := d.Store.CheckPaced(ctx, wait.Throttle(ctx, io.Discard, raftlog.CheckBurstBytes, s.Hurry))
	switch {
	case errors.Is(err, store.ErrCorrupt):
		err = s.rebuildIfPossible(ctx, err)
	case err == nil:
		d.cfg.Logger.Info("checked "+subject, "took", time.Since(started))
		err = d.clearDamage()
	}
	if err != nil && ctx.Err() == nil {
		d.cfg.Logger.Warn("failed to check "+subject, "error", err)
	}
}

// rebuildIfPossible stops the node if its next start can rebuild the state, and otherwise records the damage.
func (s *Scrubber) rebuildIfPossible(ctx context.Context, damage error) error {
	d := s.Dir
	d.damage.Store(&damage)
	errRebuild := s.checkRebuild(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errRebuild != nil {
		return d.keepDamaged(damage, errRebuild)
	}
	d.env.Fail(errors.Join(damage, d.env.Disk.RemoveMarker(unrepairedMarker)))
	return nil
}

// checkRebuild returns why the node must not stop for a rebuild now, or nil.
func (s *Scrubber) checkRebuild(ctx context.Context) error {
	d := s.Dir
	errLocal := d.checkLocalSource(ctx)
	if errLocal == nil {
		return d.checkMayStop(ctx, s.Peers, d.rebuildBytes(copiesFromSnapshot))
	}
	errPeers := d.checkPeerSource(ctx, s.Peers, s.LastSnapshot().Index)
	if errPeers == nil {
		return d.checkMayStop(ctx, s.Peers, d.rebuildBytes(copiesFromPeer))
	}
	d.spaceNeeded.Store(0) // space alone would not help
	return errors.Join(errLocal, errPeers)
}

// checkSnapshot replaces the newest snapshot if it is unusable. It reads the whole snapshot if isDue is set, or if there
// is a reason to doubt it. It bypasses Raft, which takes no snapshot without a new entry.
func (s *Scrubber) checkSnapshot(ctx context.Context, isDue bool) {
	d := s.Dir
	last := s.LastSnapshot()
	isSuspect := d.Log.Snapshots.NeedsCheck() || s.SnapshotError() != nil
	newest, _, err := d.Log.Snapshots.Newest()
	switch {
	case last.Index == 0 && newest == nil: // the log is still complete
		return
	case err != nil:
	case newest == nil || newest.Index < last.Index:
		err = errors.New("it is missing")
	case isDue || isSuspect:
		err = d.Log.Snapshots.Check(ctx, newest.ID, s.Hurry)
	}
	if err != nil && ctx.Err() == nil {
		d.cfg.Logger.Warn("the newest snapshot is unusable: taking another", "error", err)
		options := snapshot.Options{Idle: s.Hurry, OnDamage: d.ReportDamage, Replaces: last}
		applied, _ := d.Store.Applied()
		err = snapshot.Create(ctx, d.Store, d.Log.Snapshots, options)
		// If the clock went back, the unusable snapshot would remain the newest.
		if err == nil && newest != nil && newest.Index <= max(applied, last.Index) {
			err = d.Log.Snapshots.Remove(newest.ID)
		}
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		d.cfg.Logger.Error("failed to replace the newest snapshot", "error", err)
	}
	s.snapshotError.Store(&err)
}
