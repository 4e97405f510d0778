package table

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// fake is an in-memory database table whose primary keys are two-digit integers.
type fake struct {
	mu   sync.Mutex // held during each statement
	rows map[string]record
	size int // rows per page
	// outside has the keys of rows that no longer match the migration's WHERE clause.
	outside map[string]bool
	// ignored has the keys of rows whose writes a trigger silently discards.
	ignored map[string]bool
	// before is called before each write (swap), with its number from 1 on. If it returns an error, the write fails
	// with that error and changes nothing.
	before func(call int, changes []change) error
	// after is called after each write. If it returns an error, the caller gets that error although the rows were
	// written.
	after func(call int) error
	// beforeRead and beforeFind are called before each page and each lookup. An error is returned to the caller.
	beforeRead func(pageRequest) error
	beforeFind func(keys []string) error
	locked     func(key string) bool // reports whether another transaction has locked a row
	where      string
	writeErr   error // the result of checkWritable
	layout     layout
	probed     func() // called by checkWritable
	calls      int    // the number of writes
	reads      int    // the number of pages read
	asked      []int  // the number of rows that each read requested
}

var (
	errBusy = errors.New("deadlock")
	errLost = errors.New("connection lost")
	errRow  = errors.New("violates a constraint")
	errCut  = errors.New("canceling statement")
	errCode = errors.New("a code of its own")
)

func (f *fake) page(_ context.Context, request pageRequest) (p page, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	f.asked = append(f.asked, request.rows)
	if f.beforeRead != nil {
		if err := f.beforeRead(request); err != nil {
			return p, err
		}
	}
	size := 0
	examined := 0
	for _, key := range f.keys() {
		if request.after != nil && key <= *request.after {
			continue
		}
		examined++
		if r := f.rows[key]; !f.outside[key] {
			size += r.bytes()
			p.cut = size > maxPageBytes && len(p.records) > 0
			if p.cut {
				p.last = &p.records[len(p.records)-1].key
				return p, nil
			}
			p.records = append(p.records, r)
		}
		if len(p.records) == request.rows || examined == request.window {
			p.last = &key
			break
		}
	}
	return p, nil
}

func (f *fake) keys() []string {
	var keys []string
	for key := range f.rows {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

func (f *fake) find(_ context.Context, keys []string) ([]*record, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.beforeFind != nil {
		if err := f.beforeFind(keys); err != nil {
			return nil, err
		}
	}
	found := make([]*record, len(keys))
	for i, key := range keys {
		if r, exists := f.rows[key]; exists {
			r.meets = !f.outside[key]
			found[i] = &r
		}
	}
	return found, nil
}

func (f *fake) swap(_ context.Context, changes []change, guarded bool) ([]swapStatus, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls++
	if f.before != nil {
		if err := f.before(f.calls, changes); err != nil {
			return nil, err
		}
	}
	altered := map[string]string{}
	for _, c := range changes {
		r := f.rows[c.Key]
		if f.ignored[c.Key] && !c.withheld && f.layout.compare(c.Change, &r) == undo.StateBefore {
			altered[c.Key] = `"wrapped"`
		}
	}
	if len(altered) > 0 {
		return nil, &alteredError{columns: altered}
	}
	applied := make([]swapStatus, len(changes))
	for i, c := range changes {
		r, exists := f.rows[c.Key]
		if !exists || f.locked != nil && f.locked(c.Key) {
			continue
		}
		applied[i] = swapUnchanged
		isGuardMet := !guarded || !f.outside[c.Key] && r.to.text() == c.to
		if !c.withheld && f.layout.compare(c.Change, &r) == undo.StateBefore && isGuardMet {
			r.blob = []byte(f.layout.columnValue(c.Change, c.After))
			r.size = int64(len(r.blob))
			f.rows[c.Key] = r
			applied[i] = swapApplied
		}
	}
	if f.after != nil {
		if err := f.after(f.calls); err != nil {
			return nil, err
		}
	}
	return applied, nil
}

func (f *fake) put(key, blob string) {
	f.rows[key] = record{key: key, size: int64(len(blob)), blob: []byte(blob)}
}

func (f *fake) checkWritable(context.Context) error {
	if f.probed != nil {
		f.probed()
	}
	return f.writeErr
}

func (f *fake) classify(err error) errorClass {
	switch {
	case errors.Is(err, errBusy):
		return classConflict
	case errors.Is(err, errCut):
		return classCanceled
	case errors.Is(err, errLost):
		return classConnection
	case errors.Is(err, errRow):
		return classRow
	case errors.Is(err, errCode):
		return classUnknown
	}
	return classifyCommon(err)
}

func (f *fake) part(_ context.Context, key string, index int64) ([]byte, error) {
	blob := f.rows[key].blob
	rest := blob[min(len(blob), int(index)*partLength):]
	return rest[:min(len(rest), partLength)], nil
}

func (f *fake) mayHaveTriggers() bool { return false }

func (f *fake) dropConnections() {}
func (f *fake) close()           {}

// newFake returns a fake database whose rows have the keys 01, 02 and so on.
func newFake(blobs ...string) *fake {
	f := &fake{rows: map[string]record{}, outside: map[string]bool{}, size: 3, layout: layout{name: `"t"`, blobKind: kindBytes}}
	for i, blob := range blobs {
		f.put(string([]byte{'0' + byte((i+1)/10), '0' + byte((i+1)%10)}), blob)
	}
	return f
}

// table returns a new Table over the fake, as a new process would have.
func (f *fake) table(t testing.TB) *Table {
	t.Helper()
	source, err := ParseSource("postgres://host/db")
	if err != nil {
		t.Fatal(err)
	}
	return &Table{source: source, spec: Spec{Page: f.size, Blob: "wrapped", Where: f.where}, db: f, layout: f.layout}
}

// run migrates the fake's rows.
func (f *fake) run(t testing.TB, journalFile string, method migrate.Method) (journal.Checkpoint, error) {
	t.Helper()
	return migrate.Run(t.Context(), f.config(t, journalFile, method))
}

// config returns the configuration of a run over the fake's rows.
func (f *fake) config(t testing.TB, journalFile string, method migrate.Method) migrate.Config {
	t.Helper()
	table := f.table(t)
	store := table.NewStore(method, migrate.Rules{}, table.Name(), undo.Path(journalFile))
	store.batchRows = method.BatchSize() // Each batch is then one write, so tests can count batches by their writes.
	return migrate.Config{
		Header: journal.Header{Method: "marker", Input: table.Name()}, Journal: journalFile, Method: method,
		CheckpointInterval: 1, Parallel: 1, Store: store, CountNeedSource: countUnmarked,
	}
}

// wantBlobs fails the test unless the rows hold these blobs.
func (f *fake) wantBlobs(t testing.TB, want ...string) {
	t.Helper()
	var got []string
	for _, key := range f.keys() {
		got = append(got, string(f.rows[key].blob))
	}
	if !slices.Equal(got, want) {
		t.Errorf("rows hold %q, want %q", got, want)
	}
}
