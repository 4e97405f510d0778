package daemon

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// maxQueuedLines is how many log lines may wait to be written.
	maxQueuedLines = 4096
	// logFlushTimeout is how long an exiting server waits for the queued lines to be written.
	logFlushTimeout = time.Second
)

// logQueue is an io.Writer that never blocks. It passes log lines on to a writer that may block, such as a pipe that is
// not being read. Lines beyond maxQueuedLines are dropped and counted. A failed write loses only its own line.
type logQueue struct {
	out   io.Writer
	lines chan []byte
	done  chan struct{}

	mu      sync.Mutex
	closed  bool
	dropped uint64 // lines dropped since the last warning about it
}

// newLogQueue starts a goroutine that writes the queued lines to out until Close.
func newLogQueue(out io.Writer) *logQueue {
	q := &logQueue{out: out, lines: make(chan []byte, maxQueuedLines), done: make(chan struct{})}
	go q.run()
	return q
}

// Write queues a copy of one log line. It reports success even if it drops the line because the queue is full or
// closed.
func (q *logQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return len(line), nil
	}
	select {
	case q.lines <- append([]byte(nil), line...):
	default:
		q.dropped++
	}
	return len(line), nil
}

// run writes the queued lines, and a warning after lines were dropped, until the queue is closed.
func (q *logQueue) run() {
	defer close(q.done)
	for line := range q.lines {
		_, _ = q.out.Write(line) // there is nowhere to report a failure
		q.mu.Lock()
		n := q.dropped
		q.dropped = 0
		q.mu.Unlock()
		if n > 0 {
			_, _ = fmt.Fprintf(q.out, `{"level":"WARN","msg":"Log messages were dropped: the log reader is too slow.",`+
				`"event":"log_lines_dropped","lines":%d}`+"\n", n)
		}
	}
}

// Close stops accepting lines and waits for the queued ones to be written. It waits at most logFlushTimeout, so that a
// stalled reader cannot keep the server from exiting.
func (q *logQueue) Close() {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.lines)
	}
	q.mu.Unlock()
	select {
	case <-q.done:
	case <-time.After(logFlushTimeout):
	}
}
