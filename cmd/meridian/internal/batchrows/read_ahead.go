package batchrows

import (
	"context"

	"golang.org/x/sync/semaphore"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
)

const (
	// rowOverheadBytes is counted for each row in addition to its size, so that one limit bounds both rows and bytes.
	rowOverheadBytes  = 1 << 10
	maxReadAheadBytes = maxRowsInFlight * rowOverheadBytes
)

// readAhead reads rows while requests are in flight, so that even a pipe has the rows for the next requests ready.
type readAhead struct {
	chunks    chan chunk // ends with a chunk that has an error
	space     *semaphore.Weighted
	interrupt func()
}

// chunk holds the rows that have arrived together. They are valid even if there is an error.
type chunk struct {
	objects []*rowfile.Object
	size    int64 // at most maxReadAheadBytes
	err     error
}

// startReadAhead starts to read objects. interrupt must make a read that waits for input fail.
func startReadAhead(objects *rowfile.ObjectReader, interrupt func()) *readAhead {
	a := &readAhead{
		chunks:    make(chan chunk, maxRowsInFlight),
		space:     semaphore.NewWeighted(maxReadAheadBytes),
		interrupt: interrupt,
	}
	go func() {
		defer close(a.chunks)
		for {
			c := readChunk(objects)
			_ = a.space.Acquire(context.Background(), c.size) // fails only if the context ends
			a.chunks <- c
			if c.err != nil {
				return
			}
		}
	}()
	return a
}

// readChunk waits for one row, and returns it with the rows that can be read without waiting.
func readChunk(objects *rowfile.ObjectReader) (c chunk) {
	for len(c.objects) == 0 || len(c.objects) < protocol.MaxBatchItems && objects.Ready() {
		object, err := objects.Next()
		if err != nil {
			c.err = err
			break
		}
		c.objects = append(c.objects, object)
		c.size = min(c.size+int64(object.Size())+rowOverheadBytes, maxReadAheadBytes)
	}
	return c
}

// take waits for one row, and returns all rows that have been read. A slow producer thus gets each row back
// immediately. The rows are valid even if there is an error, which ends the input.
func (a *readAhead) take() (objects []*rowfile.Object, err error) {
	for range max(1, len(a.chunks)) {
		c := <-a.chunks
		a.space.Release(c.size)
		objects = append(objects, c.objects...)
		err = c.err
	}
	return objects, err
}

// stop ends the reading, and wipes the rows that were not taken.
func (a *readAhead) stop() {
	a.interrupt()
	for c := range a.chunks {
		a.space.Release(c.size)
		for _, object := range c.objects {
			object.Wipe()
		}
	}
}
