package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// A migration run stops if its failure rate exceeds MaxFailureRate, but only once it has processed MinRowsForRate rows.
// A rate of 0 means no limit. In each case the broken rows come first. The field "seen" is the number of rows that the
// run is expected to process.
func TestRunStopsAboveTheMaxFailureRate(t *testing.T) {
	input := func(rows, broken int) []byte {
		return []byte(strings.Repeat("broken\n", broken) + strings.Repeat(`{"ciphertext":"QUFB"}`+"\n", rows-broken))
	}
	for _, c := range []struct {
		rows, broken int
		rate         float64
		err          error
		seen         int64
	}{
		{rows: MinRowsForRate - 1, broken: MinRowsForRate - 1, rate: 0.001, seen: MinRowsForRate - 1},
		{rows: MinRowsForRate, broken: MinRowsForRate, rate: 1, seen: MinRowsForRate},
		// MinRowsForRate is 500, so a rate of 1% allows 5 failures at that point.
		{rows: 2 * MinRowsForRate, broken: 6, rate: 0.01, err: ErrTooManyFailures, seen: MinRowsForRate},
		{rows: 2 * MinRowsForRate, broken: 5, rate: 0.01, seen: 2 * MinRowsForRate},
		{rows: 2 * MinRowsForRate, broken: MinRowsForRate, rate: 0, seen: 2 * MinRowsForRate},
	} {
		cfg := testConfig(t, memdir.New(t), input(c.rows, c.broken), &migratetest.Mirror{Size: 1})
		cfg.MaxFailureRate, cfg.CheckpointInterval = c.rate, time.Hour
		if last, err := Run(t.Context(), cfg); !errors.Is(err, c.err) || last.Rows != c.seen {
			t.Errorf("%d of %d rows broken, limit %g: got %+v, %v; want the error %v after %d rows",
				c.broken, c.rows, c.rate, last, err, c.err, c.seen)
		}
	}
}

// rowsReader generates a large input without holding it in memory. It calls the function in its field "sample" after
// every 20,000 rows.
type rowsReader struct {
	rows, at int
	line     func(at int) string
	rest     []byte
	sample   func()
}

func (r *rowsReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		if r.at == r.rows {
			return 0, io.EOF
		}
		for range min(100, r.rows-r.at) {
			r.rest = append(r.rest, r.line(r.at)...)
			r.at++
		}
		if r.at%20_000 == 0 {
			r.sample()
		}
	}
	n := copy(p, r.rest)
	r.rest = append(r.rest[:0], r.rest[n:]...)
	return n, nil
}

// keepAllMethod is a migration Method that reports every row as migrated, but leaves its ciphertext unchanged. It uses
// large batches.
type keepAllMethod struct{}

func (keepAllMethod) BatchSize() int { return 500 }

func (keepAllMethod) Move(_ context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes := make([]rowfile.Outcome, len(rows))
	for i, row := range rows {
		outcomes[i] = rowfile.Outcome{Status: rowfile.Moved, From: "cn-a/k/v", Blob: row.Blob}
	}
	return outcomes, nil
}

// The heap does not grow over more than 100,000 rows, whether they are valid, invalid or written compressed.
func TestMemoryIsConstant(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	if migratetest.RaceEnabled {
		t.Skip("the race detector has memory of its own")
	}
	rows := tier.Size(120_000, 300_000)
	blob := strings.Repeat("QUFB", 50)
	good := func(i int) string {
		return fmt.Sprintf(`{"id":"%d","ciphertext":"%s","context":{"row":"%d"}}`+"\n", i, blob, i)
	}
	for what, c := range map[string]struct {
		line        func(i int) string
		compression rowfile.Compression
	}{
		"good rows":         {good, rowfile.Plain},
		"bad rows":          {func(i int) string { return fmt.Sprintf(`{"id":"%d","ciphertext":7}`+"\n", i) }, rowfile.Plain},
		"compressed output": {good, rowfile.Zstd},
	} {
		t.Run(what, func(t *testing.T) {
			dir := memdir.New(t)
			var first, peak uint64
			input := &rowsReader{rows: rows, line: c.line, sample: func() {
				runtime.GC()
				var m runtime.MemStats
				runtime.ReadMemStats(&m)
				if first == 0 {
					first = m.HeapAlloc
				}
				peak = max(peak, m.HeapAlloc)
			}}
			cfg := testConfig(t, dir, nil, keepAllMethod{})
			unique := (*Unique)(nil)
			files := NewFiles(input, filepath.Join(dir, "out"), func(input io.Reader) (rowfile.Format, error) {
				unique = NewUnique(rowfile.NewJSONLines(input, rowfile.DefaultColumns), Shard{}, int64(rows))
				return unique, nil
			})
			files.Compression = c.compression
			cfg.Store, cfg.CheckpointInterval = files, 100*time.Millisecond
			last, err := Run(t.Context(), cfg)
			if err != nil || last.Rows != int64(rows) {
				t.Fatalf("Run returned %+v, %v; want Rows = %v and no error", last, err, int64(rows))
			}
			if err := unique.Close(); err != nil {
				t.Error(err)
			}
			if peak > first+16<<20 {
				t.Errorf("the heap grew from %d KiB to %d KiB, want at most 16 MiB of growth", first>>10, peak>>10)
			}
			t.Logf("the heap grew from %d KiB to %d KiB", first>>10, peak>>10)
			checkListed(t, cfg.Journal, last.Counts.Failed)
		})
	}
}

// checkListed checks that a journal records every failed row. It also checks that neither the journal's summary nor any
// one of its lines lists more than a limited number of failures.
func checkListed(t *testing.T, journalPath string, failed int64) {
	t.Helper()
	seen := int64(0)
	_, history, err := journal.EachFailure(journalPath, func(journal.Failure) error { seen++; return nil })
	if err != nil || seen != failed || int64(len(history.Failures)) != min(failed, journal.MaxListed) {
		t.Errorf("%d failures listed, %d in all, want %d; %v", len(history.Failures), seen, failed, err)
	}
	text, err := os.ReadFile(journalPath)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		if n := bytes.Count(line, []byte(`"row":`)); n > journal.MaxPendingFailures+500 {
			t.Errorf("a checkpoint names %d rows; want at most %d", n, journal.MaxPendingFailures+500)
		}
	}
}

// inFlightMeter wraps both a migration's Method and its RowStore. It measures the bytes of the rows in flight: those
// that have been passed to Move, but not yet to Write.
type inFlightMeter struct {
	Method
	RowStore
	mu        sync.Mutex
	now, peak int64 // bytes
}

func (w *inFlightMeter) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	w.weigh(rows, 1)
	return w.Method.Move(ctx, rows)
}

func (w *inFlightMeter) Write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	w.weigh(rows, -1)
	return w.RowStore.Write(ctx, rows, outcomes)
}

func (w *inFlightMeter) weigh(rows []*rowfile.Row, side int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, row := range rows {
		w.now += side * int64(len(row.Text()))
	}
	w.peak = max(w.peak, w.now)
}
