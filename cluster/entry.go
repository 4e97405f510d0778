package cluster

import (
	"context"
	"slices"
	"time"

	"meridian/cluster/clusterpb"
	"meridian/cluster/lease"
	"meridian/cluster/members"
	"meridian/cluster/transport"
)

// newGate makes the gate through which a node enters its region, and lets the others in.
func newGate(n *Node) *members.Gate {
	return members.NewGate(members.Config{
		Self: n.cfg.NodeID, Address: n.cfg.address(), Via: n.cfg.Transport.Via, Restored: n.cfg.Restored, Heartbeat: n.cfg.Timing.Heartbeat,
		Book: n.members, Log: n.raftLog, Logger: n.log, Connect: n.transport.Connect,
		Leader: func() members.Member {
			if !n.running.Load() {
				return members.Member{}
			}
			_, id := n.raft.LeaderWithID()
			return members.Member{ID: string(id), Address: n.members.AddressOf(string(id))}
		},
		Barrier: n.barrier,
		Go:      func(f func(context.Context)) { n.spawn(func() { f(n.ctx) }) },
	})
}

// Enter answers the greeting of a node that starts, or hears no leader.
func (s *internode) Enter(ctx context.Context, r *clusterpb.EnterRequest) (*clusterpb.EnterResponse, error) {
	if !s.node.identity.isFormed() { // a folder that was wiped would testify that nothing has happened
		return nil, errForming
	}
	return s.node.gate.Load().Answer(ctx, transport.Sender(ctx), r)
}

// Identify says which process of this node answers here.
func (s *internode) Identify(context.Context, *clusterpb.IdentifyRequest) (*clusterpb.Run, error) {
	if !s.node.identity.isFormed() { // nor does it make a copy of the node that has the data
		return nil, errForming
	}
	return s.node.gate.Load().Identify(), nil
}

// never is a timeout of Raft's that does not come.
const never = 100_000 * time.Hour

// outgrown returns the index of the region's configuration if the node's disk lacks that, and is from when it was the only voter.
// It would elect itself without asking anybody, so that no rule about votes could stop it.
func (n *Node) outgrown() uint64 {
	own, _ := n.members.Applied()
	alone := slices.Equal(own.Voters, []lease.NodeID{lease.NodeID(n.cfg.NodeID)})
	others := slices.ContainsFunc(n.members.Others(n.cfg.NodeID), func(m members.Member) bool { return m.Voter })
	if index := n.members.Index(); alone && others && index > n.raftLog.NewestConfiguration() {
		return index
	}
	return 0
}

// campaignFrom gives Raft its usual timeouts once the state has reached an index.
func (n *Node) campaignFrom(index uint64) {
	if n.machine.applied.wait(n.ctx, index) == nil {
		n.unheard.reload(n.cfg.Timing.Heartbeat)
	}
}
