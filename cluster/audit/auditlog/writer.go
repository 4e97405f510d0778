package auditlog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/wait"
)

const (
	// maxGroupBytes is the size at which a group accepts no more records.
	maxGroupBytes = 1 << 20
	// maxRetainedGroupBytes is the largest group buffer that is reused for the next group.
	maxRetainedGroupBytes = 64 << 10
	// maxFileAge is how long a file receives records. Retention removes whole files, so a file must not span a long
	// time.
	maxFileAge = 24 * time.Hour
	// busyInterval is the time between two records below which more records are likely to follow soon.
	busyInterval = 250 * time.Microsecond
	// After loneGroups groups of one record in a row, there is probably only one caller. The writer then yields only
	// once in so many groups, to notice others.
	loneGroups = 32
)

// ErrClosed is returned for a write to a closed log.
var ErrClosed = errors.New("the audit log is closed")

// ErrQueued accompanies a write error if the record stays queued and will be written once the disk recovers.
var ErrQueued = errors.New("the audit record is queued")

// writer appends the records of one kind, with group commit. Callers enqueue their records, and wait until run has
// written them. Records that arrive during a write form the next group. No caller makes a system call itself, because
// it could not be released from one that hangs.
//
// After a disk error the writer rejects records until repair succeeds. The lock order is syncMu, writeMu, mu. Callers
// take only mu, which is never held during a system call.
type writer struct {
	log      *Log
	kind     Kind
	flushDue chan struct{} // wakes run

	syncMu   sync.Mutex     // serializes sync, repair and close
	writeMu  watchedMutex   // held while writing a group; guards the fields below
	flushing group          // the group that is being written, or whose write failed
	end      streamPosition // end of the last written group; changing it also needs mu
	file     *openFile      // the current file; nil before the stream's first write
	retired  []*openFile    // earlier files that are not yet synced and closed
	lost     []*openFile    // lost files that are not yet logged

	mu              sync.Mutex // guards the fields below
	headerFormatter            // for the current stream; changing the stream also needs writeMu
	pending         group      // the group that is collecting records
	lastNumber      uint64     // number of the last enqueued record
	lastSubstantive uint64     // see Checkpoint.LastSubstantive
	enqueued        uint64     // records enqueued by this process; the count is a record's ticket
	lastEnqueuedAt  time.Time
	paused          bool      // beginChain keeps new records out
	changed         sync.Cond // a group was written, the writer has failed, or a pause has ended

	busy      atomic.Bool                  // the last two records were less than busyInterval apart
	written   atomic.Uint64                // ticket of the last written record
	synced    atomic.Uint64                // ticket of the last synced record
	failure   atomic.Pointer[writeFailure] // nil while writes succeed
	diskBytes atomic.Int64                 // size of this kind's files in all chains

	evicted, lostCount atomic.Uint64 // numbers of files
	oldestAge          atomic.Int64  // a time.Duration
}

func newWriter(log *Log, kind Kind) *writer {
	w := &writer{log: log, kind: kind, flushDue: make(chan struct{}, 1)}
	w.writeMu.held = make(chan struct{}, 1)
	w.changed.L = &w.mu
	return w
}

// streamPosition is a position in a stream at the end of a group.
type streamPosition struct {
	lastRecord, lastSubstantive uint64
	hash                        Hash
}

// group is a batch of records that is written in one call. Its last record lacks the hash and CRC until writeGroup adds
// them.
type group struct {
	text             []byte
	lastRecordOffset int            // where the last record starts in text
	start            time.Time      // time of the first record
	end              streamPosition // set by swapGroups; the hash is zero until writeGroup computes it
	lastTicket       uint64
}

// openFile is a file that the writer has open.
type openFile struct {
	File
	stream       Stream
	lastRecord   uint64
	fd           *os.File
	size, synced int64 // bytes written, and bytes synced
	dirSynced    bool  // the file's directory entry is synced
	lost         bool  // the file is or was in writer.lost

	warnedUnreadable bool // a read error was logged; guarded by writer.syncMu
}

// writeFailure is a disk error that stays in effect until repair succeeds.
type writeFailure struct {
	cause    error
	since    time.Time
	after    uint64        // number of the last record written before the error
	rejected atomic.Uint64 // records rejected since then
}

func (f *writeFailure) Error() string { return f.cause.Error() }

func (f *writeFailure) Unwrap() error { return f.cause }

func (f *writeFailure) isHang() bool { return f != nil && errors.Is(f.cause, errWriteHangs) }

// writeMode says what happens to a record while the disk is failing, and whether the record is substantive.
type writeMode uint8

const (
	// modeReject rejects the record. It is for an action that can still be denied.
	modeReject writeMode = iota
	// modeQueue queues the record in memory. It is for an action that has already happened.
	modeQueue
	// modeQueueCheckpoint is like modeQueue, but the record is not substantive: see Checkpoint.LastSubstantive.
	modeQueueCheckpoint
)

// write enqueues a record and returns when it has been written.
func (w *writer) write(body Fields, mode writeMode) error {
	ticket, err := w.add(body, mode)
	if err != nil {
		return err
	}
	return w.await(ticket)
}

// add enqueues a record and returns its ticket. If the pending group is full, add first waits for space. If the disk is
// failing, mode decides whether the record is rejected or queued.
func (w *writer) add(body Fields, mode writeMode) (ticket uint64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		mustWait := w.paused || len(w.pending.text) >= maxGroupBytes
		if f := w.failure.Load(); f != nil && (mode == modeReject || mustWait || f.cause == ErrClosed) {
			f.rejected.Add(1)
			return 0, f
		}
		if !mustWait {
			return w.enqueue(body, mode), nil
		}
		wait.Signal(w.flushDue)
		w.changed.Wait()
	}
}

// await returns when the record with the given ticket has been written. After an error, the record stays queued.
func (w *writer) await(ticket uint64) error {
	wait.Signal(w.flushDue)
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.written.Load() < ticket {
		if f := w.failure.Load(); f != nil {
			return fmt.Errorf("%w; %w", f, ErrQueued)
		}
		w.changed.Wait()
	}
	return nil
}

// enqueue adds a record to the pending group and returns its ticket for await. The caller holds mu.
func (w *writer) enqueue(body Fields, mode writeMode) (ticket uint64) {
	g := &w.pending
	now := w.log.cfg.Now()
	w.busy.Store(now.Sub(w.lastEnqueuedAt) < busyInterval)
	w.lastEnqueuedAt = now
	if len(g.text) == 0 {
		g.start = now
	} else {
		g.text = appendCRC(g.text, g.text[g.lastRecordOffset:])
	}
	w.lastNumber++
	if mode != modeQueueCheckpoint {
		w.lastSubstantive = w.lastNumber
	}
	g.lastRecordOffset = len(g.text)
	g.text = append(w.headerFormatter.appendTo(g.text, w.lastNumber, now), body...)
	w.enqueued++
	return w.enqueued
}

// run writes the pending group whenever a caller waits for it, until ctx is done.
func (w *writer) run(ctx context.Context) {
	singles := 0 // groups of one record in a row
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.flushDue:
		}
		if w.busy.Load() && (singles < loneGroups || singles%loneGroups == 0) {
			// A write to the page cache does not block, so groups would rarely form on their own. Yielding lets the
			// requests that are ready to run add their records, which then share one system call and one hash.
			runtime.Gosched()
		}
		before := w.written.Load()
		w.writeMu.Lock()
		if w.failure.Load() == nil {
			_ = w.fail(w.flushAll()) // await returns the failure
		}
		w.writeMu.Unlock()
		singles++
		if w.written.Load() > before+1 {
			singles = 0
		}
	}
}

// flushAll writes the flushing group and then the pending group. The caller holds writeMu.
func (w *writer) flushAll() error {
	if err := w.writeGroup(); err != nil {
		return err
	}
	w.swapGroups()
	return w.writeGroup()
}

// swapGroups makes the pending group the flushing group, which must be empty. The caller holds writeMu.
func (w *writer) swapGroups() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushing, w.pending = w.pending, w.flushing
	w.flushing.end = streamPosition{lastRecord: w.lastNumber, lastSubstantive: w.lastSubstantive}
	w.flushing.lastTicket = w.enqueued
}

// writeGroup completes the flushing group with its hash and writes it, in a new file if the current file is full or too
// old. It does nothing for an empty group, and can be retried after an error. The caller holds writeMu.
func (w *writer) writeGroup() error {
	g := &w.flushing
	if len(g.text) == 0 {
		return nil
	}
	if g.end.hash == (Hash{}) {
		g.end.hash = GroupHash(w.end.hash, g.text)
		g.text = appendHash(g.text, g.end.hash)
		g.text = appendCRC(g.text, g.text[g.lastRecordOffset:])
	}
	fits := w.file != nil && (w.file.size == 0 || w.file.size+int64(len(g.text)) <= w.log.cfg.FileBytes)
	tooOld := fits && w.file.size > 0 && g.start.Sub(w.file.Start) >= maxFileAge
	if !fits || tooOld {
		// On a full disk, keep using a file that is merely too old rather than reject the records.
		if err := w.rotateFile(); err != nil && !(tooOld && disk.IsFull(err)) {
			return err
		}
	}
	if _, err := w.file.fd.WriteAt(g.text, w.file.size); err != nil {
		return err
	}
	if w.log.cfg.SyncAlways {
		if err := w.file.sync(); err != nil {
			return err
		}
	}
	w.file.size += int64(len(g.text))
	w.file.lastRecord = g.end.lastRecord
	w.mu.Lock()
	w.end = g.end
	w.written.Store(g.lastTicket)
	w.mu.Unlock()
	w.changed.Broadcast()
	g.text = g.text[:0]
	if cap(g.text) > maxRetainedGroupBytes {
		g.text = nil
	}
	return nil
}

// rotateFile switches to the preallocated spare file, and asks for maintenance to prepare the next spare.
func (w *writer) rotateFile() error {
	t := w.log
	next := newFile(filepath.Join(t.cfg.Dir, w.stream.Chain), w.kind, w.end.lastRecord+1, w.flushing.start)
	defer wait.Signal(t.maintenanceDue)
	f, err := t.prealloc.claim(w.kind, next.Path)
	if err != nil {
		return err
	}
	t.index.noteStarted(streamFile{next, w.stream})
	w.retireFile()
	w.file = &openFile{File: next, stream: w.stream, fd: f}
	return nil
}

// retireFile stops writing to the current file. The next sync flushes and closes it.
func (w *writer) retireFile() {
	if w.file != nil {
		w.retired = append(w.retired, w.file)
		w.file = nil
	}
}

// fail puts the writer into the failed state and returns err as a writeFailure. If err is nil, it does nothing and
// returns nil. Only the first failure is logged and kept, unless it is only a hang.
func (w *writer) fail(err error) error {
	if err == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	f := &writeFailure{
		cause: fmt.Errorf("cannot write the audit log: %w", err),
		since: w.log.cfg.Now(),
		after: w.end.lastRecord,
	}
	earlier := w.failure.Load()
	if earlier.isHang() {
		f.since = earlier.since
		f.after = earlier.after
		f.rejected.Store(earlier.rejected.Load())
	}
	if earlier == nil || earlier.isHang() {
		w.failure.Store(f)
		w.log.cfg.Logger.Error("Cannot write the audit log; requests are rejected until it is writable again.",
			"event", "audit_failed", "error", err.Error())
		wait.Signal(w.log.maintenanceDue)
		w.changed.Broadcast()
	}
	return f
}
