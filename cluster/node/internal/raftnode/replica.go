// Package raftnode extends hashicorp/raft with the operations that the parts of a node share.
//
// [Replica] wraps the Raft instance: it tracks the leader and its proposals, reads the latest configuration, transfers
// leadership, delays campaigns, and adapts elections to slow disks.
// Every operation that yields a Raft future goes through [InFlight], so that shutdown leaves no caller waiting forever.
// [Announcer] speeds up commit notifications, and [CheckQuorum] deposes a leader that its followers cannot reach.
package raftnode

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/raftnet"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Replica is a node's Raft instance. It exists before Raft starts, so that other parts can hold it; the node sets Raft
// and Net when it starts Raft.
type Replica struct {
	*raft.Raft
	Net      *raftnet.Transport
	InFlight InFlight

	cfg         Config
	leaders     *leaderWatch
	proposals   proposals
	replication replication
	candidacy   candidacy
	timeouts    timeouts
	lastLedTerm atomic.Uint64
}

// Config holds the settings and dependencies of a Replica.
type Config struct {
	NodeID      string
	Hold        time.Duration        // timeout for enqueuing a barrier
	Heartbeat   time.Duration        // the configured heartbeat and election timeout
	LeaderLease time.Duration        // how long a leader carries on without a response from a quorum
	DiskProblem func() error         // why the node cannot store a vote now
	SyncTime    func() time.Duration // how long a sync takes on the node's disk
	Life        *lifecycle.State
	Logger      *slog.Logger
}

// New returns a Replica whose Raft has not started.
func New(cfg Config) *Replica { return &Replica{cfg: cfg} }

// WatchLeader starts tracking the leader. It must be called once, after Raft is set. The first call of CurrentLeader
// that sees a change calls onChange with a lock held, so onChange must not call CurrentLeader.
func (r *Replica) WatchLeader(onChange func()) {
	r.leaders = newLeaderWatch(r.cfg.Life.Ctx, r.LeaderWithID, onChange)
}

// CurrentLeader returns the leader as far as this node knows. The result is never nil; its ID is empty if no leader is
// known. WatchLeader must have been called.
func (r *Replica) CurrentLeader() *Leader { return r.leaders.current() }

// TakeSnapshot has Raft take a snapshot, and waits for it until ctx is done.
func (r *Replica) TakeSnapshot(ctx context.Context) error {
	return r.InFlight.Do(ctx, func() raft.Future { return r.Snapshot() })
}

// Servers returns the servers of Raft's latest configuration. The slice is shared and must not be modified.
func (r *Replica) Servers() []raft.Server { return r.GetConfiguration().Configuration().Servers }

// OtherVoters returns the voters of the latest configuration, committed or not, without this node. Only that
// configuration's quorums overlap with every quorum that can elect another leader. It can change within a term, so
// callers must not cache the result.
func (r *Replica) OtherVoters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(r.Servers()), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || string(s.ID) == r.cfg.NodeID
	})
}

// IsMember reports whether a node is in Raft's latest configuration.
func (r *Replica) IsMember(id string) bool {
	return slices.ContainsFunc(r.Servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// LastApplied returns the last entry that the state has applied or that Raft has dispatched to the FSM.
func (r *Replica) LastApplied(state *store.Store, logs raft.LogStore) protocol.LogPosition {
	index, term := state.Applied()
	var entry raft.Log
	// If the log no longer has the entry, a snapshot covers it.
	if passed := r.AppliedIndex(); passed > index && logs.GetLog(passed, &entry) == nil {
		index = entry.Index
		term = entry.Term
	}
	return protocol.LogPosition{Term: term, Index: index}
}

// Voters returns the voters of r's latest configuration and its commit index. It returns nothing if r is nil, as it is
// while Raft starts.
func Voters(r *raft.Raft) (ids []raft.ServerID, committed uint64) {
	if r == nil {
		return nil, 0
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids, r.CommitIndex()
}

// WatchPeers starts a goroutine that follows Raft's observations and keeps CurrentLeader up to date. On the leader it
// logs once when a peer stops responding and once when it responds again, whereas Raft logs every failed heartbeat. The
// gauge down has a 1 for each such peer.
func (r *Replica) WatchPeers(down *prometheus.GaugeVec) {
	observed := make(chan raft.Observation, 64)
	r.RegisterObserver(raft.NewObserver(observed, false, nil))
	r.cfg.Life.Go(func() {
		unreachable := make(map[raft.ServerID]bool)
		for {
			select {
			case <-r.cfg.Life.Ctx.Done():
				return
			case o := <-observed:
				r.handleObservation(o.Data, unreachable, down)
			}
		}
	})
}

// handleObservation updates the set of unreachable peers and the gauge down from one Raft observation, and logs when a
// peer stops or resumes responding. A change of leader refreshes the known leader and clears the set.
func (r *Replica) handleObservation(data any, unreachable map[raft.ServerID]bool, down *prometheus.GaugeVec) {
	switch seen := data.(type) {
	case raft.LeaderObservation:
		r.CurrentLeader()
		for id := range unreachable {
			down.DeleteLabelValues(string(id))
		}
		clear(unreachable) // the new leader finds out for itself
	case raft.PeerObservation: // added or removed
		delete(unreachable, seen.Peer.ID)
		down.DeleteLabelValues(string(seen.Peer.ID))
	case raft.FailedHeartbeatObservation:
		if !unreachable[seen.PeerID] && !r.cfg.Life.Stopping.Load() && r.State() == raft.Leader &&
			r.IsMember(string(seen.PeerID)) {
			down.WithLabelValues(string(seen.PeerID)).Set(1)
			unreachable[seen.PeerID] = true
			r.cfg.Logger.Warn("a peer is not responding", "peer", string(seen.PeerID))
		}
	case raft.ResumedHeartbeatObservation:
		if unreachable[seen.PeerID] {
			delete(unreachable, seen.PeerID)
			down.DeleteLabelValues(string(seen.PeerID))
			r.cfg.Logger.Info("a peer is responding again", "peer", string(seen.PeerID))
		}
	}
}

// Leads reports whether this node is the leader of term t now. The term is read before and after the state, which is
// enough because Raft stores a higher term before it acts in it.
func (r *Replica) Leads(t uint64) bool {
	return r.CurrentTerm() == t && r.State() == raft.Leader && r.CurrentTerm() == t
}

// header returns the header of a Raft request from this node.
func (r *Replica) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(r.cfg.NodeID),
		Addr:            r.Net.EncodePeer(raft.ServerID(r.cfg.NodeID), r.Net.LocalAddr()),
	}
}
