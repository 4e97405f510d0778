package raftnode

import (
	"context"
	"sync"
	"sync/atomic"
)

// IndexWatch publishes an index that only increases, and lets callers wait for it. The zero value is ready to use.
type IndexWatch struct {
	value atomic.Uint64

	mu      sync.Mutex
	waiting chan struct{} // closed at the next increase; nil if there are no waiters
}

// Advance publishes an index. It ignores an index that is not above the current one.
func (w *IndexWatch) Advance(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index <= w.value.Load() {
		return
	}
	w.value.Store(index)
	if w.waiting != nil {
		close(w.waiting)
		w.waiting = nil
	}
}

// Wait returns nil once the index is reached, or the error of ctx.
func (w *IndexWatch) Wait(ctx context.Context, index uint64) error {
	for w.value.Load() < index {
		w.mu.Lock()
		if w.value.Load() >= index {
			w.mu.Unlock()
			return nil
		}
		if w.waiting == nil {
			w.waiting = make(chan struct{})
		}
		rise := w.waiting
		w.mu.Unlock()
		select {
		case <-rise:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Load returns the published index.
func (w *IndexWatch) Load() uint64 { return w.value.Load() }
