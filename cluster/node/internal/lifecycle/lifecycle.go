// Package lifecycle tracks whether a node is starting, running, stopping or failed, and owns its goroutines.
//
// All parts of a node share one [State]. Only the node changes Running and Stopping. Every goroutine started with
// [State.Go] has returned before the node closes its files.
package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"meridian/cluster/node/nodeerr"
)

// State is the run state of one node. Call Init before use.
type State struct {
	// Ctx is cancelled when the node closes.
	Ctx context.Context
	// Running is true from when Raft has started until the node closes. Code that is reachable from outside must
	// check it before using Raft, the FSM or the leases.
	Running atomic.Bool
	// Stopping is true once a shutdown has begun.
	Stopping atomic.Bool

	cancel  context.CancelFunc
	onPhase func(phase string)
	phase   atomic.Pointer[string]
	fatal   atomic.Pointer[error]

	mu     sync.Mutex // guards wg.Go against wg.Wait
	closed bool
	wg     sync.WaitGroup
}

// Init creates the node's context. onPhase, which may be nil, is called whenever the start-up phase changes.
func (s *State) Init(onPhase func(phase string)) {
	s.Ctx, s.cancel = context.WithCancel(context.Background())
	s.onPhase = onPhase
}

// Cancel cancels Ctx.
func (s *State) Cancel() { s.cancel() }

// Go runs f in a goroutine that Wait waits for. Once Wait has been called, Go runs nothing and returns false.
func (s *State) Go(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.wg.Go(f)
	return true
}

// Wait prevents new goroutines from starting and waits for those that are running.
func (s *State) Wait() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.wg.Wait()
}

// SetFatal records a fatal error and reports whether it is the first. Later errors are dropped.
func (s *State) SetFatal(reason error) bool { return s.fatal.CompareAndSwap(nil, &reason) }

// Failed reports whether a fatal error has been recorded.
func (s *State) Failed() bool { return s.fatal.Load() != nil }

// FatalError returns the first fatal error, or nil.
func (s *State) FatalError() error {
	if fatal := s.fatal.Load(); fatal != nil {
		return *fatal
	}
	return nil
}

// Err returns an error that wraps ErrStopped if the node has failed or is stopping. Otherwise it returns nil, even
// while the node is still starting.
func (s *State) Err() error {
	if fatal := s.fatal.Load(); fatal != nil {
		return fmt.Errorf("%w: %w", nodeerr.ErrStopped, *fatal)
	}
	if s.Stopping.Load() {
		return nodeerr.ErrStopped
	}
	return nil
}

// IsIdle reports whether the node serves no requests because it is starting or stopping. Bulk I/O is not throttled
// then.
func (s *State) IsIdle() bool { return !s.Running.Load() || s.Stopping.Load() }

// SetPhase publishes the step that the node is waiting in before it joins Raft or before the region exists. An empty
// phase means that the wait is over.
func (s *State) SetPhase(phase string) {
	if old := s.phase.Swap(&phase); old != nil && *old == phase {
		return
	}
	if s.onPhase != nil {
		s.onPhase(phase)
	}
}

// Phase returns the current start-up phase, or "" if there is none.
func (s *State) Phase() string {
	if phase := s.phase.Load(); phase != nil {
		return *phase
	}
	return ""
}

// ListReasons formats a map from node id to reason for use in a phase, sorted by id.
func ListReasons(nodes map[string]string) string {
	var list []string
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		list = append(list, fmt.Sprintf("%s (%s)", id, nodes[id]))
	}
	return strings.Join(list, ", ")
}
