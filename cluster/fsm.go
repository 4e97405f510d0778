package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/disk"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/nodebackup"
	"meridian/cluster/internal/raftnode"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// machine is Raft's state machine: a thin shell over the store. Raft calls it
// from one goroutine.
type machine struct {
	store *store.Store
	watch *disk.Watchdog
	fail  func(error)

	// found is called with a region's identity before the command that makes
	// the region is applied, and when a snapshot was restored.
	found func(clusterID, dataEpoch []byte) error
	// changed is called with the keys whose material must leave the caches, and
	// without any, which means all, when the region is new or was replaced.
	changed func(keys ...crypto.KeyID)
	// committed is called with the last of the entries that are about to be
	// applied; it does not block.
	committed func(index, term uint64)
	// moved is called when new views show a higher index.
	moved func()
	// reseated is called when the roster may have changed.
	reseated func()
	members  *members.Book
	backups  *nodebackup.BackupService

	ctx  context.Context // ends with the node
	idle func() bool     // nobody is served, so that snapshots need not rest

	applied raftnode.IndexWatch // published once new views show the index

	regionKnown bool
	handed      uint64                 // index of the last entry that Raft handed over
	lent        *snapshot.LentSnapshot // the newest that Raft was given
	broken      atomic.Bool
}

var _ raft.BatchingFSM = (*machine)(nil)

// errBroken answers everything that comes after a fault of storage.
var errBroken = fmt.Errorf("%w: the state cannot be trusted until the node was restarted", raftlog.ErrStorage)

// errApply marks a fault of the state that applying brought out.
var errApply = errors.New("applying entries")

// Apply is required by raft.FSM; Raft uses ApplyBatch.
func (m *machine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// applyResult is the response to a command, with the term of its log entry.
type applyResult struct {
	result *storepb.Result
	term   uint64
}

// ApplyBatch applies committed entries in one transaction. Each response is an
// applyResult, nil for a configuration, or an error when storage failed.
func (m *machine) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	results, err := m.apply(logs)
	for i := range responses {
		switch {
		case err != nil:
			responses[i] = err
		case results[i] != nil:
			responses[i] = applyResult{results[i], logs[i].Term}
		}
	}
	return responses
}

func (m *machine) apply(logs []*raft.Log) ([]*storepb.Result, error) {
	if m.broken.Load() {
		return nil, errBroken
	}
	last := logs[len(logs)-1]
	m.committed(last.Index, last.Term)
	entries := make([]store.Entry, len(logs))
	for i, entry := range logs {
		entries[i] = store.Entry{Index: entry.Index, Term: entry.Term, Data: entry.Data}
		if entry.Type == raft.LogConfiguration {
			entries[i].Kind = store.Configuration
		}
	}
	knew := m.regionKnown
	if !knew {
		if err := m.lookForRegion(entries); err != nil {
			return nil, m.broke(err)
		}
	}
	call := m.watch.Enter("state: apply")
	results, err := m.store.Apply(entries)
	m.watch.Leave(call)
	if err == nil && len(results) != len(entries) {
		err = fmt.Errorf("%d results for %d entries", len(results), len(entries))
	}
	if err != nil {
		return nil, m.broke(fmt.Errorf("%w %d to %d: %w", errApply, logs[0].Index, last.Index, err))
	}
	m.handed = last.Index
	m.dropCiphers(results)
	index, _ := m.store.Applied()
	if err := m.tellBook(entries, !knew); err != nil {
		return nil, m.broke(err)
	}
	m.advance(index)
	first := logs[0].Index
	if slices.ContainsFunc(results, store.ChangesWithdrawals) || slices.ContainsFunc(logs, nodebackup.ChangesInventory) ||
		m.store.ChangedAccess(first) || m.members.Index() >= first {
		m.backups.Scheduler.Withdrawn()
	}
	if !knew && m.regionKnown {
		m.changed()
	}
	return results, nil
}

// tellBook passes on what entries have changed about the members; the roster first, which says where a new one is.
func (m *machine) tellBook(entries []store.Entry, young bool) error {
	if index := m.store.RosterChanged(); young || index >= entries[0].Index {
		if err := datadir.LoadRoster(m.members, m.store); err != nil {
			return err
		}
		m.reseated()
	}
	for _, e := range entries {
		if e.Kind == store.Configuration {
			if err := m.members.Apply(e.Index, e.Data); err != nil {
				return err
			}
		}
	}
	return nil
}

// broke ends the process; nothing is applied any more.
func (m *machine) broke(err error) error {
	m.broken.Store(true)
	err = fmt.Errorf("%w: %w", raftlog.ErrStorage, err)
	m.fail(err)
	return err
}

// lookForRegion binds the data folder to the cluster before the state knows it,
// so that a state file can never stand beside a log of another cluster.
func (m *machine) lookForRegion(entries []store.Entry) error {
	known, err := store.FromView(m.store, func(v *store.View) (bool, error) {
		_, known := v.Region()
		return known, nil
	})
	m.regionKnown = known
	if known || err != nil {
		return err
	}
	for _, e := range entries {
		if e.Kind != store.Command {
			continue
		}
		var c storepb.Command
		if proto.Unmarshal(e.Data, &c) != nil {
			continue // the store will say so
		}
		if r := c.GetInitRegion(); r != nil {
			m.regionKnown = true
			return m.found(r.ClusterId, r.DataEpoch)
		}
	}
	return nil
}

// dropCiphers drops the material of keys that results leave unusable.
func (m *machine) dropCiphers(results []*storepb.Result) {
	for _, r := range results {
		if r == nil {
			continue
		}
		gone := slices.Concat(r.Destroyed, r.Expired)
		if r.Key != nil && r.Key.State != storepb.KeyState_ENABLED {
			gone = append(gone, r.KeyId)
		}
		for _, id := range gone {
			if len(id) == len(crypto.KeyID{}) {
				m.changed(crypto.KeyID(id))
			}
		}
	}
}

// Snapshot opens a read transaction; the copying is done in Persist.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.broken.Load() {
		return nil, errBroken
	}
	// After a start Raft hands over again what the state has long applied. A
	// snapshot taken meanwhile would be labelled with a lower index than its
	// content, and the start checks rely on labels.
	if applied, _ := m.store.Applied(); m.handed < applied {
		return nil, fmt.Errorf("state is at %d, the log was replayed up to %d only", applied, m.handed)
	}
	sn, err := m.store.Snapshot()
	if err != nil {
		return nil, err
	}
	m.lent = snapshot.LendSnapshot(m.ctx, sn, m.idle)
	return m.lent, nil
}

// Restore replaces the state by a snapshot, unless the state is ahead of it.
func (m *machine) Restore(r io.ReadCloser) error {
	defer r.Close()
	if m.broken.Load() {
		return errBroken
	}
	if m.lent != nil {
		m.lent.TakeBack()
	}
	defer m.backups.Suspend()()
	// Not watched: a copy of the state takes as long as it takes.
	if err := m.store.Restore(r); err != nil {
		if v, unusable := m.store.View(); unusable == nil {
			v.Close()
			if errors.Is(err, store.ErrFeatureLevel) {
				return m.broke(err) // it would be sent again and again
			}
			return fmt.Errorf("restoring a snapshot: %w", err) // the state is as it was
		}
		return m.broke(fmt.Errorf("restoring a snapshot: %w", err))
	}
	index, _ := m.store.Applied()
	m.handed = max(m.handed, index)
	v, err := m.store.View()
	if err != nil {
		return m.broke(err)
	}
	region, known := v.Region()
	v.Close()
	if known {
		m.regionKnown = true
		if err := m.found(region.ClusterID, region.DataEpoch); err != nil {
			return m.broke(err)
		}
	}
	m.changed()
	if err := datadir.LoadMembers(m.members, m.store); err != nil {
		return m.broke(err)
	}
	m.reseated()
	m.advance(index)
	return nil
}

// advance publishes an index that new views show.
func (m *machine) advance(index uint64) {
	m.applied.Advance(index)
	m.moved()
}
