package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lease"
	"meridian/cluster/internal/raftnode"
	"meridian/cluster/members"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
)

// leases is freshness by read leases: reads ask nobody, and a write is released
// once no node can answer from before it. It drives the protocol of package
// lease, which has the rules and the reasons.
type leases struct {
	node  *Node
	layer *lease.Node
	wake  chan struct{} // the loop has something to look at
	acks  chan struct{} // a follower's state has moved on

	renewalError atomic.Pointer[string] // who did not answer the last renewal, and why; nil: somebody did
}

func newLeases(n *Node) (*leases, error) {
	t := n.cfg.Timing
	env := leaseEnv{n}
	layer, err := lease.New(lease.Config{
		Self:    lease.NodeID(n.cfg.NodeID),
		Start:   n.Process(),
		Length:  t.Lease,
		Margin:  t.LeaseMargin,
		Renewal: t.LeaseRenewal,
		Clock:   env,
		Raft:    env,
		Machine: env,
	})
	if err != nil {
		return nil, err
	}
	return &leases{node: n, layer: layer, wake: make(chan struct{}, 1), acks: make(chan struct{}, 1)}, nil
}

// admit lets a read begin if the state is where some grant wants it. Whether that
// grant is live is for check: one look at the clock a read is enough. A read that check has refused waits for a live grant, for no
// longer than Timing.LeaseWait: a node that is cut off refuses, so that its
// caller asks another.
func (l *leases) admit(ctx context.Context, again bool) error {
	if !again && l.layer.Promising(l.node.fsm.applied.Load()) {
		return nil
	}
	return l.await(ctx)
}

// await waits until the state is where a live grant wants it.
func (l *leases) await(ctx context.Context) error {
	n := l.node
	if !l.layer.Live() && n.isLeaving() {
		return errLeaving
	}
	caller := ctx
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timing.LeaseWait)
	defer cancel()
	const pollInterval = 5 * time.Millisecond
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		floor, ok := l.layer.Floor()
		if ok && n.fsm.applied.Wait(ctx, floor) == nil {
			if l.layer.Live() {
				return nil
			}
			continue
		}
		select {
		case <-ctx.Done():
			if err := n.life.Err(); err != nil {
				return err
			}
			n.metrics.readsWithoutLease.Inc()
			err := fmt.Errorf("%w: %s", ErrUnavailable, noLeaseReason(l.layer.Until(), n.cfg.BootTime()))
			if gone := caller.Err(); gone != nil {
				err = fmt.Errorf("%w: %w", err, gone)
			}
			return err
		case <-ticker.C:
		}
	}
}

// noLeaseReason says why a read was not admitted in time, by when the last grant ends.
func noLeaseReason(until, now lease.Instant) string {
	switch {
	case until == lease.Never:
		return "this node has no lease from a leader"
	case until > now:
		return "this node's state is behind what its lease asks for"
	default:
		return fmt.Sprintf("this node has had no lease from a leader for %v", max(now-until, time.Millisecond).Round(time.Millisecond))
	}
}

// isFresh is the last thing before an answer.
func (l *leases) isFresh(viewIndex uint64) bool { return l.layer.MayAnswer(viewIndex) }

// run renews and releases in time, until ctx ends.
func (l *leases) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-l.wake:
		}
		now := l.node.cfg.BootTime()
		if l.layer.NextRenewal() <= now {
			l.renew(ctx)
		}
		l.layer.Release()
		next := l.layer.NextRenewal()
		if at, ok := l.layer.NextRelease(); ok {
			next = min(next, at)
		}
		timer.Reset(max(next-l.node.cfg.BootTime(), time.Millisecond))
	}
}

// wakeLoop wakes the loop.
func (l *leases) wakeLoop() { wait.Signal(l.wake) }

// leaderChanged makes a renewal due at once.
func (l *leases) leaderChanged() {
	l.layer.RenewNow()
	l.wakeLoop()
}

// renew sends one renewal; it is not repeated if it is lost.
func (l *leases) renew(ctx context.Context) {
	n := l.node
	leader := n.raft.CurrentLeader()
	if leader.ID == n.cfg.NodeID {
		l.layer.SelfGrant()
		if l.layer.OpenedTerm() != 0 {
			return
		}
	}
	m, ok := l.layer.Renew()
	if !ok || leader.ID == "" || leader.ID == n.cfg.NodeID {
		return
	}
	n.life.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, n.cfg.Timing.Lease)
		defer cancel()
		g, err := l.sendRenewal(ctx, leader, m)
		l.recordRenewal(protocol.Peer{ID: leader.ID, Address: n.members.AddressOf(leader.ID)}, g, err)
		if err != nil || !g.Granted {
			return
		}
		n.gate.Load().Applied(leader.ID, g.MinView)
		l.layer.OnGrant(lease.Grant{
			Term: g.Term, Sent: lease.Instant(g.Sent), Name: lease.Name{Start: g.Start, Seq: g.Seq},
			MinView: g.MinView, Length: time.Duration(g.Length),
		})
		if g.Length == 0 {
			l.wakeLoop()
		}
	})
}

func (l *leases) sendRenewal(ctx context.Context, leader *raftnode.Leader, m lease.Renew) (*clusterpb.RenewResponse, error) {
	n := l.node
	return n.peers.Client(leader.ID).Renew(ctx, &clusterpb.RenewRequest{
		Term: m.Term, Start: m.Name.Start, Seq: m.Name.Seq, Applied: m.Applied,
		EchoTerm: m.Echo.Term, EchoSent: int64(m.Echo.Sent), Age: int64(m.Age),
		DiskLow: n.disk.Low(),
	})
}

// recordRenewal counts what became of a renewal, and logs the first in a row that had no
// answer.
func (l *leases) recordRenewal(leader protocol.Peer, g *clusterpb.RenewResponse, err error) {
	n := l.node
	switch {
	case err != nil:
		n.metrics.renewals.WithLabelValues(renewalFailed).Inc()
		reason, _ := transport.Explain(err)
		text := fmt.Sprintf("%s at %s does not answer (%s)", leader.ID, leader.Address, reason)
		if l.renewalError.Swap(&text) == nil && n.life.Ctx.Err() == nil {
			n.log.Warn("a renewal of the lease had no answer", "leader", leader.ID, "address", leader.Address, "error", err)
		}
		return
	case g.Granted:
		n.metrics.renewals.WithLabelValues(renewalGranted).Inc()
	default:
		n.metrics.renewals.WithLabelValues(renewalDenied).Inc()
	}
	l.renewalError.Store(nil)
}

// sendAcks tells the leader of each move of this node's state: the newest index
// only, one message at a time.
func (l *leases) sendAcks(ctx context.Context) {
	n := l.node
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.acks:
		}
		leader := n.raft.CurrentLeader()
		if leader.ID == "" || leader.ID == n.cfg.NodeID {
			continue
		}
		ctx, end := leader.Bind(ctx)
		call, cancel := context.WithTimeout(ctx, n.cfg.Timing.LeaseRenewal)
		// A lost ack is made up for by the next one, or by a renewal.
		_, _ = n.peers.Client(leader.ID).Ack(call, &clusterpb.AckRequest{Applied: n.fsm.applied.Load()})
		cancel()
		end()
	}
}

// onApplied is called when new views show a higher index.
func (l *leases) onApplied() {
	wait.Signal(l.acks)
	l.wakeLoop()
}

// leave gives up the lease at a clean stop and tells the leader, so that no
// write waits for this node. A node that has just handed leadership over first
// learns who took it: its message ends the successor's assumption only if it
// carries the successor's term.
func (l *leases) leave(ctx context.Context) {
	n := l.node
	leader := l.awaitOtherLeader(ctx)
	left := l.layer.Leave()
	if leader.ID == "" || leader.ID == n.cfg.NodeID {
		return
	}
	_, err := n.peers.Client(leader.ID).Left(ctx, &clusterpb.LeftRequest{Term: left.Term, Start: left.Name.Start, Seq: left.Name.Seq})
	if err != nil {
		n.log.Info("the leader was not told that this node leaves: writes may wait for its lease once", "error", err)
	}
}

// awaitOtherLeader waits, as long as an election usually takes, until another node than
// this one is known to lead. A node that goes on leading has none.
func (l *leases) awaitOtherLeader(ctx context.Context) *raftnode.Leader {
	n := l.node
	ctx, cancel := context.WithTimeout(ctx, 2*n.cfg.Timing.Heartbeat)
	defer cancel()
	const pollInterval = 2 * time.Millisecond
	for {
		leader := n.raft.CurrentLeader()
		switch {
		case leader.ID != "" && leader.ID != n.cfg.NodeID, n.raft.State() == raft.Leader:
			return leader
		}
		if wait.Sleep(ctx, pollInterval, leader.Ctx.Done()) != nil {
			return leader
		}
	}
}

// leaseEnv are the clocks, Raft and the state machine as the lease layer
// sees them.
type leaseEnv struct{ n *Node }

func (s leaseEnv) Boot() lease.Instant { return s.n.cfg.BootTime() }
func (s leaseEnv) Wall() time.Duration { return time.Duration(s.n.cfg.Now().UnixNano()) }
func (s leaseEnv) Term() uint64        { return s.n.raft.CurrentTerm() }
func (s leaseEnv) Index() uint64       { return s.n.fsm.applied.Load() }

func (s leaseEnv) Configuration() (lease.Members, lease.Instant) {
	return s.n.members.Applied()
}

func (s leaseEnv) Leading() uint64 {
	if t := s.n.raft.CurrentTerm(); s.n.raft.Leads(t) {
		return t
	}
	return 0
}

func (s leaseEnv) Latest() lease.Members {
	// The log has shown what is newer than the state; after a start, or when a
	// snapshot came, the state's own is the latest.
	applied, _ := s.n.members.Applied()
	return members.BySuffrage(s.n.raft.Servers(), max(applied.Index, s.n.raftLog.NewestConfiguration()))
}
