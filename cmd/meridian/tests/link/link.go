// Package link simulates the distance between two machines. It adds a delay, and does not limit the bandwidth.
package link

import (
	"bytes"
	"errors"
	"io"
	"time"
)

const (
	maxChunkSize      = 64 << 10
	maxChunksInFlight = 1 << 14
)

// Copy copies src to dst until either fails or src ends. The data of each Read is passed to one Write after the delay,
// so packets keep their boundaries. After a failed Write, the caller must close src.
func Copy(dst io.Writer, src io.Reader, delay time.Duration) error {
	type chunk struct {
		data []byte
		err  error
		due  time.Time
	}
	inFlight := make(chan chunk, maxChunksInFlight)
	done := make(chan struct{})
	defer close(done)
	go func() {
		buffer := make([]byte, maxChunkSize)
		for {
			n, err := src.Read(buffer)
			select {
			case inFlight <- chunk{data: bytes.Clone(buffer[:n]), err: err, due: time.Now().Add(delay)}:
			case <-done:
				return
			}
			if err != nil {
				return
			}
		}
	}()
	for {
		c := <-inFlight
		time.Sleep(time.Until(c.due))
		if len(c.data) > 0 {
			if _, err := dst.Write(c.data); err != nil {
				return err
			}
		}
		if errors.Is(c.err, io.EOF) {
			return nil
		}
		if c.err != nil {
			return c.err
		}
	}
}
