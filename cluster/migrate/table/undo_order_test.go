package table

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// loggedChanges returns the last change that the undo log has for each row, by the row's primary key.
func loggedChanges(t *testing.T, file undo.File) map[string]undo.Change {
	t.Helper()
	r, err := undo.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	kept := map[string]undo.Change{}
	for {
		switch c, err := r.Next(); {
		case err == io.EOF:
			return kept
		case err != nil:
			t.Fatal(err)
		default:
			kept[c.Key] = c
		}
	}
}

// Each change must be in the undo log before it is written to the table. That also holds when a change is retried,
// because a concurrent write has modified its row.
func TestChangesAreLoggedBeforeTheyAreWritten(t *testing.T) {
	f := newFake("a", "b", "c", "d", "e")
	journalFile := journalPath(t)
	name := f.table(t).Name()
	seen := map[string]int{}
	f.before = func(call int, changes []change) error {
		kept := loggedChanges(t, undo.File{Path: undo.Path(journalFile), Input: name})
		for _, c := range changes {
			if k := kept[c.Key]; !bytes.Equal(k.Before, c.Before) || !bytes.Equal(k.After, c.After) {
				t.Errorf("call %d: %q becomes %q, and the undo log has %+v", call, c.Before, c.After, k)
			}
			seen[c.Key]++
		}
		if call == 1 {
			f.put("02", "of another")
		}
		return nil
	}
	if last, err := f.run(t, journalFile, smallBatches{batch: 2}); err != nil || last.Counts.Moved != 5 {
		t.Fatalf("run() returned %+v, %v; want Counts.Moved = 5 and no error", last, err)
	}
	f.wantBlobs(t, "moved:a", "moved:of another", "moved:c", "moved:d", "moved:e")
	if len(seen) != 5 || seen["02"] != 2 {
		t.Errorf(`the writes per row are %v; want 5 rows, and 02 written twice`, seen)
	}
}

func TestNoRowIsWrittenIfTheUndoLogFails(t *testing.T) {
	f := newFake("a", "b", "c")
	journalFile := journalPath(t)
	table := f.table(t)
	method := smallBatches{batch: 2}
	store := table.NewStore(method, migrate.Rules{}, table.Name(), undo.Path(journalFile))
	method.before = func(rows []*rowfile.Row) error {
		if rows[0].Number == 1 {
			return store.undo.Close() // makes every later write to the undo log fail
		}
		return nil
	}
	last, err := migrate.Run(t.Context(), migrate.Config{
		Header: journal.Header{Method: "marker", Input: table.Name()}, Journal: journalFile, Method: method,
		CheckpointInterval: 1, Parallel: 1, Store: store,
	})
	if !errors.Is(err, os.ErrClosed) || last.Rows != 0 || f.calls != 0 {
		t.Errorf("got %+v, %d writes and %v; want no rows, no writes and os.ErrClosed", last, f.calls, err)
	}
	f.wantBlobs(t, "a", "b", "c")
}
