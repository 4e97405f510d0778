package node

import (
	"context"
	"fmt"
	"slices"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
)

// newGate creates the admission check, which decides whether this node may join Raft at start and serves the same
// handshake to the other members.
func newGate(n *Node) *admission.Admitter {
	return admission.NewAdmitter(admission.Config{
		Self:          n.cfg.NodeID,
		Address:       n.cfg.address(),
		DialOverrides: n.cfg.Transport.Via,
		Listed:        n.cfg.Peers,
		Restored:      n.cfg.Restored,
		Heartbeat:     n.cfg.Timing.Heartbeat,
		Peers:         n.members,
		Log:           n.raftLog,
		Logger:        n.log,
		Connect:       n.transport.Connect,
		Search: func(ctx context.Context) (found []protocol.Peer) {
			for _, node := range n.cfg.Probe(ctx, n.cfg.Peers) {
				found = append(found, protocol.Peer{ID: node.ID, Address: node.Address})
			}
			return found
		},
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

// checkOutgrown returns ErrOutgrown if the node's Raft log lists it as the only voter although a newer configuration
// has other voters. This happens when the disk was rolled back. Such a node elects itself without requesting any vote,
// so no voting rule can stop it, and it may already have done so.
func (n *Node) checkOutgrown() error {
	index := n.members.Index()
	isVoter := func(m protocol.Peer) bool { return m.Voter }
	hasOtherVoters := slices.ContainsFunc(n.members.Others(n.cfg.NodeID), isVoter)
	inLog := leaseEnv{n}.Latest()
	aloneInLog := slices.Equal(inLog.Voters, []lease.NodeID{lease.NodeID(n.cfg.NodeID)})
	if hasOtherVoters && index > inLog.Index && aloneInLog {
		return fmt.Errorf("%w; %s", ErrOutgrown, raftlog.RecoveryAdvice)
	}
	return nil
}

// watchOutgrown repeats checkOutgrown until it fails or ctx is done. A rolled-back disk that knows no other members
// learns of them only when they send their handshake.
func (n *Node) watchOutgrown(ctx context.Context) (err error) {
	for err == nil && wait.Sleep(ctx, n.cfg.Timing.Heartbeat, nil) == nil {
		err = n.checkOutgrown()
	}
	return err
}
