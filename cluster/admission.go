package cluster

import (
	"context"
	"fmt"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/lease"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/cluster/wait"
)

// newGate makes the gate through which a node enters its region, and lets the others in.
func newGate(n *Node) *members.Gate {
	return members.NewGate(members.Config{
		Self: n.cfg.NodeID, Address: n.cfg.address(), Via: n.cfg.Transport.Via, Restored: n.cfg.Restored, Heartbeat: n.cfg.Timing.Heartbeat,
		Book: n.members, Log: n.raftLog, Logger: n.log, Connect: n.transport.Connect,
		Leader: func() protocol.Peer {
			if !n.life.Running.Load() {
				return protocol.Peer{}
			}
			_, id := n.raft.LeaderWithID()
			return protocol.Peer{ID: string(id), Address: n.members.AddressOf(string(id))}
		},
		Barrier: n.raft.CommitBarrier,
		Go:      func(f func(context.Context)) { n.life.Go(func() { f(n.life.Ctx) }) },
	})
}

// checkOutgrown returns ErrOutgrown if the node's log has it as the only voter, and lacks the configuration by which others vote. It elects
// itself without asking anybody, so that no rule about votes can stop it, and may have done so already.
func (n *Node) checkOutgrown() error {
	index := n.members.Index()
	others := slices.ContainsFunc(n.members.Others(n.cfg.NodeID), func(m protocol.Peer) bool { return m.Voter })
	if own := (leaseEnv{n}).Latest(); others && index > own.Index && slices.Equal(own.Voters, []lease.NodeID{lease.NodeID(n.cfg.NodeID)}) {
		return fmt.Errorf("%w; %s", ErrOutgrown, raftlog.StaysAway)
	}
	return nil
}

// watchOutgrown is for a disk that knows of no others, and hears of them when they greet it.
func (n *Node) watchOutgrown(ctx context.Context) (err error) {
	for err == nil && wait.Sleep(ctx, n.cfg.Timing.Heartbeat, nil) == nil {
		err = n.checkOutgrown()
	}
	return err
}
