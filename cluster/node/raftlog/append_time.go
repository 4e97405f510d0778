package raftlog

import (
	"sync"
	"time"
)

// appendTimer measures appends to the log, which Raft makes one at a time.
type appendTimer struct {
	mu      sync.Mutex
	started time.Time // zero unless an append is in progress
	last    time.Duration
}

func (t *appendTimer) start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.started = time.Now()
}

func (t *appendTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = time.Since(t.started)
	t.started = time.Time{}
}

// AppendTime returns how long the last append took, or how long the current one has taken if that is longer. It does
// not wait for the disk.
func (l *Log) AppendTime() time.Duration {
	t := &l.appends
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started.IsZero() {
		return t.last
	}
	return max(t.last, time.Since(t.started))
}
