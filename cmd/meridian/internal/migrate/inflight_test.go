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

	"meridian/cmd/meridian/internal/migrate/migratetest"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// standstill starts a run whose first batch is held back, and calls look once all behind it has come as far as it can. Then
// it lets the first go, and fails unless every row is moved.
func standstill(t *testing.T, rows int64, first *blockingMethod, cfg Config, look func()) {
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

// The rows under way hold 64 MiB at the most, about, and that much if there are enough of them.
func TestRowsUnderWayHoldSoManyBytes(t *testing.T) {
	const (
		bound = 64 << 20 // as the page about migrations says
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
		standstill(t, rows, first, Config{Method: w, Store: w, Parallel: rows}, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.now > bound || w.now < bound-MaxBatchBytes-1<<20 { // one more batch would be too much
				t.Errorf("%d bytes are under way, want nearly %d", w.now, bound)
			}
		})
		if w.most > bound || w.now != 0 {
			t.Errorf("%d bytes were under way at the most, and %d are in the end; want most <= %d and now = 0",
				w.most, w.now, bound)
		}
	})
}

// counting is a way and a medium that count the rows that are read and those that are given to the way.
type counting struct {
	Method
	RowStore
	read, moved atomic.Int64
}

func (c *counting) Next(ctx context.Context) (*rowfile.Row, error) {
	row, err := c.RowStore.Next(ctx)
	if err == nil {
		c.read.Add(1)
	}
	return row, err
}

func (c *counting) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	c.moved.Add(int64(len(rows)))
	return c.Method.Move(ctx, rows)
}

// Behind a batch that is late, so many wait to be written as two rounds of calls bring, and no more are read.
func TestBatchesUnderWayAreBounded(t *testing.T) {
	const rows = 200
	for _, parallel := range []int64{3, 8} {
		synctest.Test(t, func(t *testing.T) {
			input := strings.Repeat(`{"ciphertext":"QUFBQQ=="}`+"\n", rows)
			first := &blockingMethod{Method: &migratetest.Mirror{Size: 1}, release: make(chan struct{})}
			c := &counting{Method: first, RowStore: NewStream(strings.NewReader(input), io.Discard, jsonLines)}
			standstill(t, rows, first, Config{Method: c, Store: c, Parallel: int(parallel)}, func() {
				want := 2*parallel + 2 // the late one, and one that waits for a place behind the others
				if read, moved := c.read.Load(), c.moved.Load(); read != want || moved != want {
					t.Errorf("%d at once: %d batches were read and %d moved, want %d", parallel, read, moved, want)
				}
			})
		})
	}
}
