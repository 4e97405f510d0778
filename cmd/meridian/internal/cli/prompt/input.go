package prompt

import (
	"context"
	"errors"
	"io"
	"os"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

var errCanceled = clierr.Fail(clierr.ExitInterrupted, errors.New("the input was canceled"))

// terminal is a terminal whose reads fail with errCanceled once ctx is done.
type terminal struct {
	ctx  context.Context
	file *os.File
}

// WithContext returns a reader of the terminal in that fails with ExitInterrupted once ctx is done. It returns any
// other input unchanged.
func WithContext(ctx context.Context, in io.Reader) io.Reader {
	if file, ok := in.(*os.File); ok && cliout.IsTerminal(file) {
		return terminal{ctx: ctx, file: file}
	}
	return in
}

// Interruptible is like WithContext for a caller without a context. It handles Ctrl-C and SIGTERM until stop is called.
func Interruptible(in io.Reader) (_ io.Reader, stop func()) {
	if _, hasContext := in.(terminal); hasContext || !cliout.IsTerminal(in) {
		return in, func() {}
	}
	ctx, stop := process.Interruptible(context.Background())
	return WithContext(ctx, in), stop
}

// Fd lets cliout.IsTerminal recognize t.
func (t terminal) Fd() uintptr { return t.file.Fd() }

// Read waits for input or for the end of the context. A blocked read cannot be canceled, so it gets its own buffer, and
// is abandoned until the process exits.
func (t terminal) Read(p []byte) (int, error) {
	if t.ctx.Err() != nil {
		return 0, errCanceled
	}
	typed := make([]byte, len(p))
	done := make(chan error, 1)
	go func() {
		n, err := t.file.Read(typed)
		typed = typed[:n]
		done <- err
	}()
	select {
	case err := <-done:
		defer clear(typed) // it may be a secret
		return copy(p, typed), err
	case <-t.ctx.Done():
		return 0, errCanceled
	}
}
