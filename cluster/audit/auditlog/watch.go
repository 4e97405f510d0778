package auditlog

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/wait"
)

const (
	// maxWriteTime is how long a write may hang before requests are rejected. Together with the two intervals below, it
	// keeps the promise that a node which cannot serve says so within five seconds.
	maxWriteTime = 2500 * time.Millisecond
	// maxUnsyncedTime is how long records are accepted while no sync completes. It bounds the loss at a power failure.
	maxUnsyncedTime = 5 * time.Minute

	watchInterval = 500 * time.Millisecond
	probeInterval = time.Second
)

var (
	errWriteHangs = fmt.Errorf("a write to its disk has not returned for %v", maxWriteTime)
	errNotSynced  = fmt.Errorf("its disk has completed no sync for %v", maxUnsyncedTime)
)

// Watch treats a disk that does not respond like one that returns errors, until ctx is done: waiting and later writes
// fail, and so does [Log.Err], until the disk responds again.
func (l *Log) Watch(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, w := range []*writer{l.uses, l.changes} {
		running.Go(func() { w.watch(ctx) })
		running.Go(func() {
			for wait.Sleep(ctx, probeInterval, nil) == nil {
				// The probe waits behind a hung write, so the node's watchdog need not watch every write.
				_ = l.cfg.Watchdog("audit log: write", w.probe) // Err reports the failure
			}
		})
	}
}

// watch fails the writer if its writes or syncs make no progress. It never waits for the disk.
func (w *writer) watch(ctx context.Context) {
	var writes, syncs stallTimer
	for wait.Sleep(ctx, watchInterval, nil) == nil {
		isWorking := w.failure.Load() == nil
		transitions := w.writeMu.transitions.Load()
		if writes.tick(transitions, isWorking && transitions%2 == 1) >= maxWriteTime {
			_ = w.fail(errWriteHangs) // Err reports the failure
		}
		synced := w.synced.Load()
		if syncs.tick(synced, synced < w.written.Load()) >= maxUnsyncedTime {
			_ = w.fail(errNotSynced)
		}
	}
}

// probe writes the newline at the end of the current file again. A node thus finds out that it cannot write a record
// before a request needs one. If a hung write has returned, probe ends that failure instead.
func (w *writer) probe() error {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	if failure := w.failure.Load(); failure.isHang() {
		return w.endFailure(failure)
	}
	if w.kind == Changes { // it is on the same disk as the uses
		return nil
	}
	f := w.file
	// A write to a truncated file would hide the truncation.
	if w.failure.Load() != nil || f == nil || f.size == 0 || f.checkInPlace() != nil {
		return nil
	}
	_, err := f.fd.WriteAt([]byte{'\n'}, f.size-1)
	if err == nil && w.log.cfg.SyncAlways {
		err = f.sync()
	}
	return w.fail(err)
}

// stallTimer measures for how long a counter has not moved. It counts ticks instead of reading a clock, so that a
// paused process is not mistaken for a hung disk.
type stallTimer struct {
	counter uint64
	stalled time.Duration
}

// tick must be called once per watchInterval. isBusy says whether the counter is expected to move.
func (t *stallTimer) tick(counter uint64, isBusy bool) time.Duration {
	t.stalled += watchInterval
	if !isBusy || counter != t.counter {
		*t = stallTimer{counter: counter}
	}
	return t.stalled
}

// watchedMutex is a mutex that shows an observer whether the same holder still has it. It is built on a channel, so
// that a simulated clock keeps running while a goroutine waits for it.
type watchedMutex struct {
	held        chan struct{} // with a capacity of one
	transitions atomic.Uint64 // odd while the mutex is held
}

func (m *watchedMutex) Lock() {
	m.held <- struct{}{}
	m.transitions.Add(1)
}

func (m *watchedMutex) Unlock() {
	m.transitions.Add(1)
	<-m.held
}
