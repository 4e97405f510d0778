package node

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/node/internal/quorum"
	"meridian/cluster/node/jobs"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// ReadTries is the maximum number of attempts of a read.
const ReadTries = maxReadAttempts

// MaxCommandSize is the size limit of a command, in bytes.
const MaxCommandSize = maxCommandSize

// JobBatch is how many keys the leader's jobs process in one batch.
const JobBatch = jobs.BatchSize

// NeedLevel returns the error, if any, that a command would get if it required the given feature level of the region.
func (n *Node) NeedLevel(ctx context.Context, level uint32) error {
	return n.requireLevel(ctx, level)
}

// StateHash returns the applied index, and the hash of the state at that index.
func (n *Node) StateHash() (index uint64, hash [32]byte) {
	for {
		index = n.Applied()
		if hash, ok := n.store.HashAt(index); ok {
			return index, hash
		}
	}
}

// Pending is the number of Raft operations in flight.
func (n *Node) Pending() int { return n.raft.InFlight.Count() }

// Configurations returns the log indexes of two Raft membership configurations, the latest and the last applied one, as
// the code for read leases sees them.
func (n *Node) Configurations() (latest, applied uint64) {
	members, _ := leaseEnv{n}.Configuration()
	return leaseEnv{n}.Latest().Index, members.Index
}

// ReadUnchecked is Read without the lease check, to measure the cost of that check.
func (n *Node) ReadUnchecked(ctx context.Context, f func(*store.View) error) error {
	return (&reader{node: n, byLease: unchecked{}}).read(ctx, ReadOptions{}, f)
}

// ReadOvertaken is like Read, but the freshness check rejects every attempt, as if the state that it read were stale.
func (n *Node) ReadOvertaken(ctx context.Context, f func(*store.View) error) error {
	return (&reader{node: n, byLease: alwaysStale{}}).read(ctx, ReadOptions{}, f)
}

type alwaysStale struct{ unchecked }

func (alwaysStale) isFresh(uint64) bool { return false }

type unchecked struct{}

func (unchecked) admit(context.Context, bool) error { return nil }
func (unchecked) isFresh(uint64) bool               { return true }

// SendAgain makes this node, the leader, send an empty AppendEntries to another node, as after a lost response. The
// request's previous log entry is the last one in the other node's newest snapshot. SendAgain reports whether that node
// accepted the request.
func (n *Node) SendAgain(to *Node) (follows bool, err error) {
	meta, _, err := to.raftLog.Snapshots.Newest()
	if err != nil {
		return false, err
	}
	var response raft.AppendEntriesResponse
	err = n.raft.Net.AppendEntries(raft.ServerID(to.cfg.NodeID), to.raft.Net.LocalAddr(), &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.cfg.NodeID), Addr: []byte(n.raft.Net.LocalAddr()),
		},
		Term: n.raft.CurrentTerm(), PrevLogEntry: meta.Index, PrevLogTerm: meta.Term,
	}, &response)
	return response.Success, err
}

// TakeSnapshot makes Raft take a snapshot now.
func (n *Node) TakeSnapshot() error { return n.raft.Snapshot().Error() }

// SnapshotWaits reports whether a Raft snapshot is waiting for Raft's main goroutine. During that wait, the snapshot
// keeps a read transaction open. It waits to get the membership configuration, through a channel that nothing else
// uses, so SnapshotWaits looks for a request in that channel.
func (n *Node) SnapshotWaits() bool {
	return reflect.ValueOf(n.raft.Raft).Elem().FieldByName("configurationsCh").Len() > 0
}

// LogBegins is the index of the first entry in the node's log.
func (n *Node) LogBegins() (uint64, error) { return n.raftLog.FirstIndex() }

// MadeWithLevel returns the feature level in the command that initialized the region.
func (n *Node) MadeWithLevel() (uint32, error) {
	for index := uint64(1); ; index++ {
		var entry raft.Log
		if err := n.raftLog.GetLog(index, &entry); err != nil {
			return 0, err
		}
		var c storepb.Command
		if entry.Type == raft.LogCommand && proto.Unmarshal(entry.Data, &c) == nil && c.GetInitRegion() != nil {
			return c.GetInitRegion().FeatureLevel, nil
		}
	}
}

// hangCalls blocks the storage calls whose names start with prefix, until the returned function is called.
func (n *Node) hangCalls(prefix string) (release func()) { return n.SlowCalls(prefix, 1000*time.Hour) }

// HangDisk blocks every storage call, as a stalled disk does, until the returned function is called.
func (n *Node) HangDisk() (release func()) { return n.hangCalls("") }

// HangAppend blocks appends to the Raft log, until the returned function is called.
func (n *Node) HangAppend() (release func()) { return n.hangCalls("raft log: append") }

// SlowDisk delays every storage transaction, until the returned function is called.
func (n *Node) SlowDisk(delay time.Duration) (release func()) {
	return n.SlowSyncs(delay / 2)
}

// SlowSyncs makes each disk sync take the given time, until the returned function is called. The periodic check of the
// disk ("probe") makes one sync, and a transaction makes two.
func (n *Node) SlowSyncs(took time.Duration) (release func()) {
	return n.disk.Delay(map[string]time.Duration{
		"probe":            took,
		"raft log: append": 2 * took,
		"raft log: set":    2 * took,
		"raft log: delete": 2 * took,
		"state":            2 * took,
	})
}

// SlowCalls delays the storage calls whose names start with prefix, until the returned function is called.
func (n *Node) SlowCalls(prefix string, delay time.Duration) (release func()) {
	return n.disk.Delay(map[string]time.Duration{prefix: delay})
}

// MayCampaign reports whether the node would start an election now.
func (n *Node) MayCampaign() bool { return n.raft.MayCampaign() }

// SetCannotLead makes the node avoid leadership, as it does after it has stepped down because of a fault.
func (n *Node) SetCannotLead(problem string) { n.raft.SetCannotLead(problem) }

// DisregardsLeader reports whether the node would vote for a candidate although it knows a leader.
func (n *Node) DisregardsLeader() bool { return n.raft.UnresponsiveLeader() != "" }

// HangApply keeps the node from applying entries to its state, until the returned function is called. The Raft log
// still accepts entries.
func (n *Node) HangApply() (release func()) { return n.hangCalls("state: apply") }

// TransferTo transfers leadership to the given node, in the same way as the code for membership changes does.
func (n *Node) TransferTo(ctx context.Context, to *Node) error {
	return n.raft.TransferTo(ctx, to.cfg.NodeID)
}

// ConfirmTerm asks a quorum to confirm that this node still leads the given term, as it does before a linearizable
// read.
func (n *Node) ConfirmTerm(ctx context.Context, term uint64) error {
	confirmer := quorum.ForTerm(ctx, term, quorum.Config{
		OtherVoters: n.raft.OtherVoters,
		Heartbeat:   n.cfg.Timing.Heartbeat,
		Now:         n.cfg.Now,
		Life:        &n.life,
		Members:     n.members,
		Peers:       n.peers,
	})
	return confirmer.Confirm(ctx, context.Background())
}

// IsReady reports whether material of a key is in memory, ready to use.
func (n *Node) IsReady(key crypto.KeyID) bool {
	return n.Has(key)
}

// LookAtDisk measures the free space now.
func (n *Node) LookAtDisk() { n.disk.CheckSpace() }

// Forward sends commands to the leader in one call and returns the outcomes.
func (n *Node) Forward(commands ...*storepb.Command) (outcomes []string, err error) {
	batch := make([][]byte, len(commands))
	for i, c := range commands {
		if batch[i], err = proto.Marshal(c); err != nil {
			return nil, err
		}
	}
	return n.sendAll(batch...), nil
}

// sendAll sends commands to the leader in one call and returns the outcomes.
func (n *Node) sendAll(commands ...[]byte) (outcomes []string) {
	var batch []*proposal
	for _, data := range commands {
		batch = append(batch, newProposal(data, time.Now().Add(n.cfg.Timing.Hold)))
	}
	for _, a := range n.writer.send(n.raft.CurrentLeader(), batch) {
		outcomes = append(outcomes, a.outcome.String())
	}
	return outcomes
}

// ForwardPadded forwards one command, padded to size bytes by repeating its id field.
func (n *Node) ForwardPadded(c *storepb.Command, size int) (outcome string, err error) {
	data, err := proto.Marshal(c)
	if err != nil {
		return "", err
	}
	field, err := proto.Marshal(&storepb.Command{Id: c.Id})
	if err != nil {
		return "", err
	}
	for size-len(data) >= 3*len(field) {
		data = append(data, field...)
	}
	// Fill the remaining bytes with one long Id field. The command's real Id comes after it, and replaces it, because
	// protobuf keeps the last value of a field.
	longer, err := proto.Marshal(&storepb.Command{Id: make([]byte, size-len(data)-len(field)-2)})
	if err != nil {
		return "", err
	}
	data = append(append(data, longer...), field...)
	if len(data) != size {
		return "", fmt.Errorf("padded to %d bytes, not %d", len(data), size)
	}
	return n.sendAll(data)[0], nil
}

// Waiting is the number of writes in flight at this leader.
func (n *Node) Waiting() int64 { return n.writer.pending.Load() }

// LastStamp is the timestamp of the newest write that was passed to Raft, in Unix milliseconds.
func (n *Node) LastStamp() int64 {
	return n.writer.clock.Last()
}

// Timeouts is Raft's current heartbeat timeout on this node.
func (n *Node) Timeouts() time.Duration { return n.raft.ReloadableConfig().HeartbeatTimeout }

// AddAndRemove adds a non-voter and removes it again. Call it on the leader.
func (n *Node) AddAndRemove(id, address string) error {
	if err := n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, 0).Error(); err != nil {
		return err
	}
	return n.raft.RemoveServer(raft.ServerID(id), 0, 0).Error()
}

// KnowsAsRemoved reports whether this node has applied the removal of the node with the given id.
func (n *Node) KnowsAsRemoved(id string) bool { return n.members.IsRemoved(id) }

// StateSize returns the size of the node's state in bytes.
func (n *Node) StateSize() (int64, error) { return n.store.Size() }
