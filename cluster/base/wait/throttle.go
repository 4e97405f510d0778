package wait

import (
	"context"
	"io"
	"time"
)

const (
	// pauseRatio is the length of a pause as a multiple of the time that the preceding burst took.
	pauseRatio = 4
	// maxPausePerMiB bounds the pauses, so that a disk or network that is already slow does not make a copy endless.
	maxPausePerMiB = 200 * time.Millisecond
)

type throttledWriter struct {
	ctx   context.Context
	w     io.Writer
	burst int
	idle  func() bool

	written    int // bytes since the last pause
	burstStart time.Time
}

// Throttle returns a writer that pauses after every burst bytes, for a multiple of the time that they took. A
// background copy thus leaves most of a core and of the disk to requests. It does not pause while idle returns true.
// Once ctx is cancelled, the write that completes a burst fails.
func Throttle(ctx context.Context, w io.Writer, burst int, idle func() bool) io.Writer {
	return &throttledWriter{ctx: ctx, w: w, burst: burst, idle: idle, burstStart: time.Now()}
}

// Write writes b and, after each full burst, pauses in proportion to the time that the burst took, unless idle reports
// true. It checks the context only at the end of a burst.
func (t *throttledWriter) Write(b []byte) (int, error) {
	n, err := t.w.Write(b)
	t.written += n
	if err != nil || t.written < t.burst {
		return n, err
	}
	t.written = 0
	if !t.idle() {
		pause := min(pauseRatio*time.Since(t.burstStart), maxPausePerMiB*time.Duration(t.burst)>>20)
		_ = Sleep(t.ctx, pause, nil) // the context's error is returned below
	}
	t.burstStart = time.Now()
	return n, t.ctx.Err()
}
