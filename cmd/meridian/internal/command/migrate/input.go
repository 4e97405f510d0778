package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"meridian/cluster/base/reader"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// stdStream is the file name that means standard input or output.
const stdStream = "-"

// rowInput is an input file or standard input. It counts what is read, for the progress display.
type rowInput struct {
	ctx        context.Context // checked on every read: compressed input can yield empty lines for minutes
	source     io.Reader
	file       *os.File // nil for standard input
	size       int64    // in bytes; 0 if unknown
	stop       func()   // interrupts a blocked read; nil for a regular file
	read       atomic.Int64
	countsRows bool // size and read count rows, not bytes
}

// countRows makes progress count rows, out of an estimated total. It is used for tables.
func (in *rowInput) countRows(rows int64) {
	in.countsRows = true
	in.size = max(rows, 0)
}

// progress returns how much of size has been read. If the input counts rows, progress first stores rows, capped at
// size, as that amount. Otherwise it ignores rows.
func (in *rowInput) progress(rows int64) int64 {
	if in.countsRows {
		in.read.Store(min(rows, in.size))
	}
	return in.read.Load()
}

// openInput opens the INPUT argument. Waiting for a pipe or terminal ends when ctx is done.
func openInput(ctx context.Context, c *cobra.Command, path string) (*rowInput, error) {
	if path == stdStream {
		in := &rowInput{}
		in.setInterruptible(ctx, c.InOrStdin())
		return in, nil
	}
	in, err := openRowFile(ctx, path)
	return in, openError(ctx, "input", err)
}

// openError converts the failure to start reading a file to a usage error, or to an interruption if ctx is done.
func openError(ctx context.Context, what string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted; nothing was done"))
	}
	return clierr.UsageError("%s: %w", what, err)
}

// openRowFile opens a file of rows.
func openRowFile(ctx context.Context, path string) (*rowInput, error) {
	file, err := openInterruptible(ctx, path)
	if err != nil {
		return nil, err
	}
	in := &rowInput{ctx: ctx, source: file, file: file}
	info, err := file.Stat()
	switch {
	case err == nil && info.IsDir():
		_ = file.Close() // nothing was read
		return nil, fmt.Errorf("%s is a directory; use --dir for files that hold one ciphertext each", path)
	case err == nil && info.Mode().IsRegular():
		in.size = info.Size() // for the bar
	default:
		in.setInterruptible(ctx, file)
	}
	return in, nil
}

// setInterruptible makes the input read from r, which may block, in a way that in.stop or ctx can interrupt. A
// goroutine starts reading r at once.
func (in *rowInput) setInterruptible(ctx context.Context, r io.Reader) {
	ctx, in.stop = context.WithCancel(ctx)
	in.source = reader.Interruptible(ctx, r)
}

// openInterruptible opens a file but gives up when ctx is done, since opening a FIFO blocks until it has a writer. The
// open cannot be canceled, so its goroutine is then abandoned.
func openInterruptible(ctx context.Context, path string) (*os.File, error) {
	type result struct {
		file *os.File
		err  error
	}
	opened := make(chan result)
	go func() {
		file, err := os.Open(path)
		select {
		case opened <- result{file, err}:
		case <-ctx.Done():
			_ = file.Close() // the caller has given up
		}
	}()
	select {
	case r := <-opened:
		return r.file, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Read reads from the input and counts the bytes.
func (in *rowInput) Read(p []byte) (int, error) {
	if in.ctx != nil && in.ctx.Err() != nil {
		return 0, in.ctx.Err()
	}
	n, err := in.source.Read(p)
	in.read.Add(int64(n))
	return n, err
}

// Close interrupts any blocked read and closes the file, if there is one.
func (in *rowInput) Close() error {
	if in.stop != nil {
		in.stop()
	}
	if in.file == nil {
		return nil
	}
	return in.file.Close()
}
