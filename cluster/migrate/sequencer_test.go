package migrate

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/memdir"
)

// numbered is the column layout for a migration that may write its rows in any order. Each output row has its input row
// number in the field input_row.
var numbered = func() rowfile.Columns { c := rowfile.DefaultColumns; c.Numbered = true; return c }()

// unorderedConfig configures a run that may write its rows in any order.
func unorderedConfig(t *testing.T, dir string, input []byte, method Method) Config {
	t.Helper()
	cfg := testConfig(t, dir, input, method)
	cfg.Unordered = true
	cfg.Store = NewFiles(bytes.NewReader(input), filepath.Join(dir, "out"), func(r io.Reader) (rowfile.Format, error) {
		return rowfile.NewJSONLines(r, numbered), nil
	})
	return cfg
}

var inputRow = regexp.MustCompile(`,"input_row":(\d+)`)

// sorted returns a migration's output with its rows in input order, and without the field input_row. Malformed rows,
// which lack that field, come last. The result inOrder says whether the output was already in that order.
func sorted(t *testing.T, output []byte) (text string, inOrder bool) {
	t.Helper()
	lines := strings.SplitAfter(string(output), "\n")
	number := func(line string) int {
		m := inputRow.FindStringSubmatch(line)
		if m == nil {
			return 1 << 30
		}
		n, err := strconv.Atoi(m[1])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	byNumber := func(a, b string) int { return number(a) - number(b) }
	inOrder = slices.IsSortedFunc(lines, byNumber)
	slices.SortStableFunc(lines, byNumber)
	return inputRow.ReplaceAllString(strings.Join(lines, ""), ""), inOrder
}

// reorderingMethod wraps a migration's Method. If two batches run concurrently, it makes one wait until the other has
// finished.
type reorderingMethod struct {
	Method
	waiting chan chan struct{}
}

func (p *reorderingMethod) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	turn := make(chan struct{})
	select {
	// If the send succeeds, a concurrent call has received the channel, and closes it when that call ends.
	case p.waiting <- turn:
		<-turn
	case other := <-p.waiting:
		defer close(other)
	case <-time.After(time.Millisecond): // there is no concurrent call
	}
	return p.Method.Move(ctx, rows)
}

// A run that may write rows in any order must write each row once, together with its input row number. That holds even
// if the run is killed repeatedly, and leaves half-written files each time.
func TestUnorderedRun(t *testing.T) {
	t.Parallel()
	input := testInput(400)
	ordered, _ := referenceRun(t, input)
	// Malformed rows have no row number, so the function sorted() puts them last.
	broken := "broken\n"
	want := strings.ReplaceAll(string(ordered), broken, "") + strings.Repeat(broken, strings.Count(string(ordered), broken))
	wasReordered := false
	for seed := range uint64(migratetest.Seeds(40)) {
		random := rand.New(rand.NewPCG(seed, 2))
		dir := memdir.New(t)
		runWithKills(t, random, dir, 12, 25, func(method *migratetest.Mirror) Config {
			method.Size = 1 + random.IntN(9)
			cfg := unorderedConfig(t, dir, input, &reorderingMethod{method, make(chan chan struct{})})
			cfg.Parallel = 2 + random.IntN(4)
			cfg.CheckpointInterval = time.Duration(random.IntN(3)) * 100 * time.Microsecond
			return cfg
		})
		output, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil {
			t.Fatal(err)
		}
		got, inOrder := sorted(t, output)
		if got != want {
			t.Fatalf("seed %d: the output has other rows than that of an undisturbed run", seed)
		}
		wasReordered = wasReordered || !inOrder
	}
	if !wasReordered {
		t.Error("all rows kept their order, want at least one run to reorder them")
	}
}

// blockingMethod wraps a migration's Method. It blocks the batch with the first row until the channel "release" is
// closed, and then returns the error in its field err.
type blockingMethod struct {
	Method
	release chan struct{}
	err     error
}

func (h *blockingMethod) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	if rows[0].Number == 1 {
		<-h.release
		if h.err != nil {
			return nil, h.err
		}
	}
	return h.Method.Move(ctx, rows)
}

// A checkpoint covers only an unbroken prefix of the input. If the first batch fails, later batches that were
// already written do not count, and the resumed run does not duplicate them.
func TestUnorderedCheckpointWaitsForEarlierRows(t *testing.T) {
	input := testInput(100)
	lost := errors.New("no node responds")
	for name, want := range map[string]error{"moved late": nil, "not moved": lost} {
		t.Run(name, func(t *testing.T) {
			dir := memdir.New(t)
			method := &blockingMethod{Method: &migratetest.Mirror{Size: 10}, release: make(chan struct{}), err: want}
			cfg := unorderedConfig(t, dir, input, method)
			written := int64(0)
			cfg.Store = &watchedStore{RowStore: cfg.Store, wrote: func(rows []*rowfile.Row) {
				if written == 0 && rows[0].Number > 1 {
					// A later batch was written before the first one, so let the first continue.
					close(method.release)
				}
				written += int64(len(rows))
			}}
			last, err := Run(t.Context(), cfg)
			if !errors.Is(err, want) {
				t.Fatalf("Run returned %v; want the error %v", err, want)
			}
			if want == nil {
				if !last.Done || last.Rows != 100 || written != 100 {
					t.Errorf("%+v, %d rows written; want Done = true, Rows = 100 and written = 100", last, written)
				}
				return
			}
			if last.Rows != 0 || written == 0 {
				t.Errorf("%d rows count, %d were written, and the first was not moved", last.Rows, written)
			}
			if last, err = Run(t.Context(), unorderedConfig(t, dir, input, &migratetest.Mirror{Size: 10})); err != nil ||
				!last.Done || last.Rows != 100 {
				t.Fatalf("Run returned %+v, %v; want Done = true, Rows = 100 and no error", last, err)
			}
			output, err := os.ReadFile(filepath.Join(dir, "out"))
			if n := bytes.Count(output, []byte("\n")); err != nil || n != 100 {
				t.Errorf("got %d rows, %v; want 100 and no error", n, err)
			}
		})
	}
}

// watchedStore is a row store that calls a hook for each batch that it writes.
type watchedStore struct {
	RowStore
	wrote func(rows []*rowfile.Row)
}

func (w *watchedStore) Write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	if len(rows) > 0 {
		w.wrote(rows)
	}
	return w.RowStore.Write(ctx, rows, outcomes)
}

// An unordered run that stops early, after too many failures or on cancellation, saves a checkpoint and can resume.
func TestUnorderedRunEndsEarly(t *testing.T) {
	input := testInput(300)
	for name, edit := range map[string]func(*Config, func()){
		"too many": func(c *Config, _ func()) { c.MaxFailures = 5 },
		"asked to": func(c *Config, cancel func()) {
			c.Method.(*migratetest.Mirror).Before = func(call int64) error {
				if call == 10 {
					cancel()
				}
				return nil
			}
		},
	} {
		dir := memdir.New(t)
		cfg := unorderedConfig(t, dir, input, &migratetest.Mirror{Size: 5})
		ctx, cancel := context.WithCancel(t.Context())
		edit(&cfg, cancel)
		last, err := Run(ctx, cfg)
		cancel()
		if !errors.Is(err, ErrTooManyFailures) && !errors.Is(err, ErrStopped) || last.Done || last.Rows == 0 {
			t.Fatalf("%s: Run returned %+v, %v; want ErrTooManyFailures or ErrStopped after some rows", name, last, err)
		}
		if last, err = Run(t.Context(), unorderedConfig(t, dir, input, &migratetest.Mirror{Size: 5})); err != nil ||
			!last.Done || last.Rows != 300 {
			t.Fatalf("%s: Run returned %+v, %v; want Done = true, Rows = 300 and no error", name, last, err)
		}
		output, err := os.ReadFile(filepath.Join(dir, "out"))
		if n := bytes.Count(output, []byte("\n")); err != nil || n != 300 {
			t.Errorf("%s: got %d rows, %v; want n = 300 and no error", name, n, err)
		}
	}
}

// The sequencer decides which finished batch of a migration is written next. Here every batch is finished except the
// first. An unordered sequencer lets later batches be written before the first, but stops once it has taken maxAhead
// rows from the queue. An ordered sequencer lets no batch be written before the first.
func TestSequencerLimitsHowFarRowsOvertake(t *testing.T) {
	const size = 500
	queue := make(chan *batch, 1000)
	for i := range int64(cap(queue)) {
		b := &batch{seq: i + 1, rows: make([]*rowfile.Row, size), done: make(chan struct{})}
		if i > 0 {
			close(b.done)
		}
		queue <- b
	}
	due := make(chan time.Time) // a timer that has fired, so that o.next returns nil instead of waiting
	close(due)
	o := newSequencer(queue, true)
	written := 0
	for b := o.next(nil); b != nil && len(o.pending) > 0 && o.hasCapacity(); b = o.next(nil) {
		written++
	}
	// The sequencer has taken two more batches from the queue than the loop has counted: the unfinished first batch,
	// and the batch that ended the loop.
	if got := o.rows; got != maxAhead || written != maxAhead/size-2 {
		t.Errorf("%d rows taken, %d batches written; want %d and written = %d", got, written, maxAhead, maxAhead/size-2)
	}
	for range 3 {
		if b := o.next(due); b != nil && o.rows > maxAhead {
			t.Fatalf("batch %d was taken beyond the limit", b.seq)
		}
	}
	// Once the first batch finishes, it is the next to be written.
	close(o.pending[0].done)
	if b := o.next(nil); b == nil || b.seq != 1 {
		t.Errorf("got the batch %+v, want the first", b)
	}
	// An ordered sequencer gets an unfinished batch and then a finished one. It must leave the finished one in the queue.
	ordered := newSequencer(queue, false)
	first := <-queue
	first.done = make(chan struct{})
	requeued := make(chan *batch, 2)
	requeued <- first
	requeued <- <-queue
	ordered.queue = requeued
	for ordered.newest == nil {
		ordered.next(due)
	}
	for range 20 {
		if b := ordered.next(due); b != nil || len(requeued) != 1 {
			t.Fatal("where rows keep their order, one was taken before the first was done")
		}
	}
}

// A sequencer decides which batches of a migration are written next. It merges finished batches into one write, up to a
// number of rows. An ordered sequencer stops merging at an unfinished batch, whereas an unordered one skips that batch.
// A failed batch is never merged.
func TestSequencerMergesFinishedBatches(t *testing.T) {
	for _, unordered := range []bool{false, true} {
		// There are ten batches of two rows each, numbered from 1. Batch 5 is unfinished, and batch 8 has failed.
		queue := make(chan *batch, 20)
		batches := make([]*batch, 10)
		for i := range batches {
			b := &batch{
				seq:      int64(i + 1),
				rows:     make([]*rowfile.Row, 2),
				outcomes: make([]rowfile.Outcome, 2),
				others:   1,
				position: journal.Position{Input: int64(i + 1)},
				done:     make(chan struct{}),
			}
			b.last = i == 9
			if i != 4 {
				close(b.done)
			}
			batches[i] = b
			queue <- b
		}
		close(queue)
		batches[7].err = io.ErrUnexpectedEOF
		o := newSequencer(queue, unordered)
		b := o.next(nil)
		// Asking for at least 5 rows merges three batches.
		o.mergeFinished(b, 5)
		if len(b.rows) != 6 || b.others != 3 || b.seq != 3 || b.position.Input != 3 {
			t.Errorf("unordered %t: the first write is %+v; want batches 1 to 3 merged, with 6 rows", unordered, b)
		}
		b = o.next(nil)
		o.mergeFinished(b, 100)
		wantSeq, wantOutcomes := int64(4), 2 // only batch 4, because batch 5 is unfinished
		if unordered {
			wantSeq, wantOutcomes = 7, 6 // An unordered sequencer skips batch 5, and merges batches 4, 6 and 7.
		}
		if b.seq != wantSeq || len(b.outcomes) != wantOutcomes {
			t.Errorf("unordered %t: the second write ends at batch %d with %d outcomes, want %d and %d",
				unordered, b.seq, len(b.outcomes), wantSeq, wantOutcomes)
		}
		if b.last {
			t.Errorf("unordered %t: the second write is marked as the last", unordered)
		}

		close(batches[4].done)
		b = o.next(nil)
		if b.seq != 5 {
			t.Errorf("unordered %t: got batch %d, want 5", unordered, b.seq)
		}
		o.mergeFinished(b, 100)
		if !unordered && b.seq != 7 {
			t.Errorf("ordered: merged up to batch %d, want 7", b.seq)
		}
		b = o.next(nil)
		if b.seq != 8 || b.err == nil {
			t.Errorf("unordered %t: got batch %d with %v, want batch 8 with its error", unordered, b.seq, b.err)
		}
	}
}

// bulkStore is a row store that asks for writes of 50 rows.
type bulkStore struct{ RowStore }

func (bulkStore) WriteBatchSize() int { return 50 }

// Merging batches into larger writes does not change the output, however often the run is killed.
func TestKilledRunResumesWithMergedWrites(t *testing.T) {
	t.Parallel()
	input := testInput(400)
	want, _ := referenceRun(t, input)
	for seed := range uint64(migratetest.Seeds(20)) {
		random := rand.New(rand.NewPCG(seed, 3))
		dir := memdir.New(t)
		runWithKills(t, random, dir, 6, 150, func(method *migratetest.Mirror) Config {
			method.Size = 1
			cfg := testConfig(t, dir, input, method)
			cfg.Store = bulkStore{cfg.Store}
			return cfg
		})
		if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: the output differs from that of an undisturbed run, %v", seed, err)
		}
	}
}

// A run that fails does not wait for more input. If many batches fail with the same error, it reports that once.
func TestRunEndsWhileTheInputWaits(t *testing.T) {
	for _, unordered := range []bool{false, true} {
		reader, writer := io.Pipe()
		go func() { _, _ = writer.Write(bytes.Repeat([]byte("broken\n"), 30)) }() // the pipe then stays open
		cfg := unorderedConfig(t, memdir.New(t), nil, &migratetest.Mirror{Size: 5})
		cfg.Unordered, cfg.MaxFailures = unordered, 3
		cfg.Store = NewStream(reader, io.Discard, jsonLines)
		cfg.Journal = ""
		cfg.Stop = func() { _ = reader.CloseWithError(io.ErrClosedPipe) }
		if last, err := Run(t.Context(), cfg); !errors.Is(err, ErrTooManyFailures) || last.Counts.Failed < 4 {
			t.Errorf("unordered %t: Run returned %+v, %v; want ErrTooManyFailures and Counts.Failed >= 4",
				unordered, last, err)
		}

		lost := errors.New("no node responds")
		cfg = unorderedConfig(t, memdir.New(t), testInput(3000),
			&migratetest.Mirror{Size: 5, Before: func(int64) error { return lost }})
		cfg.Unordered, cfg.Parallel = unordered, 16
		if _, err := Run(t.Context(), cfg); !errors.Is(err, lost) || strings.Count(err.Error(), lost.Error()) != 1 {
			t.Errorf("unordered %t: Run returned %q; want %q exactly once", unordered, err, lost)
		}
	}
}

// A migration that writes to a stream cannot be resumed. So it counts every row that it wrote, even if earlier rows are
// missing. Here the first batch, of 10 rows, fails after the other 90 rows were written. The migration must report
// those 90 rows, and must not count as done.
func TestUnorderedStreamCountsWhatItWrote(t *testing.T) {
	var out bytes.Buffer
	method := &blockingMethod{Method: &migratetest.Mirror{Size: 10}, release: make(chan struct{}), err: errors.New("no node responds")}
	cfg := Config{Header: testHeader, Method: method, Unordered: true}
	written := 0
	cfg.Store = &watchedStore{RowStore: NewStream(bytes.NewReader(testInput(100)), &out, jsonLines), wrote: func(rows []*rowfile.Row) {
		written += len(rows)
		if written == 90 {
			close(method.release)
		}
	}}
	last, err := Run(t.Context(), cfg)
	if !errors.Is(err, method.err) || last.Done || last.Rows != 90 {
		t.Errorf("Run returned %+v, %v; want an unfinished run of 90 rows, and the error %v", last, err, method.err)
	}
	if lines := bytes.Count(out.Bytes(), []byte("\n")); lines != 90 {
		t.Errorf("the output has %d rows, want 90", lines)
	}
}

// A migration can record a checkpoint only if the written batches are a prefix of the input, without gaps. An unordered
// sequencer normally lets batches be written as they finish. While a checkpoint is due, it must hold back each batch
// that does not fill a gap.
func TestSequencerPausesForACheckpoint(t *testing.T) {
	queue := make(chan *batch, 10)
	batches := make([]*batch, 6)
	for i := range batches {
		batches[i] = &batch{seq: int64(i + 1), rows: make([]*rowfile.Row, 1), done: make(chan struct{})}
		queue <- batches[i]
	}
	o := newSequencer(queue, true)
	// Batches 3 and 4 finish and are written, which leaves batches 1 and 2 as a gap.
	for _, i := range []int{2, 3} {
		close(batches[i].done)
		b := o.next(nil)
		o.written = max(o.written, b.seq)
	}
	// A checkpoint becomes due, and batches 5 and 2 finish. Only batch 2 may be written, because it is part of the gap.
	o.pausing = !o.isContiguous()
	close(batches[4].done)
	close(batches[1].done)
	if b := o.next(nil); b != batches[1] || o.isContiguous() {
		t.Errorf("got batch %d, contiguous: %t; want batch 2, with a gap before it", b.seq, o.isContiguous())
	}
	due := make(chan time.Time)
	close(due)
	if b := o.next(due); b != nil {
		t.Errorf("batch %d was written though a checkpoint is due; want b = nil", b.seq)
	}
	// Batch 1 finishes, and fills the gap. Batch 5 may be written only after the pause for the checkpoint.
	close(batches[0].done)
	if b := o.next(nil); b != batches[0] || !o.isContiguous() {
		t.Errorf("got batch %d, contiguous: %t; want batch 1, and no gap", b.seq, o.isContiguous())
	}
	o.pausing = false
	if b := o.next(nil); b != batches[4] {
		t.Errorf("batch %d; want the fifth", b.seq)
	}
}
