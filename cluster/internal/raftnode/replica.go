package raftnode

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/lifecycle"
	"meridian/store"
)

type Replica struct {
	*raft.Raft
	Net      *raft.NetworkTransport
	InFlight InFlight

	cfg     Config
	leaders *leaderWatch
}

type Config struct {
	NodeID string
	Hold   time.Duration // timeout for enqueuing a barrier
	Life   *lifecycle.State
	Logger *slog.Logger
}

func New(cfg Config) *Replica { return &Replica{cfg: cfg} }

// WatchLeader starts tracking the leader and calls onChange after each change. It must be called once, after Raft is set.
func (r *Replica) WatchLeader(onChange func()) {
	r.leaders = newLeaderWatch(r.cfg.Life.Ctx, r.LeaderWithID, onChange)
}

// CurrentLeader returns the leader as far as this node knows.
func (r *Replica) CurrentLeader() *Leader { return r.leaders.current() }

// TakeSnapshot has Raft take a snapshot, and waits for it until ctx is done.
func (r *Replica) TakeSnapshot(ctx context.Context) error {
	return r.InFlight.Do(ctx, func() raft.Future { return r.Snapshot() })
}

// Servers returns the latest configuration, which Raft has at hand. It is shared:
// never modify it.
func (r *Replica) Servers() []raft.Server { return r.GetConfiguration().Configuration().Servers }

// OtherVoters are those of the latest configuration, committed or not: only it has a quorum in common with every one that can elect
// another leader. It changes within a term, so nobody keeps them.
func (r *Replica) OtherVoters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(r.Servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == r.cfg.NodeID })
}

// IsMember reports whether the latest configuration has a node.
func (r *Replica) IsMember(id string) bool {
	return slices.ContainsFunc(r.Servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// handOver is the leader's part.
func (r *Replica) TransferTo(ctx context.Context, to string) error {
	for _, v := range r.OtherVoters() {
		if string(v.ID) == to {
			return r.InFlight.Do(ctx, func() raft.Future { return r.LeadershipTransferToServer(v.ID, v.Address) })
		}
	}
	return raft.ErrNotVoter
}

// LastApplied is the last entry that the state has, or that Raft has passed on to it.
func (r *Replica) LastApplied(state *store.Store, logs raft.LogStore) protocol.LogPosition {
	index, term := state.Applied()
	var entry raft.Log
	if passed := r.AppliedIndex(); passed > index && logs.GetLog(passed, &entry) == nil { // else a snapshot has it
		index = entry.Index
		term = entry.Term
	}
	return protocol.LogPosition{Term: term, Index: index}
}

// Voters returns those of Raft's latest configuration, and its commit index; nothing while it starts.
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

// WatchPeers keeps the known leader current while nobody asks. It says once that a
// peer no longer answers this leader, and once that it answers again: Raft itself
// would say so with each failed heartbeat.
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

func (r *Replica) handleObservation(data any, unreachable map[raft.ServerID]bool, down *prometheus.GaugeVec) {
	switch seen := data.(type) {
	case raft.LeaderObservation:
		r.CurrentLeader()
		for id := range unreachable {
			down.DeleteLabelValues(string(id))
		}
		clear(unreachable) // whoever leads finds out anew
	case raft.PeerObservation: // added or removed
		delete(unreachable, seen.Peer.ID)
		down.DeleteLabelValues(string(seen.Peer.ID))
	case raft.FailedHeartbeatObservation:
		if !unreachable[seen.PeerID] && !r.cfg.Life.Stopping.Load() && r.State() == raft.Leader && r.IsMember(string(seen.PeerID)) {
			down.WithLabelValues(string(seen.PeerID)).Set(1)
			unreachable[seen.PeerID] = true
			r.cfg.Logger.Warn("a peer does not answer", "peer", string(seen.PeerID))
		}
	case raft.ResumedHeartbeatObservation:
		if unreachable[seen.PeerID] {
			delete(unreachable, seen.PeerID)
			down.DeleteLabelValues(string(seen.PeerID))
			r.cfg.Logger.Info("a peer answers again", "peer", string(seen.PeerID))
		}
	}
}

// transferTimeout bounds the hand-over of leadership at a clean stop.
const transferTimeout = 2 * time.Second

// TransferOnShutdown gives leadership to another voter, so that an orderly stop costs no
// election timeout.
func (r *Replica) TransferOnShutdown(ctx context.Context) {
	if r.State() != raft.Leader || len(r.OtherVoters()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := r.InFlight.Do(ctx, r.LeadershipTransfer); err != nil {
		r.cfg.Logger.Warn("leadership was not handed over", "error", err)
	}
}

// Leads reports whether the node leads term t now. Raft stores a higher term
// before it answers anything in it, so the term is read on both sides.
func (r *Replica) Leads(t uint64) bool {
	return r.CurrentTerm() == t && r.State() == raft.Leader && r.CurrentTerm() == t
}

// Barrier returns once this leader has committed a new entry, and applied all before it.
func (r *Replica) CommitBarrier(ctx context.Context) error {
	return r.InFlight.Do(ctx, func() raft.Future { return r.Barrier(r.cfg.Hold) })
}

// StepDown gives leadership to another voter, and reports whether it did.
func (r *Replica) StepDown(ctx context.Context, to raft.Server, why string, more ...any) bool {
	r.cfg.Logger.Warn("leadership is handed over", append([]any{"why", why, "to", string(to.ID)}, more...)...)
	err := r.InFlight.Do(ctx, func() raft.Future { return r.LeadershipTransferToServer(to.ID, to.Address) })
	if err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn("leadership was not handed over", "error", err)
		return false
	}
	return r.cfg.Life.Ctx.Err() == nil // the term has ended, by this or because the node stops
}
