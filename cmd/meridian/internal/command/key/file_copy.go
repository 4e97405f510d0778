package key

import (
	"cmp"
	"context"
	"io"
)

// The buffers of copyOverlapped. Together they fit into a processor's cache.
const (
	copyBuffers     = 4
	copyBufferBytes = 256 << 10
)

// untilCanceled returns the error of work, or that of ctx as soon as ctx is canceled. A read of stdin or a write to
// stdout cannot be interrupted, so work may then keep running until the process exits.
func untilCanceled(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		// Ctrl-C also kills the program that feeds a pipe, which looks like the end of the input.
		return cmp.Or(ctx.Err(), err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// copyOverlapped is like io.Copy, but reads ahead on another goroutine, so that a cipher in src runs while dst writes.
// It calls onWritten after each write. If a write fails, it does not wait for a read that is in progress.
func copyOverlapped(ctx context.Context, dst io.Writer, src io.Reader, onWritten func(n int)) error {
	type chunk struct {
		data []byte
		err  error // follows the data
	}
	filled := make(chan chunk, copyBuffers)
	free := make(chan []byte, copyBuffers)
	defer close(free)
	for range copyBuffers {
		free <- make([]byte, copyBufferBytes)
	}
	go func() {
		for buffer := range free {
			n, err := fill(buffer, src)
			filled <- chunk{buffer[:n], err}
			if err != nil {
				return
			}
		}
	}()
	for {
		next := <-filled
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := dst.Write(next.data)
		onWritten(n)
		switch {
		case err != nil:
			return err
		case next.err == io.EOF:
			return nil
		case next.err != nil:
			return next.err
		}
		free <- next.data
	}
}

// fill reads until the buffer is full or src fails. Unlike io.ReadFull, it returns the error of src unchanged.
func fill(buffer []byte, src io.Reader) (int, error) {
	filled := 0
	for filled < len(buffer) {
		n, err := src.Read(buffer[filled:])
		filled += n
		if err != nil {
			return filled, err
		}
	}
	return filled, nil
}
