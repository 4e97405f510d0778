package undo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/store/storetest/memdir"
)

// fakeRestorer is an in-memory table that maps row ids to ciphertexts.
type fakeRestorer struct {
	blobs map[string]string
	// The field rejected lists the ids of the rows that cannot be restored.
	rejected []string
	// failAfter is the number of changes after which Restore fails. Zero means never.
	failAfter int
	seen      int
	calls     int
}

var errRestorerBroke = errors.New("the store failed")

func (s *fakeRestorer) Restore(_ context.Context, changes []Change, dry bool) ([]RowState, error) {
	s.calls++
	found := make([]RowState, len(changes))
	keys := map[string]bool{}
	for i, c := range changes {
		s.seen++
		if s.failAfter > 0 && s.seen > s.failAfter {
			return nil, errRestorerBroke
		}
		if keys[c.Key] {
			return nil, fmt.Errorf("key %s is there twice", c.Key)
		}
		keys[c.Key] = true
		switch blob, exists := s.blobs[c.Key]; {
		case !exists:
			found[i] = StateMissing
		case blob == string(c.After) && slices.Contains(s.rejected, c.Key):
			found[i] = StateRejected
		case blob == string(c.After):
			found[i] = StateAfter
			if !dry {
				s.blobs[c.Key] = string(c.Before)
			}
		case blob == string(c.Before):
			found[i] = StateBefore
		default:
			found[i] = StateOther
		}
	}
	return found, nil
}

// writeChanges writes an undo log. Each change is a row's id, its old value and its new value. The file is synced after
// each change, or only at the end if there are 100 or more.
func writeChanges(t *testing.T, changes ...[3]string) string {
	t.Helper()
	path := filepath.Join(memdir.New(t), "undo")
	u, err := Create(path, "table")
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range changes {
		err := u.Append(Change{Row: int64(i + 1), Key: c[0], Before: []byte(c[1]), After: []byte(c[2])})
		if len(changes) < 100 || i == len(changes)-1 {
			err = errors.Join(err, u.Sync())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// A rollback restores each row that still holds a value that the migration wrote, and leaves other writers' values
// alone. A dry run changes nothing. A second rollback retries the rows that the first could not restore.
func TestRollBack(t *testing.T) {
	path := writeChanges(t,
		[3]string{"moved", "a", "A"},
		[3]string{"never", "b", "B"},
		[3]string{"twice", "c", "C1"}, [3]string{"twice", "c", "C2"}, // a killed migration logged "C1", but never wrote it
		[3]string{"chain", "d", "D"}, [3]string{"chain", "e", "E"}, // between the two changes, another writer stored "e"
		[3]string{"other", "f", "F"}, [3]string{"other", "f", "F2"}, // another writer later overwrote the row
		[3]string{"gone", "g", "G"},  // another writer deleted the row after the migration
		[3]string{"stuck", "h", "H"}, // the store will refuse to restore this row
	)
	s := &fakeRestorer{rejected: []string{"stuck"}, blobs: map[string]string{
		"moved": "A", "never": "b", "twice": "C2", "chain": "E", "other": "X", "stuck": "H", "stranger": "S"}}
	before := maps.Clone(s.blobs)
	// The rows "moved", "twice" and "chain" count as Restored. The row "never" counts as AsBefore, because its change was
	// logged but never applied. The rows "other", "gone" and "stuck" cannot be restored, and count as Left. Each row with
	// two changes also counts once as Repeated.
	want := Result{Changes: 10, Restored: 3, AsBefore: 1, Repeated: 3, Left: 3}
	dry, err := RollBack(t.Context(), File{Path: path, Input: "table"}, s, true, nil)
	sameRollback(t, dry, err, want)
	if !maps.Equal(s.blobs, before) {
		t.Errorf("the dry run changed the rows: %v", s.blobs)
	}
	u, err := Open(path, "table", 0) // the migration can still resume after a dry run of its rollback
	if err != nil {
		t.Fatal(err)
	}
	if _, err := RollBack(t.Context(), File{Path: path, Input: "table"}, s, false, nil); !errors.Is(err, runfile.ErrInUse) {
		t.Errorf("while the run is active: %v; want runfile.ErrInUse", err)
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	// The real rollback has the same counts as the dry run.
	calls := 0
	got, err := RollBack(t.Context(), File{Path: path, Input: "table"}, s, false, func(Result) { calls++ })
	sameRollback(t, got, err, want)
	after := map[string]string{"moved": "a", "never": "b", "twice": "c", "chain": "e", "other": "X", "stuck": "H", "stranger": "S"}
	if diff := cmp.Diff(after, s.blobs); diff != "" {
		t.Errorf("rows after the rollback (-want +got):\n%s", diff)
	}
	if calls == 0 {
		t.Error("the rollback reported no progress")
	}
	// Once the store accepts the row "stuck", a second rollback restores it.
	s.rejected = nil
	got, err = RollBack(t.Context(), File{Path: path, Input: "table"}, s, false, nil)
	sameRollback(t, got, err, Result{Changes: 10, Restored: 1, AsBefore: 5, Repeated: 2, Left: 2})
	if _, err := Open(path, "table", 0); !errors.Is(err, ErrRolledBack) {
		t.Errorf("resuming after the rollback: %v; want ErrRolledBack", err)
	}
	if _, err := RollBack(t.Context(), File{Path: path, Input: "another"}, s, false, nil); !errors.Is(err, journal.ErrOtherRun) {
		t.Errorf("of another table: %v; want journal.ErrOtherRun", err)
	}
}

// sameRollback checks that a rollback succeeded with the expected counts. Each row that it could not restore must be
// listed with the right error code.
func sameRollback(t *testing.T, got *Result, err error, want Result) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	counts := func(r Result) [5]int64 { return [5]int64{r.Changes, r.Restored, r.AsBefore, r.Repeated, r.Left} }
	if counts(*got) != counts(want) {
		t.Errorf("got %+v, want the counts of %+v", *got, want)
	}
	if int64(len(got.Failures)) != want.Left {
		t.Errorf("%d failures are listed, want %d", len(got.Failures), want.Left)
	}
	if got.Changes != got.Restored+got.AsBefore+got.Repeated+got.Left {
		t.Errorf("the counts of %+v do not add up", *got)
	}
	reasons := map[string]string{"other": rowfile.CodeChanged, "gone": rowfile.CodeChanged, "stuck": CodeRejected}
	for _, f := range got.Failures {
		if reasons[f.ID] != f.Code || f.Row < 1 {
			t.Errorf("the failure is %+v, want the code %v and a row number", f, reasons[f.ID])
		}
	}
}

// The store fails in the middle of the second batch. A second rollback must find the earlier rows already restored, and
// restore the rest.
func TestInterruptedRollbackResumes(t *testing.T) {
	const early, rest = batchSize + 200, 500
	var changes [][3]string
	blobs := map[string]string{}
	for i := range early + rest {
		key := fmt.Sprint(i)
		changes = append(changes, [3]string{key, "a" + key, "b" + key})
		blobs[key] = "b" + key
	}
	path := writeChanges(t, changes...)
	s := &fakeRestorer{blobs: blobs, failAfter: early}
	got, err := RollBack(t.Context(), File{Path: path, Input: "table"}, s, false, nil)
	if !errors.Is(err, errRestorerBroke) || got.Restored != batchSize {
		t.Fatalf("RollBack returned %+v, %v; want the error %v and Restored = %d", got, err, errRestorerBroke, batchSize)
	}
	s.failAfter = 0
	got, err = RollBack(t.Context(), File{Path: path, Input: "table"}, s, false, nil)
	sameRollback(t, got, err, Result{Changes: early + rest, Restored: rest, AsBefore: early})
	for key, blob := range s.blobs {
		if blob != "a"+key {
			t.Fatalf("%s is %s, want %q", key, blob, "a"+key)
		}
	}
}

// The undo log records that a rollback has begun, that it has ended, and how many rows it could not restore.
func TestRollbackRecordsItsStatus(t *testing.T) {
	path := writeChanges(t, [3]string{"k1", "a", "A"}, [3]string{"k2", "b", "B"})
	journalPath, run := filepath.Join(filepath.Dir(path), "journal"), journal.Header{Input: "table"}
	if err := os.Rename(path, Path(journalPath)); err != nil {
		t.Fatal(err)
	}
	check := func(when string, want Status) {
		t.Helper()
		back, err := ReadStatus(journalPath, run, journal.History{})
		if err != nil || back != want {
			t.Errorf("%s: ReadStatus returned %+v, %v; want %+v and no error", when, back, err, want)
		}
	}
	// No rollback has begun yet. The first one then fails after one of the two rows.
	check("before it", Status{})
	s := &fakeRestorer{blobs: map[string]string{"k1": "A", "k2": "X"}, failAfter: 1}
	undoLog := File{Path: Path(journalPath), Input: "table"}
	if _, err := RollBack(t.Context(), undoLog, s, false, nil); !errors.Is(err, errRestorerBroke) {
		t.Fatalf("RollBack returned %v; want the error %v", err, errRestorerBroke)
	}
	check("ended half-way", Status{Begun: true})
	s.failAfter = 0
	// The next rollback cannot restore row k2, which holds another writer's value. The test then sets k2 to the value
	// that the migration wrote, so the rollback after that can restore the row.
	for _, want := range []Status{{Begun: true, Ended: true, Left: 1}, {Begun: true, Ended: true}} {
		if _, err := RollBack(t.Context(), undoLog, s, true, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := RollBack(t.Context(), undoLog, s, false, nil); err != nil {
			t.Fatal(err)
		}
		check("ended", want)
		s.blobs["k2"] = "B"
	}
	info, err := os.Stat(undoLog.Path)
	if err != nil {
		t.Fatal(err)
	}
	undoLog.Covered = info.Size() + 1 // as if the file had lost its last byte
	for range 2 {
		if got, err := RollBack(t.Context(), undoLog, s, false, nil); err != nil || got.Left != 1 ||
			got.Failures[0].Code != CodeCorrupt {
			t.Errorf("RollBack returned %+v, %v; want one row left, with CodeCorrupt",
				got, err)
		}
		check("an undo file that was cut", Status{Begun: true, Ended: true, Left: 1})
	}
}

// The migration's journal records the length of the undo log. If the log is shorter, every rollback reports corruption,
// and the migration cannot resume.
func TestRollbackOfATruncatedLog(t *testing.T) {
	path := writeChanges(t, [3]string{"k1", "a", "A"}, [3]string{"k2", "b", "B"})
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	first := bytes.IndexByte(whole, '\n') + 1
	// Cut the log at each byte after its first line. Do not cut only the final newline, which leaves the last line
	// complete.
	for n := first; n < len(whole)-1; n++ {
		if err := os.WriteFile(path, whole[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		s := &fakeRestorer{blobs: map[string]string{"k1": "A", "k2": "B"}}
		undoLog := File{Path: path, Input: "table", Covered: int64(len(whole))}
		for range 2 {
			got, err := RollBack(t.Context(), undoLog, s, false, nil)
			if err != nil || got.Left == 0 || got.Failures[0].Code != CodeCorrupt || s.blobs["k2"] != "B" {
				t.Fatalf("cut at byte %d: got %+v, %v; want CodeCorrupt, and k2 left unchanged", n, got, err)
			}
			if _, err := Open(path, "table", 0); !errors.Is(err, ErrRolledBack) && !errors.Is(err, ErrCorrupt) {
				t.Fatalf("cut at byte %d: Open returned %v, want ErrRolledBack or ErrCorrupt", n, err)
			}
		}
	}
}

// A rollback reports a corrupt line, and restores the rows of all other lines.
func TestRollbackSkipsACorruptLine(t *testing.T) {
	path := writeChanges(t, [3]string{"k1", "a", "A"}, [3]string{"k2", "b", "B"}, [3]string{"k3", "c", "C"})
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte(`"k2"`), []byte(`"k9"`), 1)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	s := &fakeRestorer{blobs: map[string]string{"k1": "A", "k2": "B", "k3": "C", "k9": "B"}}
	got, err := RollBack(t.Context(), File{Path: path, Input: "table"}, s, false, nil)
	if err != nil || got.Restored != 2 || got.Left != 1 || len(got.Failures) != 1 || got.Failures[0].Code != CodeCorrupt {
		t.Errorf("RollBack returned %+v, %v; want 2 rows restored, and one left with CodeCorrupt", got, err)
	}
	if want := map[string]string{"k1": "a", "k2": "B", "k3": "c", "k9": "B"}; !maps.Equal(s.blobs, want) {
		t.Errorf("%v, want %v", s.blobs, want)
	}
	r, err := OpenReader(File{Path: path, Input: "table"})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	lines := 0
	for err != io.EOF {
		_, err = r.Next()
		lines++
	}
	if lines != 4 { // two changes, the corrupt line, and io.EOF
		t.Errorf("%d lines; want 4", lines)
	}
}

// A rollback lists at most journal.MaxReported failures, and counts the rest as omitted. The test checks the result
// with exactly that many failed rows, with one more, and with two more.
func TestRollbackCountsTheFailuresThatItDoesNotList(t *testing.T) {
	b := rollback{left: map[string]leftRow{}}
	b.Left = 1 // start with one failure, a corrupt line of the undo log
	b.Failures = []journal.Failure{{Code: CodeCorrupt}}
	for i := 1; i < journal.MaxReported+2; i++ {
		b.left[fmt.Sprint(i)] = leftRow{number: int64(i), found: StateOther}
		rows := i + 1
		if rows < journal.MaxReported {
			continue
		}
		found := b
		found.finish()
		got := []int64{found.Left, int64(len(found.Failures)), found.Omitted}
		want := []int64{int64(rows), int64(min(rows, journal.MaxReported)), int64(max(rows-journal.MaxReported, 0))}
		if !slices.Equal(got, want) {
			t.Errorf("the left, listed and omitted rows are %v, want %v", got, want)
		}
	}
}
