package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/base/disk"
	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/keys/custody"
	"meridian/cluster/membership/join"
	"meridian/cluster/node/internal/events"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Backups makes the backups of a node, on request and on a schedule. Package backup has the file format and the
// scheduler.
type Backups struct {
	node      *Node
	scheduler *backup.Scheduler
	streams   *backupStreams
}

// backupStreams tracks the backups in progress. Each reads from an open view of the state, which blocks the
// installation of a Raft snapshot, so the FSM aborts them first.
type backupStreams struct {
	mu        sync.Mutex
	suspended bool // a Raft snapshot is replacing the state
	open      map[*io.PipeWriter]backupLimit
}

// backupLimit decides when the writes during a backup have taken too much of the disk.
type backupLimit struct {
	sizeAtStart int64  // of the state
	minFree     uint64 // bytes that must stay free
	setting     string // the origin of minFree, for the error
}

// errReplacing aborts a backup that would delay the installation of the leader's snapshot.
var errReplacing = fmt.Errorf("%w: the node is catching up from a snapshot", ErrUnavailable)

// newBackups runs before the node opens its files, because the metrics need the status of the backups.
func newBackups(n *Node) *Backups {
	b := &Backups{node: n, streams: &backupStreams{open: make(map[*io.PipeWriter]backupLimit)}}
	b.scheduler = backup.NewScheduler(backup.Config{
		Node:         n.cfg.NodeID,
		Ring:         n.keys,
		Logger:       n.log,
		Now:          n.cfg.Now,
		SpaceCheck:   b.spaceCheck,
		Origin:       b.origin,
		List:         b.listRevocations,
		PeerStatuses: b.peerStatuses,
		State:        func() *store.Store { return n.store },
		StartIndex:   b.startIndex,
		CatchUp:      b.catchUpIndex,
		RolledBack:   b.handleRollback,
		Reconfigured: b.lastReconfiguration,
		Open:         func(ctx context.Context) (*backup.Stream, error) { return b.open(ctx, false) },
	})
	b.scheduler.SetSchedule(n.cfg.Backups)
	return b
}

// Backups returns the node's backup service.
func (n *Node) Backups() *Backups { return n.backups }

// Schedule replaces the schedule of automatic backups.
func (b *Backups) Schedule(s backup.Schedule) { b.scheduler.SetSchedule(s) }

// Request has this node take a backup soon, if backups are scheduled. It does not block.
func (b *Backups) Request() { b.scheduler.Request() }

// run makes the scheduled backups. It begins once the region has been formed, because a backup of an unfinished region
// would keep its hosts from starting over.
func (b *Backups) run(ctx context.Context) error {
	if err := b.node.membership.WaitUntilFormed(ctx, func(string) {}); err != nil && ctx.Err() == nil {
		return err
	}
	b.scheduler.Run(ctx)
	return nil
}

// Open streams a backup that contains every write that any node had shown or acknowledged before the call. Without a
// leader it fails, unless mayBeStale allows a backup of the local state. It returns the errors of Read, and ErrSealed.
// Cancelling ctx does not end the stream, so the caller must close it.
func (b *Backups) Open(ctx context.Context, mayBeStale bool) (io.ReadCloser, error) {
	stream, err := b.open(ctx, mayBeStale)
	if err != nil {
		return nil, err
	}
	return stream, nil
}

// open is Open for the scheduler, which also needs the keyring of the backup.
func (b *Backups) open(ctx context.Context, mayBeStale bool) (*backup.Stream, error) {
	now, err := b.catchUp(ctx)
	stale := mayBeStale && errors.Is(err, ErrUnavailable)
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
	if err == nil && b.node.life.Go(stream) {
		return &backup.Stream{ReadCloser: r, Keyring: ring}, nil
	}
	release()
	ring.Close()
	return nil, cmp.Or(err, ErrStopped)
}

// openViewAndKeyring is openView, and also returns a copy of that view's keyring, which the caller must close.
func (b *Backups) openViewAndKeyring(
	ctx context.Context, w *io.PipeWriter,
) (v *store.View, ring *keys.Keyring, release func(), err error) {
	for {
		changed := b.node.keys.Changed()
		if ring, err = b.node.keys.Keyring(); err != nil {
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
func (b *Backups) catchUp(ctx context.Context) (time.Time, error) {
	now := b.node.cfg.Now()
	// Four seconds allow for an election and are well within a client's timeout.
	readCtx, cancel := context.WithTimeout(ctx, min(b.node.cfg.Timing.Hold, 4*time.Second))
	defer cancel()
	err := b.node.ReadWith(readCtx, ReadOptions{Linearizable: true}, func(*store.View) error { return nil })
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = ErrUnavailable
	}
	return now, err
}

// openView opens a view of the state for the stream w. The stream is aborted when the node closes or suspend is called.
// A slow reader costs only disk space, which abortIfDiskFills limits.
func (b *Backups) openView(w *io.PipeWriter) (v *store.View, release func(), err error) {
	b.streams.mu.Lock()
	defer b.streams.mu.Unlock()
	if b.streams.suspended {
		return nil, nil, errReplacing
	}
	limit, err := b.newLimit()
	if err != nil {
		return nil, nil, err
	}
	v, err = b.node.store.Snapshot()
	if err != nil {
		return nil, nil, err
	}
	b.streams.open[w] = limit
	stop := context.AfterFunc(b.node.life.Ctx, func() { w.CloseWithError(ErrStopped) })
	return v, func() {
		stop()
		v.Close()
		b.streams.mu.Lock()
		defer b.streams.mu.Unlock()
		delete(b.streams.open, w)
	}, nil
}

// newLimit returns the limit of a backup that begins now. The backup must leave the reserve free. If the node still
// accepts writes, the backup must also end before the node rejects them, because the state file does not shrink.
func (b *Backups) newLimit() (backupLimit, error) {
	cfg := &b.node.cfg
	size, err := b.node.store.Size()
	limit := backupLimit{sizeAtStart: size, minFree: cfg.Disk.ReserveBytes(), setting: "disk.reserve"}
	// The disk monitor reports a failure to measure, which must not prevent a backup.
	free, errFree := cfg.Disk.Free(cfg.DataDir)
	forWrites := cfg.Disk.MinFree + cfg.Disk.MinFree/8
	if errFree == nil && free >= cfg.Disk.MinFree && forWrites > cfg.Disk.ReserveToLeave(cfg.DataDir, free) {
		limit.minFree = forWrites
		limit.setting = "an eighth more than disk.min_free, to protect writes and disk.reserve"
	}
	return limit, err
}

// maxGrowthOnFullDisk is how much the state may grow during a backup on a disk that has less free than the backup must
// leave. It lets a backup finish beside the few writes that a full disk still accepts.
const maxGrowthOnFullDisk = 1 << 20

// abortIfDiskFills aborts the backups whose views have made the state file grow, if the disk is below their limit.
// The FSM calls it after each batch, because a backup whose reader has stalled cannot check for itself.
func (b *Backups) abortIfDiskFills() {
	b.streams.mu.Lock()
	defer b.streams.mu.Unlock()
	if len(b.streams.open) == 0 {
		return
	}
	cfg := &b.node.cfg
	free, errFree := cfg.Disk.Free(cfg.DataDir)
	size, errSize := b.node.store.Size()
	// The disk monitor and the next read report these errors.
	if errFree != nil || errSize != nil {
		return
	}
	for w, limit := range b.streams.open {
		growth := size - limit.sizeAtStart
		if free < limit.minFree && growth > int64(min(maxGrowthOnFullDisk, free/8)) {
			w.CloseWithError(&backup.AbortError{Reason: fmt.Sprintf(
				"writes during the backup have grown the state file of node %s by %d MiB, and its disk has %d MiB free, "+
					"but a backup must leave %d MiB (%s): free up space there, use another node, or use a faster connection",
				cfg.NodeID, growth>>20, free>>20, limit.minFree>>20, limit.setting)})
		}
	}
}

// suspend aborts the backups in progress and rejects new ones until resume is called. Replacing the state needs this,
// because it waits for all open views.
func (b *Backups) suspend() (resume func()) {
	b.streams.mu.Lock()
	defer b.streams.mu.Unlock()
	b.streams.suspended = true
	for w := range b.streams.open {
		w.CloseWithError(errReplacing)
	}
	return func() {
		b.streams.mu.Lock()
		defer b.streams.mu.Unlock()
		b.streams.suspended = false
		b.scheduler.NotifyRevocation()
	}
}

// manifest describes the backup of a view, including the region's settings without the root key.
func (b *Backups) manifest(v *store.View, ring keys.Ring, now time.Time, stale bool) (m *backup.Manifest, err error) {
	m = backup.ManifestOf(v, now)
	m.Node = b.node.cfg.NodeID
	m.Build = b.node.cfg.Build
	m.Members = b.node.members.All()
	if stale {
		m.StaleSince = v.LastTimestamp()
	}
	var settings join.Settings
	if b.node.cfg.Settings != nil {
		settings, err = b.node.cfg.Settings(false)
	}
	return m, cmp.Or(err, m.SetSettings(ring, settings))
}

// write streams a backup to w, throttled while the node serves requests, and closes w with the result.
func (b *Backups) write(w *io.PipeWriter, m *backup.Manifest, v *store.View, ring keys.Ring) {
	err := backup.Write(wait.Throttle(b.node.life.Ctx, w, backup.ThrottleBytes, b.node.life.IsIdle), m, v, ring)
	w.CloseWithError(b.reportIfCorrupt(err))
}

// reportIfCorrupt has the state checked if err shows that it is corrupt. It returns err.
func (b *Backups) reportIfCorrupt(err error) error {
	if errors.Is(err, store.ErrCorrupt) {
		return b.node.data.ReportDamage(err)
	}
	return err
}

// origin identifies the current state of the region, read under a lease. It fails on a sealed node.
func (b *Backups) origin(ctx context.Context) (o backup.Origin, err error) {
	if b.node.keys.Sealed() {
		return o, ErrSealed
	}
	err = b.node.Read(ctx, func(v *store.View) error {
		o = backup.OriginOf(v, b.node.cfg.Now())
		return nil
	})
	return o, err
}

// listRevocations builds the list of destroyed keys. Only the time comes from a read under a lease: building the list
// takes so long that concurrent writes would outdate such a read.
func (b *Backups) listRevocations(ctx context.Context) (*backup.RevocationList, error) {
	if err := b.node.data.Damage(); err != nil { // the list could lack revocations that the stored one has
		return nil, err
	}
	fresh, err := b.origin(ctx)
	if err != nil {
		return nil, err
	}
	return store.FromView(b.node.store, func(v *store.View) (*backup.RevocationList, error) {
		l, err := backup.NewRevocationList(v, fresh.Time)
		l.Members = b.node.members.All()
		// A list that named a removed holder as current would let a restore bring it back.
		generation, content := b.node.keys.Content()
		region, _ := v.Region() // the region exists, because origin has succeeded
		if content == nil || generation < region.Keyring.Generation {
			return nil, ErrSealed
		}
		l.KeyHolders = custody.DescribeHolders(content)
		return l, b.reportIfCorrupt(err)
	})
}

// peerStatuses returns the backup status of each other member that responds. An unhealthy member is reported as having
// no schedule, so that it is not relied on.
func (b *Backups) peerStatuses(ctx context.Context) map[string]protocol.BackupStatus {
	all := make(map[string]protocol.BackupStatus)
	for _, m := range b.node.peers.Statuses(ctx, b.node.members.Others(b.node.cfg.NodeID)) {
		if m.Status == nil {
			continue
		}
		if peers.UnhealthyReason(m.Status) != "" || m.Status.Disk.Corruption != "" {
			m.Status.Backups.Every = 0
		}
		all[m.ID] = m.Status.Backups
	}
	return all
}

// spaceCheck returns the check for a backup to dir that begins now. The check fails if dir has less than twice the free
// space at which the node rejects writes, or less than the reserve. On the node's own disk, backups must also leave room
// to receive a snapshot and build a state from it, without the node rejecting writes.
func (b *Backups) spaceCheck(dir string) backup.SpaceCheck {
	limits := &b.node.cfg.Disk
	freeAtStart, err := limits.Free(dir)
	if err != nil {
		return func(uint64) error { return err }
	}
	needed := max(2*limits.MinFree, limits.ReserveToLeave(b.node.cfg.DataDir, freeAtStart))
	if disk.OnSameVolume(dir, b.node.cfg.DataDir) {
		size, err := b.node.store.Size()
		if err != nil {
			return func(uint64) error { return err }
		}
		needed = max(needed, limits.MinFree+2*uint64(size))
	}
	return func(size uint64) error {
		free, err := limits.Free(dir)
		if err != nil || free >= needed+size {
			return err
		}
		return &backup.SpaceError{Dir: dir, Free: free, Needed: needed + size}
	}
}

// lastReconfiguration returns the index of the last change of the members or key holders, which a backup should follow.
func (b *Backups) lastReconfiguration() uint64 {
	region, _, _ := b.node.store.Region() // if the state is unreadable, the backup fails anyway
	return max(b.node.members.Index(), region.BackupNeededIndex)
}

// startIndex returns the last index of the log at start. alone reports that this node has been the only member since
// then and that dir is the backup directory it started with.
func (b *Backups) startIndex(dir string) (index uint64, alone bool) {
	return b.node.endAtStart.Index, b.isAloneSinceStart() && dir == b.node.cfg.Backups.To
}

// catchUpIndex performs a linearizable read and returns the applied index afterwards.
func (b *Backups) catchUpIndex(ctx context.Context) (uint64, error) {
	_, err := b.catchUp(ctx)
	return b.node.Applied(), err
}

// isAloneSinceStart reports whether this node started with existing data and has been the only member ever since.
func (b *Backups) isAloneSinceStart() bool {
	n := b.node
	isOnlyMember := len(n.members.Others(n.cfg.NodeID)) == 0
	return isOnlyMember && n.endAtStart.Index > 0 && n.members.Index() <= n.endAtStart.Index
}

// handleRollback is called when the scheduler finds a list of destroyed keys that is ahead of the state. It stops a
// node that has been alone since its start, and otherwise writes an audit record. It reports whether the node
// continues.
func (b *Backups) handleRollback(listIndex uint64) bool {
	if b.isAloneSinceStart() {
		b.node.fail(b.node.data.MarkRolledBack())
		return false
	}
	b.node.events.Record(events.Event{
		Action: protocol.EventRollback,
		Params: map[string]string{"ListIndex": strconv.FormatUint(listIndex, 10)},
	})
	return true
}
