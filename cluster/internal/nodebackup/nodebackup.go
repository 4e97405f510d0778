// Package nodebackup connects a running node to package backup, which has the file format and the scheduler.
//
// [Service] streams backups from a view of the state. An open view blocks the installation of a Raft snapshot, so the
// FSM suspends the Service first, which aborts all streams.
package nodebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/custody"
	"meridian/cluster/disk"
	"meridian/cluster/internal/events"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/peers"
	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/wait"
	"meridian/store"
)

// Service makes the backups of a node, on request and on a schedule.
type Service struct {
	cfg       Config
	Scheduler *backup.Scheduler

	mu        sync.Mutex
	suspended bool                    // a Raft snapshot is replacing the state
	streams   map[*io.PipeWriter]bool // the backups in progress
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	NodeID   string
	Build    string
	Schedule backup.Schedule // the schedule at start
	Hold     time.Duration   // longest wait for a leader
	Disk     disk.Limits
	Settings func(withRootKey bool) (join.Settings, error) // the shared settings of the region; may be nil
	Now      func() time.Time
	Keys     *keys.Unsealer
	Life     *lifecycle.State
	Events   events.Log
	Logger   *slog.Logger

	// These are functions because the Service is created before the node opens its files.
	Store      func() *store.Store
	Members    func() *members.PeerList
	Peers      func() *peers.Clients
	StartIndex func() uint64 // the last index of the Raft log at start

	Read             func(context.Context, func(*store.View) error) error // reads under a lease
	ReadLinearizable func(context.Context, func(*store.View) error) error
	Applied          func() uint64 // returns the applied index of the FSM
	// FailRead stops the node because its state is corrupt, and returns the error for the caller.
	FailRead       func(error) error
	FailRolledBack func() // stops the node because its data directory was rolled back
}

// errReplacing aborts a backup that would delay the installation of the leader's snapshot.
var errReplacing = fmt.Errorf("%w: the node is catching up from a snapshot", nodeerr.ErrUnavailable)

// New returns a Service. The caller must run its Scheduler.
func New(cfg Config) *Service {
	b := &Service{cfg: cfg, streams: make(map[*io.PipeWriter]bool)}
	b.Scheduler = backup.NewScheduler(backup.Config{
		Node:         cfg.NodeID,
		Ring:         cfg.Keys,
		Logger:       cfg.Logger,
		Now:          cfg.Now,
		CheckSpace:   b.checkFreeSpace,
		Origin:       b.origin,
		List:         b.listRevocations,
		PeerStatuses: b.peerStatuses,
		State:        cfg.Store,
		StartIndex:   b.startIndex,
		CatchUp:      b.catchUpIndex,
		RolledBack:   b.handleRollback,
		Reconfigured: b.lastReconfiguration,
		Open:         func(ctx context.Context) (*backup.Stream, error) { return b.Open(ctx, false) },
	})
	b.Scheduler.SetSchedule(cfg.Schedule)
	return b
}

// Open streams a backup that contains every write that any node had shown or acknowledged before the call. Without a
// leader it fails, unless mayBeStale allows a backup of the local state. It returns the errors of a read, and
// ErrSealed. Cancelling ctx does not end the stream, so the caller must close it.
func (b *Service) Open(ctx context.Context, mayBeStale bool) (*backup.Stream, error) {
	now, err := b.catchUp(ctx)
	stale := mayBeStale && errors.Is(err, nodeerr.ErrUnavailable)
	if err != nil && !stale {
		return nil, err
	}
	r, w := io.Pipe()
	v, ring, release, err := b.openViewAndKeyring(ctx, w)
	if err != nil {
		return nil, err
	}
	m, err := b.manifest(v, ring, now, stale)
	stream := func() {
		defer release()
		b.write(w, m, v, ring)
	}
	if err == nil && b.cfg.Life.Go(stream) {
		return &backup.Stream{ReadCloser: r, Keyring: ring}, nil
	}
	release()
	ring.Close()
	return nil, cmp.Or(err, nodeerr.ErrStopped)
}

// openViewAndKeyring is openView, and also returns a copy of that view's keyring, which the caller must close.
func (b *Service) openViewAndKeyring(
	ctx context.Context, w *io.PipeWriter,
) (v *store.View, ring *keys.Keyring, release func(), err error) {
	for {
		changed := b.cfg.Keys.Changed()
		if ring, err = b.cfg.Keys.Keyring(); err != nil {
			return nil, nil, nil, err
		}
		if v, release, err = b.openView(w); err != nil {
			ring.Close()
			return nil, nil, nil, err
		}
		region, _ := v.Region() // the region exists, because its keyring is open
		if region.Keyring.Generation == ring.Generation {
			return v, ring, release, nil
		}
		release()
		ring.Close()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, nil, nil, ctx.Err()
		}
	}
}

// catchUp performs a linearizable read, and returns a time up to which the local state then has every write. It gives
// up with ErrUnavailable after at most four seconds.
func (b *Service) catchUp(ctx context.Context) (time.Time, error) {
	now := b.cfg.Now()
	// Four seconds allow for an election and are well within a client's timeout.
	readCtx, cancel := context.WithTimeout(ctx, min(b.cfg.Hold, 4*time.Second))
	defer cancel()
	err := b.cfg.ReadLinearizable(readCtx, func(*store.View) error { return nil })
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = nodeerr.ErrUnavailable
	}
	return now, err
}

// openView opens a view of the state for the stream w. The stream is aborted when the node closes or Suspend is called.
// A slow reader costs only disk space: bbolt keeps the pages of the view and continues to reuse others.
func (b *Service) openView(w *io.PipeWriter) (v *store.View, release func(), err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.suspended {
		return nil, nil, errReplacing
	}
	v, err = b.cfg.Store().Snapshot()
	if err != nil {
		return nil, nil, err
	}
	b.streams[w] = true
	stop := context.AfterFunc(b.cfg.Life.Ctx, func() { w.CloseWithError(nodeerr.ErrStopped) })
	return v, func() {
		stop()
		v.Close()
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.streams, w)
	}, nil
}

// Suspend aborts the backups in progress and rejects new ones until resume is called. Replacing the state needs this,
// because it waits for all open views.
func (b *Service) Suspend() (resume func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.suspended = true
	for w := range b.streams {
		w.CloseWithError(errReplacing)
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.suspended = false
		b.Scheduler.NotifyRevocation()
	}
}

// manifest describes the backup of a view, including the region's settings without the root key.
func (b *Service) manifest(v *store.View, ring keys.Ring, now time.Time, stale bool) (m *backup.Manifest, err error) {
	m = backup.ManifestOf(v, now)
	m.Node = b.cfg.NodeID
	m.Build = b.cfg.Build
	m.Members = b.cfg.Members().All()
	if stale {
		m.StaleSince = v.LastTimestamp()
	}
	var settings join.Settings
	if b.cfg.Settings != nil {
		settings, err = b.cfg.Settings(false)
	}
	return m, cmp.Or(err, m.SetSettings(ring, settings))
}

// write streams a backup to w, throttled while the node serves requests, and closes w with the result.
func (b *Service) write(w *io.PipeWriter, m *backup.Manifest, v *store.View, ring keys.Ring) {
	err := backup.Write(wait.Throttle(b.cfg.Life.Ctx, w, backup.ThrottleBytes, b.cfg.Life.IsIdle), m, v, ring)
	w.CloseWithError(b.failIfCorrupt(err))
}

// failIfCorrupt stops the node if err shows that the state is corrupt. It returns the error for the caller.
func (b *Service) failIfCorrupt(err error) error {
	if errors.Is(err, store.ErrCorrupt) {
		return b.cfg.FailRead(err)
	}
	return err
}

// origin identifies the current state of the region, read under a lease. It fails on a sealed node.
func (b *Service) origin(ctx context.Context) (o backup.Origin, err error) {
	if b.cfg.Keys.Sealed() {
		return o, keys.ErrSealed
	}
	err = b.cfg.Read(ctx, func(v *store.View) error {
		o = backup.OriginOf(v, b.cfg.Now())
		return nil
	})
	return o, err
}

// listRevocations builds the list of destroyed keys. Only the time comes from a read under a lease: building the list
// takes so long that concurrent writes would outdate such a read.
func (b *Service) listRevocations(ctx context.Context) (*backup.RevocationList, error) {
	fresh, err := b.origin(ctx)
	if err != nil {
		return nil, err
	}
	return store.FromView(b.cfg.Store(), func(v *store.View) (*backup.RevocationList, error) {
		l, err := backup.NewRevocationList(v, fresh.Time)
		l.Members = b.cfg.Members().All()
		// A list that named a removed holder as current would let a restore bring it back.
		generation, content := b.cfg.Keys.Content()
		region, _ := v.Region() // the region exists, because origin has succeeded
		if content == nil || generation < region.Keyring.Generation {
			return nil, keys.ErrSealed
		}
		l.KeyHolders = custody.DescribeHolders(content)
		return l, b.failIfCorrupt(err)
	})
}

// peerStatuses returns the backup status of each other member that responds. An unhealthy member is reported as having
// no schedule, so that it is not relied on.
func (b *Service) peerStatuses(ctx context.Context) map[string]protocol.BackupStatus {
	all := make(map[string]protocol.BackupStatus)
	for _, m := range b.cfg.Peers().Statuses(ctx, b.cfg.Members().Others(b.cfg.NodeID)) {
		if m.Status == nil {
			continue
		}
		if peers.UnhealthyReason(m.Status) != "" {
			m.Status.Backups.Every = 0
		}
		all[m.ID] = m.Status.Backups
	}
	return all
}

// checkFreeSpace returns an error if dir has less than twice the free space at which the node rejects writes. Backups
// may share the node's disk and must not fill it.
func (b *Service) checkFreeSpace(dir string) error {
	limits := &b.cfg.Disk
	free, err := limits.Free(dir)
	if err == nil && free < 2*limits.MinFree {
		err = fmt.Errorf(
			"%s has %d MiB free, and backups must leave %d MiB free (twice disk.min_free): free up space there",
			dir, free>>20, 2*limits.MinFree>>20,
		)
	}
	return err
}

// lastReconfiguration returns the index of the last change of the members or key holders, which a backup should follow.
func (b *Service) lastReconfiguration() uint64 {
	region, _, _ := b.cfg.Store().Region() // if the state is unreadable, the backup fails anyway
	return max(b.cfg.Members().Index(), region.BackupNeededIndex)
}

// startIndex returns the last index of the log at start. alone reports that this node has been the only member since
// then and that dir is the backup directory it started with.
func (b *Service) startIndex(dir string) (index uint64, alone bool) {
	return b.cfg.StartIndex(), b.isAloneSinceStart() && dir == b.cfg.Schedule.To
}

// catchUpIndex performs a linearizable read and returns the applied index afterwards.
func (b *Service) catchUpIndex(ctx context.Context) (uint64, error) {
	_, err := b.catchUp(ctx)
	return b.cfg.Applied(), err
}

// isAloneSinceStart reports whether this node started with existing data and has been the only member ever since.
func (b *Service) isAloneSinceStart() bool {
	isOnlyMember := len(b.cfg.Members().Others(b.cfg.NodeID)) == 0
	return isOnlyMember && b.cfg.StartIndex() > 0 && b.cfg.Members().Index() <= b.cfg.StartIndex()
}

// handleRollback is called when the scheduler finds a list of destroyed keys that is ahead of the state. It stops a
// node that has been alone since its start, and otherwise writes an audit record. It reports whether the node
// continues.
func (b *Service) handleRollback(listIndex uint64) bool {
	if b.isAloneSinceStart() {
		b.cfg.FailRolledBack()
		return false
	}
	b.cfg.Events.Record(events.Event{
		Action: protocol.EventRollback,
		Params: map[string]string{"ListIndex": strconv.FormatUint(listIndex, 10)},
	})
	return true
}
