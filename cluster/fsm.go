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

// fsm is Raft's state machine: a thin shell over the store. Raft calls it
// from one goroutine.
type fsm struct {
	store    *store.Store
	watchdog *disk.Watchdog
	fail     func(error)

	// bindCluster is called with a region's identity before the command that makes
	// the region is applied, and when a snapshot was restored.
	bindCluster func(clusterID, dataEpoch []byte) error
	// invalidateKeys is called with the keys whose material must leave the caches, and
	// without any, which means all, when the region is new or was replaced.
	invalidateKeys func(keys ...crypto.KeyID)
	// onCommit is called with the last of the entries that are about to be
	// applied; it does not block.
	onCommit func(index, term uint64)
	// onApplied is called when new views show a higher index.
	onApplied func()
	// onMembershipChange is called when the roster may have changed.
	onMembershipChange func()
	members            *members.Book
	backups            *nodebackup.Service

	ctx  context.Context // ends with the node
	idle func() bool     // nobody is served, so that snapshots need not rest

	applied raftnode.IndexWatch // published once new views show the index

	regionKnown   bool
	lastDelivered uint64               // index of the last entry that Raft handed over
	lastSnapshot  *snapshot.Cancelable // the newest that Raft was given
	failed        atomic.Bool
}

var _ raft.BatchingFSM = (*fsm)(nil)

// errFSMFailed answers everything that comes after a fault of storage.
var errFSMFailed = fmt.Errorf("%w: the state cannot be trusted until the node was restarted", raftlog.ErrStorage)

// errApply marks a fault of the state that applying brought out.
var errApply = errors.New("applying entries")

// Apply is required by raft.FSM; Raft uses ApplyBatch.
func (m *fsm) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// applyResult is the response to a command, with the term of its log entry.
type applyResult struct {
	result *storepb.Result
	term   uint64
}

// ApplyBatch applies committed entries in one transaction. Each response is an
// applyResult, nil for a configuration, or an error when storage failed.
func (m *fsm) ApplyBatch(logs []*raft.Log) []any {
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

func (m *fsm) apply(logs []*raft.Log) ([]*storepb.Result, error) {
	if m.failed.Load() {
		return nil, errFSMFailed
	}
	last := logs[len(logs)-1]
	m.onCommit(last.Index, last.Term)
	entries := make([]store.Entry, len(logs))
	for i, entry := range logs {
		entries[i] = store.Entry{Index: entry.Index, Term: entry.Term, Data: entry.Data}
		if entry.Type == raft.LogConfiguration {
			entries[i].Kind = store.Configuration
		}
	}
	regionWasKnown := m.regionKnown
	if !regionWasKnown {
		if err := m.bindOnInitRegion(entries); err != nil {
			return nil, m.failStorage(err)
		}
	}
	call := m.watchdog.Enter("state: apply")
	results, err := m.store.Apply(entries)
	m.watchdog.Leave(call)
	if err == nil && len(results) != len(entries) {
		err = fmt.Errorf("%d results for %d entries", len(results), len(entries))
	}
	if err != nil {
		return nil, m.failStorage(fmt.Errorf("%w %d to %d: %w", errApply, logs[0].Index, last.Index, err))
	}
	m.lastDelivered = last.Index
	m.dropCiphers(results)
	index, _ := m.store.Applied()
	if err := m.updateMembers(entries, !regionWasKnown); err != nil {
		return nil, m.failStorage(err)
	}
	m.advance(index)
	first := logs[0].Index
	if slices.ContainsFunc(results, store.ChangesWithdrawals) || slices.ContainsFunc(logs, nodebackup.ChangesInventory) ||
		m.store.ChangedAccess(first) || m.members.Index() >= first {
		m.backups.Scheduler.Withdrawn()
	}
	if !regionWasKnown && m.regionKnown {
		m.invalidateKeys()
	}
	return results, nil
}

// updateMembers passes on what entries have changed about the members; the roster first, which says where a new one is.
func (m *fsm) updateMembers(entries []store.Entry, regionWasUnknown bool) error {
	if index := m.store.RosterChanged(); regionWasUnknown || index >= entries[0].Index {
		if err := datadir.LoadDesiredMembers(m.members, m.store); err != nil {
			return err
		}
		m.onMembershipChange()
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

// failStorage ends the process; nothing is applied any more.
func (m *fsm) failStorage(err error) error {
	m.failed.Store(true)
	err = fmt.Errorf("%w: %w", raftlog.ErrStorage, err)
	m.fail(err)
	return err
}

// bindOnInitRegion binds the data folder to the cluster before the state knows it,
// so that a state file can never stand beside a log of another cluster.
func (m *fsm) bindOnInitRegion(entries []store.Entry) error {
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
			return m.bindCluster(r.ClusterId, r.DataEpoch)
		}
	}
	return nil
}

// dropCiphers drops the material of keys that results leave unusable.
func (m *fsm) dropCiphers(results []*storepb.Result) {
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
				m.invalidateKeys(crypto.KeyID(id))
			}
		}
	}
}

// Snapshot opens a read transaction; the copying is done in Persist.
func (m *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if m.failed.Load() {
		return nil, errFSMFailed
	}
	// After a start Raft hands over again what the state has long applied. A
	// snapshot taken meanwhile would be labelled with a lower index than its
	// content, and the start checks rely on labels.
	if applied, _ := m.store.Applied(); m.lastDelivered < applied {
		return nil, fmt.Errorf("state is at %d, the log was replayed up to %d only", applied, m.lastDelivered)
	}
	sn, err := m.store.Snapshot()
	if err != nil {
		return nil, err
	}
	m.lastSnapshot = snapshot.NewCancelable(m.ctx, sn, m.idle)
	return m.lastSnapshot, nil
}

// Restore replaces the state by a snapshot, unless the state is ahead of it.
func (m *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	if m.failed.Load() {
		return errFSMFailed
	}
	if m.lastSnapshot != nil {
		m.lastSnapshot.Cancel()
	}
	defer m.backups.Suspend()()
	// Not watched: a copy of the state takes as long as it takes.
	if err := m.store.Restore(r); err != nil {
		if v, errView := m.store.View(); errView == nil {
			v.Close()
			if errors.Is(err, store.ErrFeatureLevel) {
				return m.failStorage(err) // it would be sent again and again
			}
			return fmt.Errorf("restoring a snapshot: %w", err) // the state is as it was
		}
		return m.failStorage(fmt.Errorf("restoring a snapshot: %w", err))
	}
	index, _ := m.store.Applied()
	m.lastDelivered = max(m.lastDelivered, index)
	v, err := m.store.View()
	if err != nil {
		return m.failStorage(err)
	}
	region, known := v.Region()
	v.Close()
	if known {
		m.regionKnown = true
		if err := m.bindCluster(region.ClusterID, region.DataEpoch); err != nil {
			return m.failStorage(err)
		}
	}
	m.invalidateKeys()
	if err := datadir.LoadMembers(m.members, m.store); err != nil {
		return m.failStorage(err)
	}
	m.onMembershipChange()
	m.advance(index)
	return nil
}

// advance publishes an index that new views show.
func (m *fsm) advance(index uint64) {
	m.applied.Advance(index)
	m.onApplied()
}
