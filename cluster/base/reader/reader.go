// Package reader has wrappers of [io.Reader] that count its bytes, or let a context interrupt it.
package reader

import (
	"context"
	"io"
	"sync/atomic"
)

// Counting counts the bytes that are read from Input.
type Counting struct {
	Input io.Reader
	Bytes atomic.Int64
	Err   error // the last error of Input other than io.EOF
}

func (c *Counting) Read(p []byte) (int, error) {
	n, err := c.Input.Read(p)
	c.Bytes.Add(int64(n))
	if err != nil && err != io.EOF {
		c.Err = err
	}
	return n, err
}

// Interruptible returns a reader of input that fails as soon as ctx ends. A read of a pipe or terminal cannot be
// canceled, so a goroutine does it. That starts at once, and outlives ctx until its current read returns.
func Interruptible(ctx context.Context, input io.Reader) io.Reader {
	const bufferBytes = 256 << 10
	from, to := io.Pipe()
	context.AfterFunc(ctx, func() { _ = to.CloseWithError(ctx.Err()) }) // never fails
	go func() {
		buffer := make([]byte, bufferBytes)
		defer clear(buffer) // the input may hold plaintexts
		_, err := io.CopyBuffer(to, input, buffer)
		_ = to.CloseWithError(err) // never fails
	}()
	return from
}
