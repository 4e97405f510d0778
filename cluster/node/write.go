package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"
	"uuid"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/internal/clockguard"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
	"meridian/store/storepb"
)

// maxPendingWrites limits the number of writes in flight at the leader.
const maxPendingWrites = 4096

// maxAppendEntries is the largest number of entries that Raft replicates in one message, and applies in one batch.
const maxAppendEntries = 64

// Propose replicates a command and returns its result once the leader has applied it and no node can serve a read from
// before it. The result may be a rejection by the store, so the caller must check its Code. Propose writes into c: it
// sets the origin's node, and fills in the id, version and origin if they are empty.
//
// While there is no leader, Propose retries for up to Timing.Hold with the same id, so the command takes effect at most
// once. ErrUnavailable, ErrThrottled, ErrDiskFull, ErrRejected, ErrStopped and a *LevelError mean that the write was
// not started. ErrOutcomeUnknown means that it may have been.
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
	if c.Origin == nil { // the region issues this command on its own
		c.Origin = &storepb.Origin{Principal: Principal}
	}
	c.Origin.Node = n.cfg.NodeID
	if err := validateCommand(c); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	caller := ctx
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timing.Hold)
	defer cancel()
	if err := n.requireLevel(ctx, store.LevelOf(c)); err != nil {
		return nil, err
	}
	started := time.Now()
	result, err := n.writer.proposeAudited(ctx, c)
	if err != nil && caller.Err() != nil {
		err = fmt.Errorf("%w: %w", err, caller.Err())
	}
	if errors.Is(err, ErrDiskFull) && allowedWhenLow(c) {
		err = fmt.Errorf("%w: %w", err, nodeerr.ErrNoSpaceToRevoke)
	}
	n.metrics.observeWrite(time.Since(started), err)
	return result, err
}

// NewCommandID returns a unique id that begins with the current time. The results of recent commands are then adjacent
// in the state, so a batch writes fewer pages.
func NewCommandID() []byte {
	id := uuid.NewV7()
	return id[:]
}

// writer carries a write from Propose to its result. On a follower it forwards the write to the leader. On the leader
// it appends the write to the Raft log and waits until no node can serve a read from before it. Both paths use the same
// queue.
type writer struct {
	node             *Node
	clock            *clockguard.Clock
	queue            writeQueue
	forecast         batchForecast // used only by dispatch
	returning        returningCallers
	disks            diskReports
	pending          atomic.Int64 // writes in flight at this leader
	forwardsInFlight atomic.Int64 // Propose RPCs in flight to another node
}

func newWriter(n *Node) *writer {
	w := &writer{node: n, clock: clockguard.NewClock(n.cfg.Now, n.cfg.BootTime)}
	w.queue.dispatch = w.dispatch
	return w
}

// dispatch sends off the batch at the head of the queue. to is the leader for that batch, or nil if this node leads.
func (w *writer) dispatch(to *raftnode.Leader) {
	if to != nil {
		w.forward(to)
		return
	}
	w.queue.gather(w.node.life.Ctx, w.forecast)
	if w.node.data.Damage() != nil { // each write is tried on the state that the previous one has left
		w.forecast = batchForecast{}
		w.commit(w.queue.takeBatch(1, math.MaxInt), true)
		return
	}
	start := time.Now()
	batch := w.queue.takeBatch(maxPendingWrites, math.MaxInt)
	w.commit(batch, false)
	w.forecast = forecastBatch(len(batch)+w.queue.length(), start, time.Now())
}

// proposeWithRetry proposes a command until its outcome is definite or ctx is done. Once an attempt has an unknown
// outcome, only a result makes it definite: a later rejection says nothing about the earlier attempt.
func (w *writer) proposeWithRetry(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
	n := w.node
	data, err := proto.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	retry := newRetryBackoff()
	var errUnknown error // why an attempt's outcome is unknown
	var a attempt
	for tried := false; ; tried = true {
		leader := n.raft.CurrentLeader()
		// A retry is not forwarded so late that the leader's response could miss the deadline. That would turn a write
		// that was never started into one with an unknown outcome.
		if !tried || leader.ID == n.cfg.NodeID || time.Until(deadline(ctx)) > responseMargin {
			a = w.proposeOnce(ctx, leader, c, data)
		}
		switch a.outcome {
		case outcomeDecided:
			if n.disk.Databases.Lost() != nil { // noticed during the write
				return nil, fmt.Errorf("%w: %s", ErrOutcomeUnknown, errDatabaseLost.Reason)
			}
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

// proposeOnce makes one attempt to commit a command through the leader. It waits until the leader has applied the
// command and no node can serve a read from before it. data is the encoding of c.
func (w *writer) proposeOnce(ctx context.Context, leader *raftnode.Leader, c *storepb.Command, data []byte) attempt {
	n := w.node
	if n.disk.Databases.Lost() != nil {
		return attempt{outcome: outcomeRejected, reason: errDatabaseLost}
	}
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

// deadline returns the deadline of a write's context, which always has one.
func deadline(ctx context.Context) time.Time {
	d, _ := ctx.Deadline()
	return d
}

// newRetryBackoff returns the backoff between attempts of a read or write that waits for a leader.
func newRetryBackoff() wait.Backoff {
	return wait.Backoff{Min: 2 * time.Millisecond, Max: 50 * time.Millisecond}
}

// maxCommandSize limits the size of a command in the log, in bytes. The largest command, a key with all its tags and a
// policy, is smaller than 100 KiB.
const maxCommandSize = 256 << 10

// validateCommand returns an error if a command must not enter the log. A leader proposes only commands that it
// understands itself.
func validateCommand(c *storepb.Command) error {
	if err := store.CheckCommand(c); err != nil {
		return err
	}
	if len(c.Id) != store.CommandIDBytes {
		return fmt.Errorf("command id has an invalid length of %d bytes", len(c.Id))
	}
	if size := proto.Size(c); size > maxCommandSize {
		return fmt.Errorf("command of %d bytes exceeds the limit of %d", size, maxCommandSize)
	}
	return nil
}
