package auditlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/disk"
	"meridian/cluster/wait"
)

const (
	// maxGroupBytes is from where on a group takes no more lines.
	maxGroupBytes = 1 << 20
	// keptGroupBytes is the most room that is kept from one group for the next.
	keptGroupBytes = 64 << 10
	// fileSpan is for how long a file takes lines, so that they can be removed by their age.
	fileSpan = 24 * time.Hour
)

// ErrClosed says that the trail takes no more lines.
var ErrClosed = errors.New("the audit trail is closed")

// ErrLate is beside the error of a line that is written all the same, once the disk takes it.
var ErrLate = errors.New("a line waits")

// writer writes the lines of one kind. Whoever finds it idle writes at once; what comes meanwhile is the next group.
type writer struct {
	trail *Trail
	kind  Kind

	syncing sync.Mutex // one sync at a time; taken first
	writing sync.Mutex // guards what is on its way to the disk; taken before mu
	out     group      // is being written, or could not be
	end     mark       // of what is written
	file    *openFile
	filled  []*openFile // not yet synced and closed
	lost    []*openFile // not yet recorded

	mu      sync.Mutex
	head    // of the stream that is written
	pending group
	number  uint64 // of the last line that was taken
	news    uint64
	taken   uint64 // lines by this process

	written atomic.Uint64 // of those
	failure atomic.Pointer[failure]
	bytes   atomic.Int64 // on disk, of all chains

	evicted, lostCount atomic.Uint64 // files
	oldestAge          atomic.Int64
}

// mark is a place between two groups.
type mark struct {
	lines, news uint64
	hash        Hash
}

// group is lines that are written at once. Until it is sealed the last has no end.
type group struct {
	text  []byte
	last  int // where that begins
	began time.Time
	end   mark
	taken uint64
}

type openFile struct {
	File
	stream       Stream
	last         uint64 // the number of its last line
	fd           *os.File
	size, synced int64
	listed       bool // its name is synced
	lost         bool // the file is or was in writer.lost

	warnedUnreadable bool // a read error was logged; guarded by writer.syncing
}

// failure is an error of the disk, until that takes lines again.
type failure struct {
	error
	since   time.Time
	after   uint64 // the last line that was written
	refused atomic.Uint64
}

func (f *failure) Unwrap() error { return f.error }

// priority is how a line is treated.
type priority uint8

const (
	refusable priority = iota // of what is not done unless it is written
	owed                      // of what has happened: it waits in memory while the disk fails
	quiet                     // owed, and no reason for a line with a checkpoint
)

// write returns when the line is written.
func (w *writer) write(body Members, p priority) error {
	w.mu.Lock()
	for {
		full := len(w.pending.text) >= maxGroupBytes
		if f := w.failure.Load(); f != nil && (p == refusable || full || f.error == ErrClosed) {
			w.mu.Unlock()
			f.refused.Add(1)
			return f
		}
		if !full {
			break
		}
		last := w.taken
		w.mu.Unlock()
		_ = w.await(last) // a failure is found above
		w.mu.Lock()
	}
	ticket := w.take(body, p)
	w.mu.Unlock()
	err := w.await(ticket)
	if err != nil {
		return fmt.Errorf("%w; %w", err, ErrLate)
	}
	return nil
}

// take adds a line to the next group.
func (w *writer) take(body Members, p priority) (ticket uint64) {
	g := &w.pending
	now := w.trail.cfg.Now()
	if len(g.text) == 0 {
		g.began = now
	} else {
		g.text = appendCRC(g.text, g.text[g.last:])
	}
	w.number++
	if p != quiet {
		w.news = w.number
	}
	g.last = len(g.text)
	g.text = append(w.head.appendTo(g.text, w.number, now), body...)
	w.taken++
	return w.taken
}

// await returns when a line is written, by the caller or by another.
func (w *writer) await(ticket uint64) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	if w.written.Load() >= ticket {
		return nil
	}
	if f := w.failure.Load(); f != nil {
		return f
	}
	w.mu.Lock()
	w.swap()
	w.mu.Unlock()
	return w.failed(w.put())
}

// swap makes the pending group the one that goes out, with both locks held and none that waits there.
func (w *writer) swap() {
	w.out, w.pending = w.pending, w.out
	w.out.end = mark{lines: w.number, news: w.news}
	w.out.taken = w.taken
}

// put writes the group that goes out, if there is one. It can be tried again.
func (w *writer) put() error {
	g := &w.out
	if len(g.text) == 0 {
		return nil
	}
	if g.end.hash == (Hash{}) {
		g.end.hash = GroupHash(w.end.hash, g.text)
		g.text = appendHash(g.text, g.end.hash)
		g.text = appendCRC(g.text, g.text[g.last:])
	}
	fits := w.file != nil && (w.file.size == 0 || w.file.size+int64(len(g.text)) <= w.trail.cfg.FileBytes)
	if !fits || w.file.size > 0 && g.began.Sub(w.file.Began) >= fileSpan {
		if err := w.nextFile(); err != nil && !(fits && disk.IsFull(err)) { // age is no reason to refuse
			return err
		}
	}
	if _, err := w.file.fd.WriteAt(g.text, w.file.size); err != nil {
		return err
	}
	if w.trail.cfg.SyncAlways {
		if err := w.file.sync(); err != nil {
			return err
		}
	}
	w.file.size += int64(len(g.text))
	w.file.last = g.end.lines
	w.end = g.end
	w.written.Store(g.taken)
	g.text = g.text[:0]
	if cap(g.text) > keptGroupBytes {
		g.text = nil
	}
	return nil
}

// nextFile goes on in the file that was allocated ahead.
func (w *writer) nextFile() error {
	t := w.trail
	next := newFile(filepath.Join(t.cfg.Dir, w.stream.Chain), w.kind, w.end.lines+1, w.out.began)
	defer wait.Signal(t.due)
	f, err := t.spares.take(w.kind, next.Path)
	if err != nil {
		return err
	}
	w.leaveFile()
	w.file = &openFile{File: next, stream: w.stream, fd: f}
	return nil
}

func (w *writer) leaveFile() {
	if w.file != nil {
		w.filled = append(w.filled, w.file)
		w.file = nil
	}
}

// failed has the writer refuse lines, if err is one. It is called while writing.
func (w *writer) failed(err error) error {
	if err == nil {
		return nil
	}
	f := &failure{error: fmt.Errorf("the audit trail can't be written: %w", err), since: w.trail.cfg.Now(), after: w.end.lines}
	if w.failure.CompareAndSwap(nil, f) {
		w.trail.cfg.Logger.Error("The audit trail can't be written; requests are refused until it can.", "event", "audit_failed", "error", err.Error())
		wait.Signal(w.trail.due)
	}
	return f
}
