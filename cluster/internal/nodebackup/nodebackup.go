package nodebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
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
	"meridian/store/storepb"
)

// Backups makes those of a node, for callers and on schedule.
type Service struct {
	cfg       Config
	Scheduler *backup.Scheduler

	mu        sync.Mutex
	suspended bool
	streams   map[*io.PipeWriter]bool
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
	Material *keys.Material
	Life     *lifecycle.State
	Events   events.Log
	Logger   *slog.Logger

	// These are functions because the Service is created before the node opens its files.
	Store      func() *store.Store
	Members    func() *members.Book
	Peers      func() *peers.Clients
	StartIndex func() uint64 // the last index of the Raft log at start

	Read             func(context.Context, func(*store.View) error) error // reads under a lease
	ReadLinearizable func(context.Context, func(*store.View) error) error
	Applied          func() uint64     // returns the applied index of the FSM
	FailRead         func(error) error // stops the node because its state is corrupt, and returns the error for the caller
	FailRolledBack   func()            // stops the node because its data directory was rolled back
}

// errReplacing ends a backup that would hold the leader's snapshot up.
var errReplacing = fmt.Errorf("%w: the node catches up by a snapshot", nodeerr.ErrUnavailable)

func New(cfg Config) *Service {
	b := &Service{cfg: cfg, streams: make(map[*io.PipeWriter]bool)}
	b.Scheduler = backup.NewScheduler(backup.Config{
		Node:         cfg.NodeID,
		Ring:         cfg.Material,
		Logger:       cfg.Logger,
		Now:          cfg.Now,
		Room:         b.checkFreeSpace,
		Origin:       b.origin,
		List:         b.listRevocations,
		Others:       b.peerStatuses,
		State:        cfg.Store,
		StartIndex:   b.startIndex,
		CatchUp:      b.catchUpIndex,
		RolledBack:   b.handleRollback,
		Reconfigured: func() uint64 { return cfg.Members().Index() },
		Open:         func(ctx context.Context) (io.ReadCloser, error) { return b.Open(ctx, false) },
	})
	b.Scheduler.Set(cfg.Schedule)
	return b
}

// Open returns a backup that has all which any node has answered before. Without a leader there is none, unless it may be stale.
// Errors: those of Read, and ErrSealed.
func (b *Service) Open(ctx context.Context, mayBeStale bool) (io.ReadCloser, error) {
	now, err := b.catchUp(ctx)
	stale := mayBeStale && errors.Is(err, nodeerr.ErrUnavailable)
	if err != nil && !stale {
		return nil, err
	}
	r, w := io.Pipe()
	v, release, err := b.openView(w)
	if err != nil {
		return nil, err
	}
	m, err := b.manifest(v, now, stale)
	if err == nil && b.cfg.Life.Go(func() { defer release(); b.write(w, m, v) }) {
		return r, nil
	}
	release()
	return nil, cmp.Or(err, nodeerr.ErrStopped)
}

// catchUp returns a time, of which the state then has everything.
func (b *Service) catchUp(ctx context.Context) (time.Time, error) {
	now := b.cfg.Now()
	readCtx, cancel := context.WithTimeout(ctx, min(b.cfg.Hold, 4*time.Second)) // an election, and well within a client's patience
	defer cancel()
	err := b.cfg.ReadLinearizable(readCtx, func(*store.View) error { return nil })
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = nodeerr.ErrUnavailable
	}
	return now, err
}

// openView opens the view for a stream, which is broken off when the node needs the view back. A slow reader costs no more than room:
// bbolt keeps the pages that the view shows, and goes on reusing others.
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

// Suspend breaks backups off and refuses new ones while the state is replaced, which waits for its readers.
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
		b.Scheduler.Withdrawn()
	}
}

func (b *Service) manifest(v *store.View, now time.Time, stale bool) (m *backup.Manifest, err error) {
	m = backup.ManifestOf(v, now)
	m.Node, m.Build, m.Members = b.cfg.NodeID, b.cfg.Build, b.cfg.Members().All()
	if stale {
		m.StaleSince = v.LastStamp()
	}
	var settings join.Settings
	if b.cfg.Settings != nil {
		settings, err = b.cfg.Settings(false)
	}
	return m, cmp.Or(err, m.SetSettings(b.cfg.Material, settings))
}

func (b *Service) write(w *io.PipeWriter, m *backup.Manifest, v *store.View) {
	err := backup.Write(wait.Throttle(b.cfg.Life.Ctx, w, backup.Burst, b.cfg.Life.IsIdle), m, v, b.cfg.Material)
	w.CloseWithError(b.failIfCorrupt(err))
}

// failIfCorrupt ends the process if reading all of the state has found damage.
func (b *Service) failIfCorrupt(err error) error {
	if errors.Is(err, store.ErrDamaged) {
		return b.cfg.FailRead(err)
	}
	return err
}

func (b *Service) origin(ctx context.Context) (o backup.Origin, err error) {
	if b.cfg.Material.Sealed() {
		return o, keys.ErrSealed
	}
	err = b.cfg.Read(ctx, func(v *store.View) error {
		o = backup.OriginOf(v, b.cfg.Now())
		return nil
	})
	return o, err
}

// listRevocations is not made within a Read, which writes would overtake.
func (b *Service) listRevocations(ctx context.Context) (*backup.List, error) {
	fresh, err := b.origin(ctx)
	if err != nil {
		return nil, err
	}
	return store.FromView(b.cfg.Store(), func(v *store.View) (*backup.List, error) {
		l, err := backup.ListOf(v, fresh.Time)
		l.Members = b.cfg.Members().All()
		return l, b.failIfCorrupt(err)
	})
}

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

// checkFreeSpace keeps backups well above the mark at which the node refuses writes, for they may be on its disk.
func (b *Service) checkFreeSpace(dir string) error {
	limits := &b.cfg.Disk
	free, err := limits.Free(dir)
	if err == nil && free < 2*limits.MinFree {
		err = fmt.Errorf("%s has %d MiB left, and backups leave %d (twice disk.min_free): free space there", dir, free>>20, 2*limits.MinFree>>20)
	}
	return err
}

// inventoryCommands are the commands that change a backup.Inventory, besides those for users and their policies.
var inventoryCommands = []protoreflect.Name{"trust_region", "untrust_region", "set_key_policy", "set_roster"}

var commandFields = new(storepb.Command).ProtoReflect().Descriptor().Fields()

// ChangesInventory recognizes those commands by their field numbers, without decoding them.
func ChangesInventory(entry *raft.Log) bool {
	for rest := entry.Data; entry.Type == raft.LogCommand; {
		number, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			break
		}
		if field := commandFields.ByNumber(number); field != nil && slices.Contains(inventoryCommands, field.Name()) {
			return true
		}
		rest = rest[size:]
	}
	return false
}

func (b *Service) startIndex(dir string) (index uint64, alone bool) {
	return b.cfg.StartIndex(), b.isAloneSinceStart() && dir == b.cfg.Schedule.To
}

func (b *Service) catchUpIndex(ctx context.Context) (uint64, error) {
	_, err := b.catchUp(ctx)
	return b.cfg.Applied(), err
}

func (b *Service) isAloneSinceStart() bool {
	isOnlyMember := len(b.cfg.Members().Others(b.cfg.NodeID)) == 0
	return isOnlyMember && b.cfg.StartIndex() > 0 && b.cfg.Members().Index() <= b.cfg.StartIndex()
}

// handleRollback handles a rollback that the scheduler has found, and reports whether the node goes on.
func (b *Service) handleRollback(listIndex uint64) bool {
	if b.isAloneSinceStart() {
		b.cfg.FailRolledBack()
		return false
	}
	b.cfg.Events.Record(events.Event{events.ActionRollback, map[string]string{"ListIndex": strconv.FormatUint(listIndex, 10)}})
	return true
}
