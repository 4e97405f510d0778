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

	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/migratetest"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/store/storetest/memdir"
)

// numbered are the columns of a run whose rows need not keep their order.
var numbered = func() rowfile.Columns { c := rowfile.DefaultColumns; c.Numbered = true; return c }()

// unorderedConfig is a run whose rows need not keep their order.
func unorderedConfig(t *testing.T, dir string, input []byte, method Method) Config {
	t.Helper()
	cfg := testConfig(t, dir, input, method)
	cfg.Unordered = true
	cfg.Store = NewFiles(bytes.NewReader(input), filepath.Join(dir, "out"), func(r io.Reader) (rowfile.Format, error) { return rowfile.NewJSONLines(r, numbered), nil })
	return cfg
}

var inputRow = regexp.MustCompile(`,"input_row":(\d+)`)

// sorted puts the rows of an output into the order of the input, without their numbers. Broken rows come last.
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

// pairUp is a way whose calls wait for one another two by two, and of whose pairs the first to come is the last to end.
type pairUp struct {
	Method
	waiting chan chan struct{}
}

func (p *pairUp) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	turn := make(chan struct{})
	select {
	case p.waiting <- turn: // another call is there to take it
		<-turn
	case other := <-p.waiting:
		defer close(other)
	case <-time.After(time.Millisecond): // none is: the order has no meaning here
	}
	return p.Method.Move(ctx, rows)
}

// A run whose rows need not keep their order writes every row once, however often it is killed and whatever of its files
// came to the disk, and each says which it was.
func TestUnorderedRun(t *testing.T) {
	t.Parallel()
	input := testInput(400)
	ordered, _ := referenceRun(t, input)
	broken := "broken\n" // such rows have no number, and sorted has them last
	want := strings.ReplaceAll(string(ordered), broken, "") + strings.Repeat(broken, strings.Count(string(ordered), broken))
	out := false // of order, once at least
	for seed := range uint64(migratetest.Seeds(40)) {
		random := rand.New(rand.NewPCG(seed, 2))
		dir := memdir.New(t)
		runWithKills(t, random, dir, 12, 25, func(method *migratetest.Mirror) Config {
			method.Size = 1 + random.IntN(9)
			cfg := unorderedConfig(t, dir, input, &pairUp{method, make(chan chan struct{})})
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
		out = out || !inOrder
	}
	if !out {
		t.Error("all rows kept their order")
	}
}

// blockingMethod is a transfer method that blocks the batch with the first row until release is closed, and then
// returns err.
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

// As long as an earlier row is not written there is no checkpoint; where it cannot be moved, those behind it do not count.
func TestUnorderedRunCountsFromTheBeginning(t *testing.T) {
	input := testInput(100)
	lost := errors.New("no node answers")
	for name, want := range map[string]error{"moved late": nil, "not moved": lost} {
		t.Run(name, func(t *testing.T) {
			dir := memdir.New(t)
			method := &blockingMethod{Method: &migratetest.Mirror{Size: 10}, release: make(chan struct{}), err: want}
			cfg := unorderedConfig(t, dir, input, method)
			written := int64(0)
			cfg.Store = &watched{RowStore: cfg.Store, wrote: func(rows []*rowfile.Row) {
				if written == 0 && rows[0].Number > 1 {
					close(method.release) // the others did not wait for the first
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
			if last, err = Run(t.Context(), unorderedConfig(t, dir, input, &migratetest.Mirror{Size: 10})); err != nil || !last.Done || last.Rows != 100 {
				t.Fatalf("Run returned %+v, %v; want Done = true, Rows = 100 and no error", last, err)
			}
			output, err := os.ReadFile(filepath.Join(dir, "out"))
			if n := bytes.Count(output, []byte("\n")); err != nil || n != 100 {
				t.Errorf("got %d rows, %v; want 100 and no error", n, err)
			}
		})
	}
}

// watched is a medium that tells what is written.
type watched struct {
	RowStore
	wrote func(rows []*rowfile.Row)
}

func (w *watched) Write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	if len(rows) > 0 {
		w.wrote(rows)
	}
	return w.RowStore.Write(ctx, rows, outcomes)
}

// A run that ends because too many rows failed, or because it was asked to, has what it wrote in a checkpoint, and goes on.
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
			t.Fatalf("%s: Run returned %+v, %v; "+
				"want either ErrTooManyFailures or ErrStopped, Done = false and Rows != 0", name, last, err)
		}
		if last, err = Run(t.Context(), unorderedConfig(t, dir, input, &migratetest.Mirror{Size: 5})); err != nil || !last.Done || last.Rows != 300 {
			t.Fatalf("%s: Run returned %+v, %v; want Done = true, Rows = 300 and no error", name, last, err)
		}
		output, err := os.ReadFile(filepath.Join(dir, "out"))
		if n := bytes.Count(output, []byte("\n")); err != nil || n != 300 {
			t.Errorf("%s: got %d rows, %v; want n = 300 and no error", name, n, err)
		}
	}
}

// An early row that is not done lets only so many others by.
func TestOrderBoundsHowFarRowsGetApart(t *testing.T) {
	const size = 500
	queue := make(chan *batch, 1000)
	for i := range int64(cap(queue)) {
		b := &batch{seq: i + 1, rows: make([]*rowfile.Row, size), done: make(chan struct{})}
		if i > 0 {
			close(b.done)
		}
		queue <- b
	}
	due := make(chan time.Time)
	close(due)
	o := newSequencer(queue, true)
	written := 0
	for b := o.next(nil); b != nil && len(o.pending) > 0 && o.hasCapacity(); b = o.next(nil) {
		written++
	}
	if got := o.rows; got != maxAhead || written != maxAhead/size-2 {
		t.Errorf("%d rows taken, %d batches written; want %d and written = %d", got, written, maxAhead, maxAhead/size-2)
	}
	for range 3 {
		if b := o.next(due); b != nil && o.rows > maxAhead {
			t.Fatalf("batch %d was taken", b.seq)
		}
	}
	close(o.pending[0].done)
	if b := o.next(nil); b == nil || b.seq != 1 {
		t.Errorf("%+v; want the first", b)
	}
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

// What is done is written together, up to so many rows, and in order where it has one; an error stays for later.
func TestOrderJoinsBatches(t *testing.T) {
	for _, unordered := range []bool{false, true} {
		queue := make(chan *batch, 20)
		batches := make([]*batch, 10)
		for i := range batches {
			b := &batch{seq: int64(i + 1), rows: make([]*rowfile.Row, 2), outcomes: make([]rowfile.Outcome, 2), others: 1, position: journal.Position{Input: int64(i + 1)}, done: make(chan struct{})}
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
		if o.mergeFinished(b, 5); len(b.rows) != 6 || b.others != 3 || b.seq != 3 || b.position.Input != 3 {
			t.Errorf("unordered %t: the first are %+v; "+
				"want len(b.rows) = 6, others = 3, seq = 3 and position.Input = 3", unordered, b)
		}
		b = o.next(nil)
		o.mergeFinished(b, 100)
		want := int64(4) // the next is not done
		if unordered {
			want = 7
		}
		if b.seq != want || b.last || len(b.outcomes) != int(want-3)*2-map[bool]int{true: 2}[unordered] {
			t.Errorf("unordered %t: up to %d, %d outcomes", unordered, b.seq, len(b.outcomes))
		}
		close(batches[4].done)
		if b = o.next(nil); b.seq != 5 {
			t.Errorf("unordered %t: %d; want the one that was waited for", unordered, b.seq)
		}
		if o.mergeFinished(b, 100); !unordered && b.seq != 7 {
			t.Errorf("in order: up to %d", b.seq)
		}
		if b = o.next(nil); b.seq != 8 || b.err == nil {
			t.Errorf("unordered %t: %d, %v; want the error", unordered, b.seq, b.err)
		}
	}
}

// gathering is a medium that wants many rows at once.
type gathering struct{ RowStore }

func (gathering) WriteBatchSize() int { return 50 }

// A run over such a medium ends as any other, however often it is killed.
func TestGatheringRun(t *testing.T) {
	t.Parallel()
	input := testInput(400)
	want, _ := referenceRun(t, input)
	for seed := range uint64(migratetest.Seeds(20)) {
		random := rand.New(rand.NewPCG(seed, 3))
		dir := memdir.New(t)
		runWithKills(t, random, dir, 6, 150, func(method *migratetest.Mirror) Config {
			method.Size = 1
			cfg := testConfig(t, dir, input, method)
			cfg.Store = gathering{cfg.Store}
			return cfg
		})
		if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: the output differs from that of an undisturbed run, %v", seed, err)
		}
	}
}

// A run that ends before its input does waits for no more of it, and says once why.
func TestRunEndsWhileTheInputWaits(t *testing.T) {
	for _, unordered := range []bool{false, true} {
		reader, writer := io.Pipe()
		go func() { _, _ = writer.Write(bytes.Repeat([]byte("broken\n"), 30)) }() // and then nothing; an error is the end of the test
		cfg := unorderedConfig(t, memdir.New(t), nil, &migratetest.Mirror{Size: 5})
		cfg.Unordered, cfg.MaxFailures = unordered, 3
		cfg.Store = NewStream(reader, io.Discard, jsonLines)
		cfg.Journal = ""
		cfg.Stop = func() { _ = reader.CloseWithError(io.ErrClosedPipe) }
		if last, err := Run(t.Context(), cfg); !errors.Is(err, ErrTooManyFailures) || last.Counts.Failed < 4 {
			t.Errorf("unordered %t: Run returned %+v, %v; want ErrTooManyFailures and Counts.Failed >= 4",
				unordered, last, err)
		}

		lost := errors.New("no node answers")
		cfg = unorderedConfig(t, memdir.New(t), testInput(3000), &migratetest.Mirror{Size: 5, Before: func(int64) error { return lost }})
		cfg.Unordered, cfg.Parallel = unordered, 16
		if _, err := Run(t.Context(), cfg); !errors.Is(err, lost) || strings.Count(err.Error(), lost.Error()) != 1 {
			t.Errorf("unordered %t: Run returned %v; "+
				"want the error %v and strings.Count(err.Error(), lost.Error()) = 1", unordered, err, lost)
		}
	}
}

// Where nobody goes on behind a checkpoint, all that was written counts, and is still not the whole: the end of the input
// was written here, and the first rows were not.
func TestUnorderedStreamCountsWhatItWrote(t *testing.T) {
	var out bytes.Buffer
	method := &blockingMethod{Method: &migratetest.Mirror{Size: 10}, release: make(chan struct{}), err: errors.New("no node answers")}
	cfg := Config{Header: testHeader, Method: method, Unordered: true}
	written := 0
	cfg.Store = &watched{RowStore: NewStream(bytes.NewReader(testInput(100)), &out, jsonLines), wrote: func(rows []*rowfile.Row) {
		if written += len(rows); written == 90 {
			close(method.release)
		}
	}}
	last, err := Run(t.Context(), cfg)
	if !errors.Is(err, method.err) || last.Done || last.Rows != 90 || bytes.Count(out.Bytes(), []byte("\n")) != 90 {
		t.Errorf("%+v, %d written, %v; "+
			"want the error %v, Done = false, Rows = 90 and bytes.Count(out.Bytes(), []byte(\"\n\")) = 90",
			last, written, err, method.err)
	}
}

// When a checkpoint is due nothing is written any more but what it waits for.
func TestOrderPauses(t *testing.T) {
	queue := make(chan *batch, 10)
	batches := make([]*batch, 6)
	for i := range batches {
		batches[i] = &batch{seq: int64(i + 1), rows: make([]*rowfile.Row, 1), done: make(chan struct{})}
		queue <- batches[i]
	}
	o := newSequencer(queue, true)
	for _, i := range []int{2, 3} { // the first two are not done
		close(batches[i].done)
		b := o.next(nil)
		o.written = max(o.written, b.seq)
	}
	o.pausing = !o.isContiguous()
	close(batches[4].done)
	close(batches[1].done)
	if b := o.next(nil); b != batches[1] || o.isContiguous() {
		t.Errorf("batch %d, whole %t; want the second", b.seq, o.isContiguous())
	}
	due := make(chan time.Time)
	close(due)
	if b := o.next(due); b != nil {
		t.Errorf("batch %d was written though a checkpoint is due; want b = nil", b.seq)
	}
	close(batches[0].done)
	if b := o.next(nil); b != batches[0] || !o.isContiguous() {
		t.Errorf("batch %d, whole %t; want the first, and then a checkpoint", b.seq, o.isContiguous())
	}
	o.pausing = false
	if b := o.next(nil); b != batches[4] {
		t.Errorf("batch %d; want the fifth", b.seq)
	}
}
