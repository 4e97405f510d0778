package node

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/node/internal/raftnode"
)

// A write to an idle queue is sent immediately. Writes that arrive while a batch is in flight form the next batch, in
// their order.
func TestWritesGoInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var batches [][]string
		finishBatch := make(chan bool)
		var b writeQueue
		b.dispatch = func(*raftnode.Leader) {
			batch := b.takeBatch(maxPendingWrites, math.MaxInt)
			var names []string
			for _, p := range batch {
				names = append(names, string(p.command))
			}
			batches = append(batches, names)
			<-finishBatch
		}
		add := func(names ...string) {
			for _, name := range names {
				b.add(newProposal([]byte(name), time.Now()))
			}
			synctest.Wait()
		}
		add("1")
		add("2", "3", "4")
		finishBatch <- true
		synctest.Wait()
		add("5")
		finishBatch <- true
		finishBatch <- true
		synctest.Wait()
		add("6") // The queue is idle again.
		finishBatch <- true
		want := [][]string{{"1"}, {"2", "3", "4"}, {"5"}, {"6"}}
		if !slices.EqualFunc(batches, want, slices.Equal[[]string]) {
			t.Errorf("batches %v, want %v", batches, want)
		}
	})
}

// Raft hangs on the first write. When the callers give up, that write has an unknown outcome. The writes that are still
// queued are withdrawn, so their callers learn that they definitely failed.
func TestQueuedWriteCanBeWithdrawnUntilItIsDispatched(t *testing.T) {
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
		submit := func(ctx context.Context) (*proposal, chan attempt) {
			p, out := newProposal(nil, time.Now()), make(chan attempt, 1)
			b.add(p)
			go func() { out <- p.wait(ctx, node) }()
			synctest.Wait()
			return p, out
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, first := submit(ctx)
		waiting, second := submit(ctx)
		_, third := submit(t.Context())
		if a := <-first; a.outcome != outcomeUnknown || !errors.Is(a.reason, context.DeadlineExceeded) {
			t.Errorf("the dispatched write got %v, %v; want %v and DeadlineExceeded",
				a.outcome, a.reason, outcomeUnknown)
		}
		if a := <-second; a.outcome != outcomeNotLeader || !errors.Is(a.reason, context.DeadlineExceeded) {
			t.Errorf("the queued write got %v, %v; want %v and DeadlineExceeded", a.outcome, a.reason, outcomeNotLeader)
		}
		if !waiting.claimed.Load() {
			t.Error("the withdrawn write is not claimed, so it could still be dispatched")
		}
		if took := time.Since(began); took != time.Second {
			t.Errorf("waited for %v; want %v", took, time.Second)
		}
		stop()
		if a := <-third; a.outcome != outcomeNotLeader || !errors.Is(a.reason, ErrStopped) {
			t.Errorf("when the node stopped, the queued write got %v, %v; want %v and ErrStopped",
				a.outcome, a.reason, outcomeNotLeader)
		}
		close(stuck)
	})
}

// A batch keeps the order of its writes, stays within the limits of count and size, and goes to a single leader.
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
	// The expected batch sizes follow from the three groups of writes above. The first group exceeds the count limit by
	// one, and is split. The second is not addressed to any leader, and forms a batch of three. In the third, two
	// writes fill the size limit, and one is left. Then the queue is empty.
	for _, want := range []int{maxForwardCount, 1, 3, 2, 1, 0} {
		if batch := q.takeBatch(maxForwardCount, maxForwardBytes); !slices.Equal(batch, rest[:want]) {
			t.Fatalf("of the last %d writes a batch has %d, want the first %d", len(rest), len(batch), want)
		}
		rest = rest[want:]
	}
}

// The caller of a withdrawn write has been told that it failed, so the write must never reach the leader.
func TestWithdrawnWriteIsNotForwarded(t *testing.T) {
	w := &writer{node: new(Node)}
	// After Wait, the node starts no goroutines, so nothing runs in the background.
	w.node.life.Wait()
	p := &proposal{to: new(raftnode.Leader)}
	p.claimed.Store(true) // This is how a caller that gives up withdraws its write.
	w.queue.waiting = []*proposal{p}
	w.dispatch(p.to)
	if w.forwardsInFlight.Load() != 0 || len(w.queue.waiting) != 0 {
		t.Errorf("%d RPCs are in flight and %d writes are queued; want none of either",
			w.forwardsInFlight.Load(), len(w.queue.waiting))
	}
}
