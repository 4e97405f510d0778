package wait

import (
	"context"
	"io"
	"time"
)

const (
	restRatio = 4
	// maxRest bounds the rests of a MiB, so that a disk or a network that is slow for another reason does not make a copy endless.
	maxRest = 200 * time.Millisecond
)

type throttledWriter struct {
	ctx   context.Context
	w     io.Writer
	burst int
	idle  func() bool

	written int // since the last rest
	began   time.Time
}

// Throttle returns a writer that rests after each burst of bytes, for a multiple of the time that they took, unless idle says that
// nobody is served: calls have most of a core and of the disk for themselves. It fails once ctx has ended.
func Throttle(ctx context.Context, w io.Writer, burst int, idle func() bool) io.Writer {
	return &throttledWriter{ctx: ctx, w: w, burst: burst, idle: idle, began: time.Now()}
}

func (t *throttledWriter) Write(b []byte) (int, error) {
	n, err := t.w.Write(b)
	t.written += n
	if err != nil || t.written < t.burst {
		return n, err
	}
	t.written = 0
	if !t.idle() {
		_ = Sleep(t.ctx, min(restRatio*time.Since(t.began), maxRest*time.Duration(t.burst)>>20), nil) // its error is returned below
	}
	t.began = time.Now()
	return n, t.ctx.Err()
}
