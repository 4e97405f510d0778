package console

import (
	"sync"
	"time"
)

// idleTimeout is how long a session lasts without use.
const idleTimeout = 4 * time.Hour

// session is the period in which the admitted browser may load pages. It starts once, and its end is final.
type session struct {
	mu       sync.Mutex
	deadline time.Time // for the next use, or for the start
	started  bool
	ended    bool
}

// start starts the session, and returns false if it has been started before.
func (s *session) start() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started {
		return false
	}
	s.started = true
	s.deadline = idleDeadline()
	return true
}

// extend records a use.
func (s *session) extend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = idleDeadline()
}

func (s *session) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !time.Now().Before(s.deadline) {
		s.ended = true
	}
	return s.ended
}

// idleDeadline returns a time on the wall clock, because the monotonic clock stops while a laptop sleeps.
func idleDeadline() time.Time { return time.Now().Add(idleTimeout).Round(0) }
