package cluster

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/internal/clockguard"
	"meridian/cluster/internal/diskspace"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/raftnode"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

// maxPendingWrites bounds the writes that wait at the leader.
const maxPendingWrites = 4096

// Propose makes a write and returns its result, which may be a refusal, once it is
// applied. It fills in the command's id, when it is empty, its version and its
// origin's node. While there is no leader the write is held, for up to
// Timing.Hold, and the same id is sent again, so that it takes effect at most
// once. Errors: ErrUnavailable, ErrThrottled, ErrDiskFull and ErrRefused say that
// it has not been started; ErrOutcomeUnknown says that nobody can tell yet.
func (n *Node) Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
	if err := n.life.Err(); err != nil {
		return nil, err
	}
	if n.isLeaving() {
		return nil, errLeaving
	}
	if len(c.Id) == 0 {
		c.Id = NewCommandID()
	}
	if c.Version == 0 {
		c.Version = store.CommandVersion
	}
	if c.Origin == nil { // nobody asked for it but the region itself
		c.Origin = &storepb.Origin{Principal: Principal}
	}
	c.Origin.Node = n.cfg.NodeID
	if err := validateCommand(c); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err := n.levels.Require(ctx, store.LevelOf(c)); err != nil {
		return nil, err
	}
	caller := ctx
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timing.Hold)
	defer cancel()
	started := time.Now()
	result, err := n.writer.proposeAudited(ctx, c)
	if err != nil && caller.Err() != nil {
		err = fmt.Errorf("%w: %w", err, caller.Err())
	}
	n.metrics.observeWrite(time.Since(started), err)
	return result, err
}

// NewCommandID is unique and begins with the time, so that the results of recent
// commands lie beside each other in the state: fewer pages to write for a batch.
func NewCommandID() []byte {
	id := uuid.Must(uuid.NewV7()) // fails with the system's random source only
	return id[:]
}

// writer takes a write from its arrival to its answer: on the node that took it until the leader has an answer, and on the leader
// into the log, and until no node can answer from before it. Either way it waits for its turn in the one queue.
type writer struct {
	node             *Node
	clock            *clockguard.Clock
	queue            writeQueue
	disks            diskspace.Reports
	pending          atomic.Int64 // writes under way at this leader
	forwardsInFlight atomic.Int64 // under way to other leaders
}

func newWriter(n *Node) *writer {
	w := &writer{node: n, clock: clockguard.NewClock(n.cfg.Now, n.cfg.BootTime)}
	w.queue.dispatch = w.dispatch
	return w
}

// dispatch passes on the writes at the head of the queue, which are for a leader; nil is this node.
func (w *writer) dispatch(to *raftnode.Leader) {
	if to == nil {
		w.commit(w.queue.takeBatch(maxPendingWrites, math.MaxInt))
	} else {
		w.forward(to)
	}
}

// proposeWithRetry proposes until the outcome is definite or ctx ends. Once an attempt has
// an unknown outcome, no later refusal makes it definite: only a result does.
func (w *writer) proposeWithRetry(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
	n := w.node
	data, err := proto.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	retry := newRetryBackoff()
	var errUnknown error // why an attempt's outcome is unknown
	var a attempt
	for tried := false; ; tried = true {
		leader := n.raft.CurrentLeader()
		// A write that was not begun until now is not sent again so late that the
		// leader's answer may miss the end of the wait: that would make it unknown.
		if !tried || leader.ID == n.cfg.NodeID || time.Until(deadline(ctx)) > responseMargin {
			a = w.proposeOnce(ctx, leader, c, data)
		}
		switch a.outcome {
		case outcomeDecided:
			return a.result, nil
		case outcomeUnknown:
			errUnknown = a.reason
		case outcomeThrottled, outcomeDiskFull, outcomeRejected:
			if errUnknown == nil {
				return nil, a.reason
			}
		}
		stopped := n.life.Ctx.Err() != nil
		switch {
		case !stopped && retry.WaitOr(ctx, leader.Ctx.Done()):
		case errUnknown != nil:
			return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, errUnknown)
		case stopped:
			return nil, ErrStopped
		default:
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, a.reason)
		}
	}
}

// proposeOnce makes one attempt at the leader: it has the command stamped and given to
// Raft, and waits until it is applied there and no node can answer from before it.
// data is c, encoded.
func (w *writer) proposeOnce(ctx context.Context, leader *raftnode.Leader, c *storepb.Command, data []byte) attempt {
	n := w.node
	p := newProposal(data, deadline(ctx))
	switch leader.ID {
	case "":
		return attempt{outcome: outcomeNotLeader, reason: nodeerr.ErrNoLeader}
	case n.cfg.NodeID:
		if a, ok := w.submit(p, c); !ok {
			return a
		}
	default:
		p.to = leader
		w.queue.add(p)
	}
	return p.wait(ctx, n.life.Ctx)
}

// deadline is that of a write, which always has one.
func deadline(ctx context.Context) time.Time {
	d, _ := ctx.Deadline()
	return d
}

// newRetryBackoff returns the backoff between attempts of a read or write that waits for a leader.
func newRetryBackoff() wait.Backoff {
	return wait.Backoff{Least: 2 * time.Millisecond, Most: 50 * time.Millisecond}
}

// maxCommandSize bounds a command in the log, in bytes. The largest, a key with all
// its tags and a policy, has less than 100 KiB.
const maxCommandSize = 256 << 10

// validateCommand returns why a command must not enter the log. A leader proposes only
// what it understands itself.
func validateCommand(c *storepb.Command) error {
	if err := store.CheckCommand(c); err != nil {
		return err
	}
	if len(c.Id) != store.CommandIDBytes {
		return fmt.Errorf("command id of %d bytes", len(c.Id))
	}
	if size := proto.Size(c); size > maxCommandSize {
		return fmt.Errorf("command of %d bytes, at most %d", size, maxCommandSize)
	}
	return nil
}
