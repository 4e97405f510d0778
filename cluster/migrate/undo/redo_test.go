package undo

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/runfile"
	"meridian/store/storetest/memdir"
)

// writeRun writes the undo log of a run, and a journal that lists the failed rows.
func writeRun(t *testing.T, changes []Change, failed ...string) File {
	t.Helper()
	path := filepath.Join(memdir.New(t), "journal")
	j, err := journal.Create(path, journal.Header{Input: "table"})
	if err != nil {
		t.Fatal(err)
	}
	var delta journal.Delta
	for _, id := range failed {
		delta.Failures = append(delta.Failures, journal.Failure{ID: id, Code: "Locked"})
	}
	u, err := Create(Path(path), "table")
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(u.Append(changes...), u.Sync(), u.Close(), j.Checkpoint(journal.Checkpoint{}, delta), j.Close())
	if err != nil {
		t.Fatal(err)
	}
	return File{Path: Path(path), Input: "table", Journal: path}
}

func changeOf(key, before, after string) Change {
	return Change{Row: 1, Key: key, Before: []byte(before), After: []byte(after)}
}

func redo(t *testing.T, file File, s *fakeRestorer, dry bool) (*Result, error) {
	reversed, err := file.Reversed(t.Context(), s)
	if err != nil {
		return nil, err
	}
	return RollBack(t.Context(), reversed, s, dry, nil)
}

// A redo writes the blob that the run has kept, and only over the old blob of the same data key. A dry run has the same
// counts, and a second redo writes nothing.
func TestRedoOfOneRow(t *testing.T) {
	type changes = []Change
	c := func(before, after string) Change { return changeOf("row", before, after) }
	withdrawal := Change{Row: 1, Key: "row", Withdrawn: true}
	redone := Result{Changes: 1, Redo: &RedoCounts{Redone: 1}}
	redoneTwice := Result{Changes: 2, Repeated: 1, Redo: &RedoCounts{Redone: 1}}
	for _, test := range []struct {
		name       string
		changes    changes
		failed     []string
		holds      string
		wantHolds  string
		wantResult Result
	}{
		{"rolled back", changes{c("a", "A")}, nil, "a", "A", redone},
		{"not rolled back", changes{c("a", "A")}, nil, "A", "A", Result{Changes: 1, Redo: &RedoCounts{AsAfter: 1}}},
		{"changed since", changes{c("a", "A")}, nil, "x", "x", Result{Changes: 1, Left: 1, Redo: &RedoCounts{}}},
		{"withdrawn", changes{c("a", "A"), withdrawal}, nil, "a", "a", Result{Changes: 1, Redo: &RedoCounts{Skipped: 1}}},
		{"failed", changes{c("a", "A")}, []string{"row"}, "a", "a", Result{Changes: 1, Redo: &RedoCounts{Skipped: 1}}},
		{
			"failed twice", changes{c("a", "A1"), c("a", "A2")}, []string{"row"}, "a", "a",
			Result{Changes: 2, Redo: &RedoCounts{Skipped: 2}},
		},
		{
			"moved after a withdrawal", changes{c("a", "A1"), withdrawal, c("a", "A2")}, nil, "a", "A2",
			Result{Changes: 2, Redo: &RedoCounts{Redone: 1, Skipped: 1}},
		},
		{"recorded twice", changes{c("a", "A1"), c("a", "A2")}, nil, "a", "A2", redoneTwice},
		{"moved twice", changes{c("a", "A1"), c("A1", "A2")}, nil, "a", "A2", redoneTwice},
		{"moved twice and half rolled back", changes{c("a", "A1"), c("A1", "A2")}, nil, "A1", "A2", redoneTwice},
		{"the later of two data keys", changes{c("a", "A"), c("b", "B")}, nil, "b", "B", redoneTwice},
		{"the earlier of two data keys", changes{c("a", "A"), c("b", "B")}, nil, "a", "A", redoneTwice},
		{
			"recorded twice and changed since", changes{c("a", "A1"), c("a", "A2")}, nil, "x", "x",
			Result{Changes: 2, Repeated: 1, Left: 1, Redo: &RedoCounts{}},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			file := writeRun(t, test.changes, test.failed...)
			s := &fakeRestorer{blobs: map[string]string{"row": test.holds}}
			for _, dry := range []bool{true, false} {
				if got := s.blobs["row"]; got != test.holds {
					t.Errorf("after the dry run, the row holds %q, want %q", got, test.holds)
				}
				got, err := redo(t, file, s, dry)
				if diff := cmp.Diff(&test.wantResult, got, cmpopts.IgnoreFields(Result{}, "Failures")); diff != "" {
					t.Errorf("dry %t: error %v, result (-want +got):\n%s", dry, err, diff)
				}
			}
			if again, err := redo(t, file, s, false); err != nil || again.Written() != 0 {
				t.Errorf("a second redo: got %+v, %v; want no row to be written", again, err)
			}
			if got := s.blobs["row"]; got != test.wantHolds {
				t.Errorf("the row holds %q, want %q", got, test.wantHolds)
			}
		})
	}
}

// A run that is killed and resumed records a whole batch twice. Some rows had another data key the second time.
func TestRedoReadsRepeatedRowsInBatches(t *testing.T) {
	var first, second []Change
	s := &fakeRestorer{blobs: map[string]string{}}
	want := map[string]string{}
	for i := range 100 {
		key := fmt.Sprint(i)
		s.blobs[key] = []string{"a", "b"}[i%2]
		want[key] = "second " + s.blobs[key]
		first = append(first, changeOf(key, "a", "first a"))
		second = append(second, changeOf(key, s.blobs[key], want[key]))
	}
	if _, err := writeRun(t, append(first, second...)).Reversed(t.Context(), s); err != nil || s.calls != 1 {
		t.Errorf("choosing the changes took %d calls, %v; want 1", s.calls, err)
	}
	if _, err := redo(t, writeRun(t, append(first, second...)), s, false); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, s.blobs); diff != "" {
		t.Errorf("rows after the redo (-want +got):\n%s", diff)
	}
}

// A redo follows an interrupted rollback, is interrupted itself and resumed, and is then rolled back.
func TestRedoAndRollbackAlternate(t *testing.T) {
	const rows = 2*batchSize + 1
	var changes []Change
	old := map[string]string{}
	moved := map[string]string{}
	for i := range rows {
		key := fmt.Sprint(i)
		old[key] = "old " + key
		moved[key] = "new " + key
		changes = append(changes, changeOf(key, old[key], moved[key]))
	}
	file := writeRun(t, changes)
	s := &fakeRestorer{blobs: maps.Clone(moved), failAfter: batchSize + 10}
	if _, err := RollBack(t.Context(), file, s, false, nil); !errors.Is(err, errRestorerBroke) {
		t.Fatalf("the first rollback: got %v, want the store's error", err)
	}
	s.seen = 0
	s.failAfter = batchSize
	if got, err := redo(t, file, s, false); !errors.Is(err, errRestorerBroke) || got.Written() != batchSize {
		t.Fatalf("the first redo: got %+v, %v; want one batch and the store's error", got, err)
	}
	s.failAfter = 0
	got, err := redo(t, file, s, false)
	if diff := cmp.Diff(&Result{Changes: rows, Redo: &RedoCounts{Redone: 10, AsAfter: rows - 10}}, got); diff != "" {
		t.Errorf("the second redo: error %v, result (-want +got):\n%s", err, diff)
	}
	if diff := cmp.Diff(moved, s.blobs); diff != "" {
		t.Errorf("rows after the redo (-want +got):\n%s", diff)
	}
	got, err = RollBack(t.Context(), file, s, false, nil)
	sameRollback(t, got, err, Result{Changes: rows, Restored: rows})
	if diff := cmp.Diff(old, s.blobs); diff != "" {
		t.Errorf("rows after the second rollback (-want +got):\n%s", diff)
	}
}

// A redo takes back the statement that a rollback has ended. It writes nothing else to the log.
func TestRedoOnlyReopensAnEndedRollback(t *testing.T) {
	file := writeRun(t, []Change{changeOf("row", "a", "A")})
	s := &fakeRestorer{blobs: map[string]string{"row": "A"}}
	step := func(what string, dry, wantWrite bool, want Status) {
		t.Helper()
		before, errBefore := os.ReadFile(file.Path)
		_, errRedo := redo(t, file, s, dry)
		after, errAfter := os.ReadFile(file.Path)
		got, err := file.Status()
		if err := errors.Join(errBefore, errRedo, errAfter, err); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if wrote := !bytes.Equal(before, after); wrote != wantWrite || got != want {
			t.Errorf("%s: wrote %t with the status %+v, want %t and %+v", what, wrote, got, wantWrite, want)
		}
	}
	step("a redo without a rollback", false, false, Status{})
	if _, err := RollBack(t.Context(), file, s, false, nil); err != nil {
		t.Fatal(err)
	}
	step("a dry run", true, false, Status{Begun: true, Ended: true})
	step("a redo", false, true, Status{Begun: true})
	step("a second redo", false, false, Status{Begun: true})
}

func TestRedoIsRejectedDuringTheRun(t *testing.T) {
	file := writeRun(t, []Change{changeOf("row", "a", "A")})
	u, err := Open(file.Path, file.Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	s := &fakeRestorer{blobs: map[string]string{"row": "a"}}
	if _, err := redo(t, file, s, false); !errors.Is(err, runfile.ErrInUse) || s.blobs["row"] != "a" {
		t.Errorf("got %v and the blob %q, want runfile.ErrInUse and the old blob", err, s.blobs["row"])
	}
}

func TestRedoCountsACorruptLineAndContinues(t *testing.T) {
	file := writeRun(t, []Change{changeOf("lost", "a", "A"), changeOf("kept", "b", "B")})
	content, err := os.ReadFile(file.Path)
	if err == nil {
		err = os.WriteFile(file.Path, bytes.Replace(content, []byte("lost"), []byte("list"), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &fakeRestorer{blobs: map[string]string{"lost": "a", "kept": "b"}}
	got, err := redo(t, file, s, false)
	want := &Result{Changes: 2, Left: 1, Redo: &RedoCounts{Redone: 1}, Failures: []journal.Failure{{Code: CodeCorrupt}}}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(journal.Failure{}, "Reason")); diff != "" {
		t.Errorf("error %v, result (-want +got):\n%s", err, diff)
	}
}
