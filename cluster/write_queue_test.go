package cluster

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/internal/raftnode"
)

// What arrives while a batch is under way goes together with the next one, in its
// order; a write alone goes at once.
func TestWritesGoInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var batches [][]string
		answered := make(chan bool)
		var b writeQueue
		b.dispatch = func(*raftnode.Leader) {
			batch := b.takeBatch(maxPendingWrites, math.MaxInt)
			var names []string
			for _, p := range batch {
				names = append(names, string(p.command))
			}
			batches = append(batches, names)
			<-answered
		}
		add := func(names ...string) {
			for _, name := range names {
				b.add(newProposal([]byte(name), time.Now()))
			}
			synctest.Wait()
		}
		add("1")
		add("2", "3", "4")
		answered <- true
		synctest.Wait()
		add("5")
		answered <- true
		answered <- true
		synctest.Wait()
		add("6") // nothing is under way any more
		answered <- true
		want := [][]string{{"1"}, {"2", "3", "4"}, {"5"}, {"6"}}
		if !slices.EqualFunc(batches, want, slices.Equal[[]string]) {
			t.Errorf("batches %v, want %v", batches, want)
		}
	})
}

// While Raft takes nothing, on a disk that hangs, the waits for a turn end with
// their callers, who know then that nothing was begun. One whose turn has come does
// not know.
func TestAWriteIsTakenBackUntilItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, stop := context.WithCancel(t.Context())
		stuck := make(chan bool)
		var b writeQueue
		b.dispatch = func(*raftnode.Leader) {
			batch := b.takeBatch(maxPendingWrites, math.MaxInt)
			for _, p := range batch {
				p.claimed.Store(true)
			}
			<-stuck
		}
		ends := func(ctx context.Context) (*proposal, chan attempt) {
			p, out := newProposal(nil, time.Now()), make(chan attempt, 1)
			b.add(p)
			go func() { out <- p.wait(ctx, node) }()
			synctest.Wait()
			return p, out
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, first := ends(ctx)
		waiting, second := ends(ctx)
		_, third := ends(t.Context())
		if a := <-first; a.outcome != outcomeUnknown || !errors.Is(a.reason, context.DeadlineExceeded) {
			t.Errorf("taken by Raft: %v, %v; want outcome = %v and a.reason = context.DeadlineExceeded",
				a.outcome, a.reason, outcomeUnknown)
		}
		if a := <-second; a.outcome != outcomeNotLeader || !errors.Is(a.reason, context.DeadlineExceeded) || !waiting.claimed.Load() {
			t.Errorf("not taken by Raft: %v, %v", a.outcome, a.reason)
		}
		if took := time.Since(began); took != time.Second {
			t.Errorf("waited for %v; want %v", took, time.Second)
		}
		stop()
		if a := <-third; a.outcome != outcomeNotLeader || !errors.Is(a.reason, ErrStopped) {
			t.Errorf("at a stop: %v, %v; want outcome = %v and a.reason = ErrStopped",
				a.outcome, a.reason, outcomeNotLeader)
		}
		close(stuck)
	})
}

// A batch has what it may carry, in order, and is for one leader.
func TestBatchesAreBounded(t *testing.T) {
	first, next := new(raftnode.Leader), new(raftnode.Leader)
	var q writeQueue
	add := func(to *raftnode.Leader, sizes ...int) {
		for _, size := range sizes {
			q.waiting = append(q.waiting, &proposal{command: make([]byte, size), to: to})
		}
	}
	add(first, slices.Repeat([]int{1}, maxForwardCount+1)...)
	add(nil, 1, 1, 1)
	add(next, maxForwardBytes-maxCommandSize, maxCommandSize, 1)
	rest := slices.Clone(q.waiting)
	for _, want := range []int{maxForwardCount, 1, 3, 2, 1, 0} {
		if batch := q.takeBatch(maxForwardCount, maxForwardBytes); !slices.Equal(batch, rest[:want]) {
			t.Fatalf("of the last %d writes a batch has %d, want the first %d", len(rest), len(batch), want)
		}
		rest = rest[want:]
	}
}

// Its caller was told that it was not begun.
func TestAWriteThatWasTakenBackIsNotForwarded(t *testing.T) {
	w := &writer{node: new(Node)}
	w.node.life.Wait() // starts no more goroutines
	p := &proposal{to: new(raftnode.Leader)}
	p.claimed.Store(true)
	w.queue.waiting = []*proposal{p}
	if w.dispatch(p.to); w.forwardsInFlight.Load() != 0 || len(w.queue.waiting) != 0 {
		t.Errorf("%d calls, %d writes wait; want forwardsInFlight = 0 and w.queue.waiting to be empty",
			w.forwardsInFlight.Load(), len(w.queue.waiting))
	}
}
