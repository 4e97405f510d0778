package batchrows

import (
	"context"
	"io"
	"sync/atomic"
)

// countingReader counts the bytes that were read, for the progress bar.
type countingReader struct {
	input io.Reader
	read  *atomic.Int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.input.Read(p)
	r.read.Add(int64(n))
	return n, err
}

// readUntilCanceled returns a reader of input that fails as soon as ctx ends. A read of stdin cannot be interrupted, so
// a goroutine does it, which ends after stop as soon as its current read returns.
func readUntilCanceled(ctx context.Context, input io.Reader) (_ io.Reader, stop func()) {
	const bufferBytes = 256 << 10
	reader, writer := io.Pipe()
	go func() {
		buffer := make([]byte, bufferBytes)
		defer clear(buffer)
		_, err := io.CopyBuffer(writer, input, buffer)
		writer.CloseWithError(err)
	}()
	unregister := context.AfterFunc(ctx, func() { writer.CloseWithError(ctx.Err()) })
	return reader, func() {
		unregister()
		reader.Close()
	}
}
