package migrate

import (
	"bytes"
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
)

// runWithFirstBatchBlocked starts a migration run whose first batch blocks. Once the run can make no more progress, it
// calls the given function. It then releases the batch, and checks that every row is migrated.
func runWithFirstBatchBlocked(t *testing.T, rows int64, first *blockingMethod, cfg Config, look func()) {
	t.Helper()
	cfg.Header, cfg.CheckpointInterval = testHeader, time.Hour
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if last, err := Run(t.Context(), cfg); err != nil || last.Counts.Moved != rows {
			t.Errorf("Run returned %+v, %v; want Counts.Moved = %v and no error", last, err, rows)
		}
	}()
	synctest.Wait()
	look()
	close(first.release)
	<-ended
}

// While the first batch blocks, a run reads ahead until the rows in flight take nearly 64 MiB, and no further.
func TestBytesInFlightAreLimited(t *testing.T) {
	const (
		bound = 64 << 20 // the documented limit
		rows  = 90       // of nearly 1 MiB each
	)
	line := []byte(`{"ciphertext":"QUFBQQ==","note":"` + strings.Repeat("n", 1<<20-100) + `"}` + "\n")
	var input []io.Reader
	for range rows {
		input = append(input, bytes.NewReader(line))
	}
	synctest.Test(t, func(t *testing.T) {
		first := &blockingMethod{Method: &migratetest.Mirror{Size: 50}, release: make(chan struct{})}
		w := &inFlightMeter{Method: first, RowStore: NewStream(io.MultiReader(input...), io.Discard, jsonLines)}
		runWithFirstBatchBlocked(t, rows, first, Config{Method: w, Store: w, Parallel: rows}, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.now > bound || w.now < bound-MaxBatchBytes-1<<20 { // one more batch would be too much
				t.Errorf("%d bytes are in flight, want nearly %d", w.now, bound)
			}
		})
		if w.peak > bound {
			t.Errorf("the peak was %d bytes in flight, want at most %d", w.peak, bound)
		}
		if w.now != 0 {
			t.Errorf("%d bytes are in flight after the run, want 0", w.now)
		}
	})
}

// rowCounter wraps both a migration's Method and its RowStore. It counts the rows that are read, and those that are
// migrated.
type rowCounter struct {
	Method
	RowStore
	read, moved atomic.Int64
}

func (c *rowCounter) Next(ctx context.Context) (*rowfile.Row, error) {
	row, err := c.RowStore.Next(ctx)
	if err == nil {
		c.read.Add(1)
	}
	return row, err
}

func (c *rowCounter) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	c.moved.Add(int64(len(rows)))
	return c.Method.Move(ctx, rows)
}

// While the first batch blocks, a run queues only twice as many batches as it may run in parallel.
func TestBatchesInFlightAreLimited(t *testing.T) {
	const rows = 200
	for _, parallel := range []int64{3, 8} {
		synctest.Test(t, func(t *testing.T) {
			input := strings.Repeat(`{"ciphertext":"QUFBQQ=="}`+"\n", rows)
			first := &blockingMethod{Method: &migratetest.Mirror{Size: 1}, release: make(chan struct{})}
			c := &rowCounter{Method: first, RowStore: NewStream(strings.NewReader(input), io.Discard, jsonLines)}
			runWithFirstBatchBlocked(t, rows, first, Config{Method: c, Store: c, Parallel: int(parallel)}, func() {
				want := 2*parallel + 2 // the queued batches, the blocked one, and one that waits to be queued
				if read, moved := c.read.Load(), c.moved.Load(); read != want || moved != want {
					t.Errorf("parallelism %d: %d batches were read and %d moved, want %d", parallel, read, moved, want)
				}
			})
		})
	}
}
