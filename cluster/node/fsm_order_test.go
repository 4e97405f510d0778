package node

import (
	"fmt"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/testcmd"
	"meridian/store/storetest/tier"
)

// tracedFSM is an FSM that notes each call to its node, with the index that the store and the readers have then.
type tracedFSM struct {
	*fsm
	t     *testing.T
	calls []string
}

func newTracedFSM(t *testing.T) *tracedFSM {
	m := &tracedFSM{fsm: newTestFSM(t, nil, func(err error) { t.Error(err) }), t: t}
	m.onCommit = func(index, _ uint64) { m.note(fmt.Sprint("commit ", index)) }
	m.bindCluster = func(id, epoch []byte) error {
		m.note(fmt.Sprintf("bind to %s, %s", id, epoch))
		return nil
	}
	m.invalidateKeys = func(keys ...crypto.KeyID) { m.note(fmt.Sprint("evict ", keys)) }
	m.refreshKeyring = func() { m.note("open keyring") }
	m.onMembershipChange = func() { m.note("membership") }
	m.onApplied = func() { m.note(fmt.Sprint("publish with members ", m.members.All())) }
	return m
}

func (m *tracedFSM) note(call string) {
	stored, _ := m.store.Applied()
	m.calls = append(m.calls, fmt.Sprintf("stored %d, visible %d: %s", stored, m.applied.Load(), call))
}

func (m *tracedFSM) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// wantCalls checks the calls since it was last called.
func (m *tracedFSM) wantCalls(want ...string) {
	m.t.Helper()
	if diff := cmp.Diff(want, m.calls); diff != "" {
		m.t.Errorf("the calls of the FSM (-want +got):\n%s", diff)
	}
	m.calls = nil
}

// applyCommands applies commands as one batch.
func (m *tracedFSM) applyCommands(commands ...*storepb.Command) {
	var batch []*raft.Log
	for i, c := range commands {
		c.Id = NewCommandID()
		c.Version = store.CommandVersion
		c.StampUnixMs = 1_800_000_000_000
		data, err := proto.Marshal(c)
		m.check(err)
		batch = append(batch, &raft.Log{Index: m.applied.Load() + 1 + uint64(i), Term: 1, Data: data})
	}
	m.ApplyBatch(batch)
}

// formRegion applies a configuration with the node "a" as entry 1, and creates the region as entry 2.
func (m *tracedFSM) formRegion() {
	members := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a:1"}}})
	m.Apply(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: members})
	m.applyCommands(testcmd.InitRegion(store.FeatureLevel))
}

// A write is acknowledged once its index is visible. By then the node must have evicted a disabled key, opened a new
// keyring and updated its peer list. The data directory must be bound to the region before the state has that region.
func TestFSMFinishesAllEffectsOfAnEntryBeforeItIsVisible(t *testing.T) {
	tier.Slow(t)
	m := newTracedFSM(t)
	m.formRegion()
	m.wantCalls(
		"stored 0, visible 0: commit 1",
		"stored 1, visible 0: membership",
		"stored 1, visible 1: publish with members [{a a:1 true}]",
		"stored 1, visible 1: commit 2",
		"stored 1, visible 1: bind to cluster id 00001, data epoch 00001",
		"stored 2, visible 1: membership",
		"stored 2, visible 2: publish with members [{a a:1 true}]",
		"stored 2, visible 2: evict []",
	)

	key, version := crypto.KeyID{1}, crypto.VersionID{1}
	m.applyCommands(
		&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId:     key[:],
			VersionId: version[:],
			Algorithm: uint32(crypto.AlgorithmXAES256GCM),
			Wrapped:   []byte("wrapped"),
			Creator:   "1",
		}}},
		&storepb.Command{Body: &storepb.Command_DisableKey{DisableKey: &storepb.DisableKey{KeyId: key[:]}}},
	)
	m.wantCalls(
		"stored 2, visible 2: commit 4",
		"stored 4, visible 2: evict ["+key.String()+"]",
		"stored 4, visible 4: publish with members [{a a:1 true}]",
	)

	// The entry after a new keyring may have a secret that only this keyring opens, so it needs its own transaction.
	m.applyCommands(
		&storepb.Command{Body: &storepb.Command_SetKeyring{SetKeyring: new(storepb.SetKeyring)}},
		&storepb.Command{Body: &storepb.Command_SetRoster{SetRoster: &storepb.SetRoster{Roster: &storepb.Roster{
			Revision: 1,
			Seats:    []*storepb.Seat{{Id: "a", Address: "a:2"}},
		}}}},
	)
	m.wantCalls(
		"stored 4, visible 4: commit 5",
		"stored 5, visible 4: open keyring",
		"stored 5, visible 5: publish with members [{a a:1 true}]",
		"stored 5, visible 5: commit 6",
		"stored 6, visible 5: membership",
		"stored 6, visible 6: publish with members [{a a:2 true}]",
	)
}

// A snapshot may hide any change, so the node must drop or reload all that it derives from the state before readers
// see the new index. It must then be able to take a snapshot of its own.
func TestFSMReloadsEverythingBeforeARestoredStateIsVisible(t *testing.T) {
	tier.Slow(t)
	leader := newTracedFSM(t)
	leader.formRegion()
	sent, err := leader.Snapshot()
	leader.check(err)
	defer sent.Release()
	var content memorySink
	leader.check(sent.Persist(&content))

	m := newTracedFSM(t)
	m.check(m.Restore(io.NopCloser(&content)))
	m.wantCalls(
		"stored 2, visible 0: bind to cluster id 00001, data epoch 00001",
		"stored 2, visible 0: open keyring",
		"stored 2, visible 0: evict []",
		"stored 2, visible 0: membership",
		"stored 2, visible 2: publish with members [{a a:1 true}]",
	)
	if m.backups.streams.suspended {
		t.Error("backups are still suspended after the restore")
	}
	own, err := m.Snapshot()
	m.check(err)
	own.Release()
}
