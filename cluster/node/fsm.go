package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/raftlog"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// fsm is Raft's state machine, a thin adapter around the store. Raft calls it from one goroutine.
type fsm struct {
	store    *store.Store
	data     *datadir.Dir // knows whether the state is damaged
	watchdog *disk.Watchdog
	fail     func(error) // stops the node after a fatal error

	// restoreState replaces the store's file with a snapshot.
	restoreState func(io.Reader) error
	// bindCluster ties the data directory to a region's identity. It is called before InitRegion is applied and after a
	// snapshot is restored.
	bindCluster func(clusterID, dataEpoch []byte) error
	// invalidateKeys evicts the material of keys from the caches. Without arguments it evicts all keys, which is needed
	// when the region is new or the state was replaced.
	invalidateKeys func(keys ...crypto.KeyID)
	// refreshKeyring opens the keyring of the state, which may have been replaced.
	refreshKeyring func()
	// onCommit is called with the last entry of a batch before the batch is applied. It must not block.
	onCommit func(index, term uint64)
	// onApplied is called when new views of the store show a higher index.
	onApplied func()
	// onMembershipChange is called when the desired membership may have changed.
	onMembershipChange func()
	members            *admission.PeerList
	backups            *Backups

	ctx  context.Context // done when the node closes
	idle func() bool     // true while no requests are served, so that snapshots need no throttling

	applied raftnode.IndexWatch // advanced only once new views show the index

	regionKnown   bool                 // the data directory is bound to a region
	lastDelivered uint64               // index of the last entry that Raft has delivered
	lastSnapshot  *snapshot.Cancelable // the newest snapshot given to Raft
	failed        atomic.Bool          // set by a storage error; nothing is applied afterwards
}

var _ raft.BatchingFSM = (*fsm)(nil)

// errFSMFailed is the response to every call after a storage error.
var errFSMFailed = fmt.Errorf("%w: the state cannot be trusted until the node is restarted", raftlog.ErrStorage)

// errApply marks an error that the store returned while applying entries.
var errApply = errors.New("applying entries")

// Apply is required by raft.FSM; Raft uses ApplyBatch.
func (m *fsm) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// applyResult is the response to a command, with the term of its log entry.
type applyResult struct {
	result *storepb.Result
	term   uint64
}

// ApplyBatch applies committed entries. Each response is an applyResult for a command, nil for a configuration, or an
// error if storage failed.
//
// It uses one transaction, except that a SetKeyring command ends one. The node thus opens a new keyring before any
// reader can see a secret that this keyring has wrapped.
func (m *fsm) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, 0, len(logs))
	for len(logs) > 0 {
		size := len(logs)
		if i := slices.IndexFunc(logs, setsKeyring); i >= 0 {
			size = i + 1
		}
		results, err := m.apply(logs[:size])
		for i, entry := range logs[:size] {
			switch {
			case err != nil:
				responses = append(responses, err)
			case results[i] != nil:
				responses = append(responses, applyResult{results[i], entry.Term})
			default:
				responses = append(responses, nil)
			}
		}
		logs = logs[size:]
	}
	return responses
}

var commandFields = new(storepb.Command).ProtoReflect().Descriptor().Fields()

// hasBody reports whether a log entry is a command with one of the named bodies. It checks field numbers and does not
// decode the command.
func hasBody(entry *raft.Log, names ...protoreflect.Name) bool {
	for rest := entry.Data; entry.Type == raft.LogCommand; {
		number, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			break
		}
		if field := commandFields.ByNumber(number); field != nil && slices.Contains(names, field.Name()) {
			return true
		}
		rest = rest[size:]
	}
	return false
}

func setsKeyring(entry *raft.Log) bool { return hasBody(entry, "set_keyring") }

// changesInventory reports whether an entry changes a backup.Inventory, apart from users and their policies.
func changesInventory(entry *raft.Log) bool {
	return hasBody(entry, "trust_region", "untrust_region", "link_region", "change_pair", "set_roster")
}

// apply writes a batch to the store, and then updates the key caches, the peer list, the applied index and the backup
// scheduler. Any error is fatal for the node.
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
	if setsKeyring(last) {
		m.refreshKeyring()
		m.backups.scheduler.NotifyKeyringChanged()
	}
	index, _ := m.store.Applied()
	if err := m.updateMembers(entries, !regionWasKnown); err != nil {
		return nil, m.failStorage(err)
	}
	m.advance(index)
	m.backups.abortIfDiskFills()
	first := logs[0].Index
	// The list of destroyed keys in the backup directory must follow these changes.
	listIsOutdated := m.store.KeyRevocationsChangedSince(first) ||
		slices.ContainsFunc(logs, changesInventory) ||
		m.store.AccessChangedSince(first) ||
		m.members.Index() >= first
	if listIsOutdated {
		m.backups.scheduler.NotifyRevocation()
	}
	if !regionWasKnown && m.regionKnown {
		m.invalidateKeys()
	}
	return results, nil
}

// updateMembers passes the membership changes of a batch to the peer list. The desired membership goes first, because
// it has the address of a new member.
func (m *fsm) updateMembers(entries []store.Entry, regionWasUnknown bool) error {
	if index := m.store.MembershipChangeIndex(); regionWasUnknown || index >= entries[0].Index {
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

// failStorage stops the FSM and the node after a storage error, and returns the error wrapped in ErrStorage.
func (m *fsm) failStorage(err error) error {
	m.failed.Store(true)
	err = fmt.Errorf("%w: %w", raftlog.ErrStorage, err)
	m.fail(err)
	return err
}

// bindOnInitRegion binds the data directory to the cluster if entries contain the InitRegion command. It runs before
// the command is applied, so that a state file can never be paired with the log of another cluster.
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
			continue // the store reports the malformed command
		}
		if r := c.GetInitRegion(); r != nil {
			m.regionKnown = true
			return m.bindCluster(r.ClusterId, r.DataEpoch)
		}
	}
	return nil
}

// dropCiphers evicts the cached material of every key that the results have made unusable.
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

// Snapshot opens a read transaction on the state. The data is copied later, in Persist. Snapshot fails until Raft has
// replayed the log up to the state's index, and while the state is known to be damaged.
func (m *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if m.failed.Load() {
		return nil, errFSMFailed
	}
	if err := m.data.Damage(); err != nil {
		return nil, err
	}
	// After a start, Raft replays entries that the state has already applied. A snapshot taken during the replay would
	// carry a lower index than its content, and the start-up checks rely on that index.
	if applied, _ := m.store.Applied(); m.lastDelivered < applied {
		return nil, fmt.Errorf("state is at index %d, but the log was replayed only up to %d", applied, m.lastDelivered)
	}
	sn, err := m.store.Snapshot()
	if err != nil {
		return nil, err
	}
	m.lastSnapshot = snapshot.NewCancelable(m.ctx, sn, m.idle, m.data.ReportDamage)
	return m.lastSnapshot, nil
}

// Restore replaces the state with a snapshot, unless the state has already reached the snapshot's index. It first
// cancels the snapshots and backups in progress, because the store waits for all readers of the old state. An error
// that leaves the old state usable is only returned. Any other error, and store.ErrFeatureLevel, stops the node.
func (m *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	if m.failed.Load() {
		return errFSMFailed
	}
	if m.lastSnapshot != nil {
		m.lastSnapshot.Cancel()
	}
	defer m.backups.suspend()()
	// The disk watchdog is not used here, because copying a large state has no time limit.
	if err := m.restoreState(r); err != nil {
		if v, errView := m.store.View(); errView == nil {
			v.Close()
			if errors.Is(err, store.ErrFeatureLevel) {
				return m.failStorage(err) // otherwise the leader would resend the snapshot forever
			}
			return fmt.Errorf("restoring a snapshot: %w", err) // the state is unchanged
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
	m.refreshKeyring()
	m.invalidateKeys()
	if err := datadir.LoadMembers(m.members, m.store); err != nil {
		return m.failStorage(err)
	}
	m.onMembershipChange()
	m.advance(index)
	return nil
}

// advance publishes a new applied index. New views of the store must already show it.
func (m *fsm) advance(index uint64) {
	m.applied.Advance(index)
	m.onApplied()
}
