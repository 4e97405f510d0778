package actions

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
)

// Limits of the work that waits and runs on a node.
const (
	MaxQueuedAsymmetric   = 2048
	MaxQueuedPairs        = 256
	MaxQueuedWrites       = 4096
	MaxConcurrentWrites   = 128 // a follower loses its lease if applying them takes longer than a renewal
	MaxQueuedSearches     = 64
	MaxQueuedExchanges    = 1024
	MaxConcurrentSearches = 4 // each search holds the responses of all members in memory
	// SlowBatchesPerSlot is how many batches with private key operations a user may run for each slot of the asymmetric
	// queue.
	SlowBatchesPerSlot = 4
	// MaxWait bounds the wait in a queue. It is short enough that a write which waits, and is then delayed by an
	// election, gets its response before clients time out after 15 to 30 s.
	MaxWait = 6 * time.Second
	// MaxLargePairWait replaces MaxWait for RSA keys of 4096 bits. Each takes a second or more, and Terraform asks for
	// ten at once. The rest of the server's write timeout remains for the generation and the write.
	MaxLargePairWait = 30 * time.Second
)

// workQueue is a bounded queue that is fair among callers.
type workQueue struct {
	fairshare.Queue
	workName string // names the work in throttling errors
}

// newAsymmetricQueue leaves one processor, if there are several, to symmetric requests, which are a hundred times
// faster.
func newAsymmetricQueue() *workQueue {
	return &workQueue{
		fairshare.Queue{Slots: max(1, runtime.GOMAXPROCS(0)-1), MaxWaiting: MaxQueuedAsymmetric, MaxWait: MaxWait, MaxBatch: 8},
		"asymmetric operations",
	}
}

func newWriteQueue() *workQueue {
	return &workQueue{fairshare.Queue{Slots: MaxConcurrentWrites, MaxWaiting: MaxQueuedWrites, MaxWait: MaxWait}, "writes"}
}

// newSearchQueue returns a separate queue for audit searches, which wait for other nodes and must not delay other work.
func newSearchQueue() *workQueue {
	return &workQueue{
		fairshare.Queue{Slots: MaxConcurrentSearches, MaxWaiting: MaxQueuedSearches, MaxWait: MaxWait},
		"audit log searches",
	}
}

// newExchangeQueue keeps the verification of tokens, which anybody can send, to half of the processors. Client addresses
// take turns.
func newExchangeQueue() *workQueue {
	return &workQueue{
		fairshare.Queue{Slots: max(1, runtime.GOMAXPROCS(0)/2), MaxWaiting: MaxQueuedExchanges, MaxWait: MaxWait, MaxBatch: 8},
		"exchanges of tokens",
	}
}

// runQueued waits for a slot of the queue on behalf of owner, and runs work, possibly in another goroutine. A panic in
// work becomes InternalFailure, and an overloaded queue a throttling error.
func (c *Call) runQueued(ctx context.Context, t *workQueue, owner fairshare.Owner, work func() error) (failed error) {
	err := t.Do(ctx, owner, func() {
		defer func() {
			if p := recover(); p != nil {
				failed = c.Recovered(p)
			}
		}()
		failed = work()
	})
	if errors.Is(err, fairshare.ErrBusy) {
		return wire.Throttled(t.workName+" from "+string(c.Owner())+" are arriving faster than this node can process them", time.Second)
	}
	return cmp.Or(err, failed)
}

// RunAsymmetric runs CPU-heavy work, such as a private key operation, in a slot of the asymmetric queue, and waits for
// it. The slot is charged to owner, which is normally c.Owner(). If the queue is overloaded, work does not run and the
// result is a throttling error.
func (c *Call) RunAsymmetric(ctx context.Context, owner fairshare.Owner, work func() error) error {
	if c.batch != nil {
		return errNeedsQueue
	}
	return c.runQueued(ctx, c.service.asymmetric, owner, work)
}

// RunAuditSearch runs work in a slot of the queue for audit searches.
func (c *Call) RunAuditSearch(ctx context.Context, work func() error) error {
	return c.runQueued(ctx, c.service.searches, c.Owner(), work)
}

// RunExchange runs work in a slot of the queue for exchanges of tokens.
func (c *Call) RunExchange(ctx context.Context, work func() error) error {
	return c.runQueued(ctx, c.service.exchanges, c.Owner(), work)
}

// RunUserChange runs work in the single slot that serializes this node's changes to users and policies.
func (c *Call) RunUserChange(ctx context.Context, work func() error) error {
	return c.runQueued(ctx, c.service.changes, c.Owner(), work)
}

// BackupSlots returns the pool that limits this node to MaxConcurrentBackups.
func (c *Call) BackupSlots() *fairshare.Pool { return &c.service.backups }

// MaxConcurrentBackups is how many backups a node sends concurrently.
const MaxConcurrentBackups = 2

func newChangeQueue() *workQueue {
	return &workQueue{
		fairshare.Queue{Slots: 1, MaxWaiting: MaxQueuedWrites, MaxWait: MaxWait}, "changes to users and policies",
	}
}
