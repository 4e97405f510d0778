package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/wait"
)

// drainLimit bounds how long a stopping node waits for Raft to answer what it
// was given. A leader that is cut off answers when its lease ends.
const DrainTimeout = 2 * time.Second

// InFlight keeps account of what Raft owes an answer to, and of writes that wait for
// the other nodes after it. Raft never answers an
// entry that stands in its queue when it shuts down, so a node first stops
// giving, then waits for the answers, then shuts Raft down.
type InFlight struct {
	mu      sync.Mutex
	closed  bool
	pending int
	idle    chan struct{} // closed when the last answer came after close
}

// Begin reports whether Raft may still be given something; end is called when it
// was answered.
func (f *InFlight) Begin() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	f.pending++
	return true
}

func (f *InFlight) End() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pending--
	if f.pending == 0 && f.idle != nil {
		close(f.idle)
		f.idle = nil
	}
}

// Close lets nothing more begin and waits for the answers, at most for limit.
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

// Do starts something in Raft and waits for its answer, at most until ctx ends.
func (f *InFlight) Do(ctx context.Context, start func() raft.Future) error {
	if !f.Begin() {
		return raft.ErrRaftShutdown
	}
	return wait.InTime(ctx, func() error {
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
