package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
)

// DrainTimeout limits how long a stopping node waits for operations in flight. A partitioned leader fails them when its
// Raft leader lease expires.
const DrainTimeout = 2 * time.Second

// InFlight counts unresolved Raft futures, and writes that still wait for the other nodes afterwards. Raft never
// resolves a future that is still queued when it shuts down. So a node first closes InFlight, which waits for the count
// to reach zero, and only then shuts Raft down.
type InFlight struct {
	mu      sync.Mutex
	closed  bool
	pending int
	idle    chan struct{} // closed when the last operation ends after Close
}

// Begin registers an operation, or returns false after Close. The caller must call End when the operation has finished.
func (f *InFlight) Begin() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	f.pending++
	return true
}

// End marks an operation as finished.
func (f *InFlight) End() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pending--
	if f.pending == 0 && f.idle != nil {
		close(f.idle)
		f.idle = nil
	}
}

// Close rejects new operations and waits for those in flight, for at most limit.
func (f *InFlight) Close(limit time.Duration) {
	f.mu.Lock()
	f.closed = true
	if f.pending == 0 {
		f.mu.Unlock()
		return
	}
	idle := make(chan struct{})
	f.idle = idle
	f.mu.Unlock()
	select {
	case <-idle:
	case <-time.After(limit):
	}
}

// Do starts a Raft operation and waits for its future until ctx is done. The operation continues after that, and may
// still succeed. After Close, Do returns raft.ErrRaftShutdown.
func (f *InFlight) Do(ctx context.Context, start func() raft.Future) error {
	if !f.Begin() {
		return raft.ErrRaftShutdown
	}
	return wait.Await(ctx, func() error {
		defer f.End()
		return start().Error()
	})
}

// Count returns the number of operations in flight.
func (f *InFlight) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pending
}
