package table

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/cmd/meridian/internal/migrate/undo"
)

// keptChanges are those that an undo file has, by their keys; of two of one row the last.
func keptChanges(t *testing.T, file undo.File) map[string]undo.Change {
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

// When a row is replaced, what it held is in the undo file, also where it is read and moved once more.
func TestRowsAreKeptBeforeTheyAreReplaced(t *testing.T) {
	f := newFake("a", "b", "c", "d", "e")
	journalFile := journalPath(t)
	name := f.table(t).Name()
	seen := map[string]int{}
	f.before = func(call int, changes []change) error {
		kept := keptChanges(t, undo.File{Path: undo.Path(journalFile), Input: name})
		for _, c := range changes {
			if k := kept[c.Key]; !bytes.Equal(k.Before, c.Before) || !bytes.Equal(k.After, c.After) {
				t.Errorf("call %d: %q becomes %q, and what is kept is %+v", call, c.Before, c.After, k)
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
		t.Errorf(`replaced: %v; want len(seen) = 5 and seen["02"] = 2`, seen)
	}
}

// A row is not replaced if what it holds cannot be kept.
func TestNoRowIsReplacedThatIsNotKept(t *testing.T) {
	f := newFake("a", "b", "c")
	journalFile := journalPath(t)
	table := f.table(t)
	method := smallBatches{batch: 2}
	medium := table.NewStore(method, migrate.Rules{}, table.Name(), undo.Path(journalFile))
	method.before = func(rows []*rowfile.Row) error {
		if rows[0].Number == 1 {
			return medium.undo.Close() // from here on the disk takes no more of it
		}
		return nil
	}
	last, err := migrate.Run(t.Context(), migrate.Config{
		Header: journal.Header{Method: "marker", Input: table.Name()}, Journal: journalFile, Method: method, CheckpointInterval: 1, Parallel: 1, Store: medium,
	})
	if !errors.Is(err, os.ErrClosed) || last.Rows != 0 || f.calls != 0 {
		t.Errorf("%+v, %d calls, %v; want os.ErrClosed, Rows = 0 and calls = 0", last, f.calls, err)
	}
	f.wantBlobs(t, "a", "b", "c")
}
