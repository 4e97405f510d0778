package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/join"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

// Backups makes those of a node, for callers and on schedule.
type Backups struct {
	node      *Node
	scheduler *backup.Scheduler

	mu        sync.Mutex
	suspended bool
	streams   map[*io.PipeWriter]bool
}

// errReplacing ends a backup that would hold the leader's snapshot up.
var errReplacing = fmt.Errorf("%w: the node catches up by a snapshot", ErrUnavailable)

func newBackups(n *Node) *Backups {
	b := &Backups{node: n, streams: make(map[*io.PipeWriter]bool)}
	b.scheduler = backup.NewScheduler(backup.Config{
		Node: n.cfg.NodeID, Ring: n.Material, Logger: n.log, Now: n.cfg.Now, Room: b.room, Origin: b.origin, List: b.list, Others: b.others,
		State: func() *store.Store { return n.store }, StartIndex: b.startIndex, CatchUp: b.committed, RolledBack: b.rolledBack,
		Reconfigured: func() uint64 { return n.members.Index() },
		Open:         func(ctx context.Context) (io.ReadCloser, error) { return b.Open(ctx, false) },
	})
	b.Schedule(n.cfg.Backups)
	return b
}

// Backups returns what makes the node's backups.
func (n *Node) Backups() *Backups { return n.backups }

// Schedule sets which the node makes by itself.
func (b *Backups) Schedule(s backup.Schedule) { b.scheduler.Set(s) }

// Open returns a backup that has all which any node has answered before. Without a leader there is none, unless it may be stale.
// Errors: those of Read, and ErrSealed.
func (b *Backups) Open(ctx context.Context, mayBeStale bool) (io.ReadCloser, error) {
	n := b.node
	now, err := b.catchUp(ctx)
	stale := mayBeStale && errors.Is(err, ErrUnavailable)
	if err != nil && !stale {
		return nil, err
	}
	r, w := io.Pipe()
	v, release, err := b.lend(w)
	if err != nil {
		return nil, err
	}
	m, err := b.manifest(v, now, stale)
	if err == nil && n.spawn(func() { defer release(); b.write(w, m, v) }) {
		return r, nil
	}
	release()
	return nil, cmp.Or(err, ErrStopped)
}

// catchUp returns a time, of which the state then has everything.
func (b *Backups) catchUp(ctx context.Context) (time.Time, error) {
	n := b.node
	now := b.node.cfg.Now()
	limit, cancel := context.WithTimeout(ctx, min(n.cfg.Timing.Hold, 4*time.Second)) // an election, and well within a client's patience
	defer cancel()
	err := n.ReadWith(limit, ReadOptions{Linearizable: true}, func(*store.View) error { return nil })
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = ErrUnavailable
	}
	return now, err
}

// lend opens the view for a stream, which is broken off when the node needs the view back. A slow reader costs no more than room:
// bbolt keeps the pages that the view shows, and goes on reusing others.
func (b *Backups) lend(w *io.PipeWriter) (v *store.View, release func(), err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.suspended {
		return nil, nil, errReplacing
	}
	v, err = b.node.store.Snapshot()
	if err != nil {
		return nil, nil, err
	}
	b.streams[w] = true
	stop := context.AfterFunc(b.node.ctx, func() { w.CloseWithError(ErrStopped) })
	return v, func() {
		stop()
		v.Close()
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.streams, w)
	}, nil
}

// suspend breaks backups off and refuses new ones while the state is replaced, which waits for its readers.
func (b *Backups) suspend() (resume func()) {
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
		b.scheduler.Withdrawn()
	}
}

func (b *Backups) manifest(v *store.View, now time.Time, stale bool) (m *backup.Manifest, err error) {
	n := b.node
	m = backup.ManifestOf(v, now)
	m.Node, m.Build, m.Members = n.cfg.NodeID, n.cfg.Build, n.members.All()
	if stale {
		m.StaleSince = v.LastStamp()
	}
	var settings join.Settings
	if n.cfg.Settings != nil {
		settings, err = n.cfg.Settings(false)
	}
	return m, cmp.Or(err, m.SetSettings(n.Material, settings))
}

func (b *Backups) write(w *io.PipeWriter, m *backup.Manifest, v *store.View) {
	n := b.node
	err := backup.Write(wait.Throttle(n.ctx, w, backup.Burst, n.unserving), m, v, n.Material)
	w.CloseWithError(b.judge(err))
}

// judge ends the process if reading all of the state has found damage.
func (b *Backups) judge(err error) error {
	if errors.Is(err, store.ErrDamaged) {
		return b.node.reader.failed(err)
	}
	return err
}

func (b *Backups) origin(ctx context.Context) (o backup.Origin, err error) {
	if b.node.Sealed() {
		return o, ErrSealed
	}
	err = b.node.Read(ctx, func(v *store.View) error {
		o = backup.OriginOf(v, b.node.cfg.Now())
		return nil
	})
	return o, err
}

// list is not made within a Read, which writes would overtake.
func (b *Backups) list(ctx context.Context) (*backup.List, error) {
	fresh, err := b.origin(ctx)
	if err != nil {
		return nil, err
	}
	return store.FromView(b.node.store, func(v *store.View) (*backup.List, error) {
		l, err := backup.ListOf(v, fresh.Time)
		l.Members = b.node.members.All()
		return l, b.judge(err)
	})
}

func (b *Backups) others(ctx context.Context) map[string]protocol.BackupStatus {
	n := b.node
	all := make(map[string]protocol.BackupStatus)
	for _, m := range n.describeAll(ctx, n.members.Others(n.cfg.NodeID)) {
		if m.Status == nil {
			continue
		}
		if whyUnfit(m.Status) != "" {
			m.Status.Backups.Every = 0
		}
		all[m.ID] = m.Status.Backups
	}
	return all
}

// room keeps backups well above the mark at which the node refuses writes, for they may be on its disk.
func (b *Backups) room(dir string) error {
	limits := &b.node.cfg.Disk
	left, err := limits.Free(dir)
	if err == nil && left < 2*limits.MinFree {
		err = fmt.Errorf("%s has %d MiB left, and backups leave %d (twice disk.min_free): free space there", dir, left>>20, 2*limits.MinFree>>20)
	}
	return err
}

// inventoryCommands are the commands that change a backup.Inventory, besides those for users and their policies.
var inventoryCommands = []protoreflect.Name{"trust_region", "untrust_region", "set_key_policy", "set_roster"}

var commandFields = new(storepb.Command).ProtoReflect().Descriptor().Fields()

// changesInventory recognizes those commands by their field numbers, without decoding them.
func changesInventory(entry *raft.Log) bool {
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
