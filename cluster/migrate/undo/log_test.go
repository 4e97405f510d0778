package undo

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/runfile"
	"meridian/crypto/fuzztest"
	"meridian/store/storetest/memdir"
)

func testChange(i int) Change {
	return Change{
		Row:    int64(i),
		Key:    fmt.Sprintf("key \"%d\" é", i),
		Before: fmt.Appendf(nil, "before\n%d", i),
		After:  fmt.Appendf(nil, "\xffafter %d", i),
	}
}

// writeUndo writes an undo log with the given number of groups, each of which is two changes followed by a sync. It
// returns the offsets at which the header and each group end.
func writeUndo(t testing.TB, groups int) (path string, ends []int64) {
	t.Helper()
	path = Path(filepath.Join(memdir.New(t), "journal"))
	u, err := Create(path, "table")
	if err != nil {
		t.Fatal(err)
	}
	ends = append(ends, u.Size())
	for i := range groups {
		if err := errors.Join(u.Append(testChange(2*i), testChange(2*i+1)), u.Sync()); err != nil {
			t.Fatal(err)
		}
		ends = append(ends, u.Size())
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	return path, ends
}

// readUndo reads all changes, and counts the corrupt lines.
func readUndo(t testing.TB, path string) (changes []Change, corrupt int) {
	t.Helper()
	r, err := OpenReader(File{Path: path, Input: "table"})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for {
		switch c, err := r.Next(); {
		case err == io.EOF:
			return changes, corrupt
		case errors.Is(err, ErrCorrupt):
			corrupt++
		case err != nil:
			t.Fatal(err)
		default:
			changes = append(changes, c)
		}
	}
}

// sameChanges checks that the given changes are those that testChange returns for the given numbers, in order.
func sameChanges(t *testing.T, got []Change, want ...int) {
	t.Helper()
	equal := func(c Change, i int) bool {
		w := testChange(i)
		return c.Row == w.Row && c.Key == w.Key && bytes.Equal(c.Before, w.Before) && bytes.Equal(c.After, w.After)
	}
	if !slices.EqualFunc(got, want, equal) {
		t.Fatalf("changes %v, want those of %v", got, want)
	}
}

// A checkpoint in a migration's journal records how long the undo log was at the time. If the log is truncated after
// that offset, it keeps its complete changes, and can be appended to. If it is truncated before that offset, it is
// rejected.
func TestTruncatedUndoLog(t *testing.T) {
	path, ends := writeUndo(t, 2)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for n := ends[1]; n <= ends[2]; n++ {
		if err := os.WriteFile(path, whole[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		before, corrupt := readUndo(t, path)
		if len(before) < 2 || corrupt > 0 || n == ends[2] && len(before) != 4 {
			t.Fatalf("cut at byte %d: got %d changes and %d corrupt lines; want all complete changes and no corruption", n, len(before), corrupt)
		}
		u, err := Open(path, "table", ends[1])
		if err != nil {
			t.Fatalf("cut at byte %d: %v", n, err)
		}
		if err := errors.Join(u.Append(testChange(9)), u.Sync(), u.Close()); err != nil {
			t.Fatal(err)
		}
		after, corrupt := readUndo(t, path)
		if corrupt > 0 {
			t.Fatalf("cut at byte %d: the log is corrupt after an append", n)
		}
		sameChanges(t, after, append([]int{0, 1, 2, 3}[:len(before)], 9)...)
	}
	if err := os.WriteFile(path, whole[:ends[1]-1], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, "table", ends[1]); err == nil || !strings.Contains(err.Error(), "the file was modified") {
		t.Errorf(`truncated before the checkpoint: %v; want an error that contains "the file was modified"`, err)
	}
}

// Changes are synced to the undo log in groups, and applied to the table only afterwards. Here a crash has left zeros
// at the start of the last group, so that group was never synced or applied. It must be dropped, and not count as
// corruption.
func TestUndoGroupThatWasNotSynced(t *testing.T) {
	path, ends := writeUndo(t, 2)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	clear(whole[ends[1] : ends[1]+20])
	if err := os.WriteFile(path, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	changes, corrupt := readUndo(t, path)
	sameChanges(t, changes, 0, 1)
	if corrupt > 0 {
		t.Error("the unsynced group was reported as corrupt")
	}
	u, err := Open(path, "table", ends[1])
	if err != nil || u.Size() != ends[1] {
		t.Fatalf("Open returned %+v, %v; want the log truncated to %d bytes", u, err, ends[1])
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
}

// A line of the undo log is corrupt or too long, although it had been synced. The reader must report it, and still read
// the lines after it.
func TestCorruptLineIsReportedAndSkipped(t *testing.T) {
	path, ends := writeUndo(t, 3)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for at := ends[1]; at < ends[2]; at++ {
		broken := bytes.Clone(whole)
		broken[at] ^= 1
		if err := os.WriteFile(path, broken, 0o600); err != nil {
			t.Fatal(err)
		}
		changes, corrupt := readUndo(t, path)
		if corrupt < 1 || len(changes) < 4 {
			t.Fatalf("byte %d: got %d changes and %d corrupt lines; want at least 4 and 1",
				at, len(changes), corrupt)
		}
		if _, err := Open(path, "table", ends[1]); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("byte %d: Open returned %v; want ErrCorrupt", at, err)
		}
	}
	long := slices.Concat(whole[:ends[1]], bytes.Repeat([]byte("x"), 3*maxLineBytes), []byte("\n"), whole[ends[1]:])
	if err := os.WriteFile(path, long, 0o600); err != nil {
		t.Fatal(err)
	}
	changes, corrupt := readUndo(t, path)
	sameChanges(t, changes, 0, 1, 2, 3, 4, 5)
	if corrupt != 1 {
		t.Errorf("%d corrupt lines, want 1", corrupt)
	}
}

// An undo log has four lines, which were synced in two groups of two. For each byte of the second group, the test
// corrupts that byte, and separately cuts the file off there.
//
// If the migration's journal has a checkpoint after that group, the group is known to be complete, so all such damage
// is reported as corruption. If the checkpoint is before the group, the last line may be a torn write. A bad byte is
// then reported only if an intact line follows it.
func TestCorruptionInTheLastGroup(t *testing.T) {
	path, ends := writeUndo(t, 2)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	read := func(text []byte, covered int64) (changes, corrupt int) {
		t.Helper()
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := OpenReader(File{Path: path, Input: "table", Covered: covered})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		for err != io.EOF {
			switch _, err = r.Next(); {
			case err == nil:
				changes++
			case errors.Is(err, ErrCorrupt):
				corrupt++
			}
		}
		return changes, corrupt
	}
	if changes, corrupt := read(whole, ends[2]); changes != 4 || corrupt != 0 {
		t.Fatalf("intact log: got %d changes and %d corrupt lines; want 4 and 0", changes, corrupt)
	}
	// Find the offset of the last line. Changing the newline before that offset merges the last two lines.
	second := ends[1] + int64(bytes.IndexByte(whole[ends[1]:], '\n')) + 1
	for at := ends[1]; at < ends[2]; at++ {
		broken := bytes.Clone(whole)
		broken[at] ^= 1
		if _, corrupt := read(broken, ends[2]); corrupt == 0 {
			t.Fatalf("byte %d: no corruption was reported", at)
		}
		if _, corrupt := read(broken, ends[1]); (corrupt > 0) != (at < second-1) {
			t.Fatalf("byte %d, after the checkpoint: %d corrupt lines, want some: %t", at, corrupt, at < second-1)
		}
		if _, err := Open(path, "table", ends[1]); errors.Is(err, ErrCorrupt) != (at < second-1) {
			t.Fatalf("byte %d: Open returned %v, want ErrCorrupt: %t", at, err, at < second-1)
		}
		if changes, corrupt := read(whole[:at], ends[2]); changes > 3 || corrupt != 1 {
			t.Fatalf("cut at byte %d: got %d changes and %d corrupt lines; want at most 3, and 1", at, changes, corrupt)
		}
	}
	if changes, corrupt := read(slices.Concat(whole[:ends[1]], whole[second:]), ends[2]); changes != 3 || corrupt != 1 {
		t.Errorf("without a line: got %d changes and %d corrupt lines; want 3 and 1", changes, corrupt)
	}
}

// Create reuses an undo log that has no changes yet. It never overwrites one with changes, or an unrelated file.
func TestUndoOverwritesNothing(t *testing.T) {
	path, _ := writeUndo(t, 0)
	// A run that is killed before it has created its journal leaves such an empty undo log. Create must reuse it.
	u, err := Create(path, "table")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Create(path, "table"); !errors.Is(err, runfile.ErrInUse) {
		t.Errorf("while the log is open: %v; want runfile.ErrInUse", err)
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 20); err != nil { // as if the run were killed while writing the header
		t.Fatal(err)
	}
	if u, err = Create(path, "table"); err != nil {
		t.Fatal(err)
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	readUndo(t, path)
	// Create must overwrite neither an undo log that has changes nor an unrelated file.
	path, _ = writeUndo(t, 1)
	other := filepath.Join(memdir.New(t), "notes")
	if err := os.WriteFile(other, []byte("notes\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{path, other} {
		before, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Create(path, "table"); !errors.Is(err, os.ErrExist) {
			t.Errorf("%s: Create returned %v; want os.ErrExist", path, err)
		}
		if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
			t.Errorf("%s now holds %q, %v; want %q", path, after, err, before)
		}
	}
}

// A run refuses to resume from the undo file of another run, or of a run that was rolled back.
func TestUndoOfAnotherRun(t *testing.T) {
	path, ends := writeUndo(t, 1)
	if _, err := Open(path, "another", ends[1]); !errors.Is(err, journal.ErrOtherRun) {
		t.Errorf("another table: %v; want journal.ErrOtherRun", err)
	}
	u, err := Open(path, "table", 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(u.MarkRollbackStarted(), u.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, "table", ends[1]); !errors.Is(err, ErrRolledBack) {
		t.Errorf("rolled back: %v; want ErrRolledBack", err)
	}
	changes, corrupt := readUndo(t, path)
	sameChanges(t, changes, 0, 1)
	if corrupt > 0 {
		t.Errorf("%d corrupt lines; want 0", corrupt)
	}
}

// ReadStatus detects from the undo log that a migration's rollback has begun. The result must not depend on which
// offset in that log the migration's last checkpoint has recorded. It must also be right if one of the changes in the
// log is corrupt.
func TestReadStatusDetectsARollback(t *testing.T) {
	run := journal.Header{Input: "table"}
	isRolledBack := func(path string, run journal.Header, covered int64) bool {
		t.Helper()
		history := journal.History{Checkpoints: []journal.Checkpoint{{Output: covered, Done: true}}}
		back, err := ReadStatus(strings.TrimSuffix(path, ".undo"), run, history)
		if err != nil {
			t.Error(err)
		}
		return back.Begun
	}
	written, ends := writeUndo(t, 3)
	path := Path(filepath.Join(memdir.New(t), "journal"))
	// No rollback has begun: first the undo log is missing, and then it has only changes.
	if isRolledBack(path, run, ends[3]) {
		t.Error("a run without an undo file counts as rolled back")
	}
	if err := os.Rename(written, path); err != nil {
		t.Fatal(err)
	}
	for _, covered := range []int64{0, ends[1], ends[3], ends[3] + 1} {
		if isRolledBack(path, run, covered) {
			t.Errorf("with a checkpoint at byte %d, the run counts as rolled back too early", covered)
		}
	}
	// A rollback begins, which is recorded in the undo log.
	u, err := beginRollback(File{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if err := u.Close(); err != nil {
		t.Fatal(err)
	}
	for _, covered := range []int64{0, ends[1], ends[3], ends[3] + 1000} {
		if !isRolledBack(path, run, covered) {
			t.Errorf("with a checkpoint at byte %d, the rollback is not detected", covered)
		}
	}
	if isRolledBack(path, journal.Header{Input: "another"}, 0) {
		t.Error("another run's rollback counts for this run")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// First corrupt one of the recorded changes: the rollback must still be detected. Then corrupt the header too. A
	// rollback cannot run on such a log, so none is reported.
	for _, at := range []int64{ends[1] + 10, 10} {
		text[at]++
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if isRolledBack(path, run, 0) != (at != 10) {
			t.Errorf("corruption at %d: got the wrong rollback state; "+
				"want the run to count as rolled back unless the corruption is at 10", at)
		}
	}
}

// Append rejects a row whose primary key is not UTF-8, and a line that is too long, without writing anything.
func TestUndoLimits(t *testing.T) {
	path, ends := writeUndo(t, 0)
	u, err := Open(path, "table", 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := u.Append(Change{Key: "\xff"}); err == nil {
		t.Error("a key that is not UTF-8 was accepted")
	}
	if err := u.Append(Change{Key: strings.Repeat("k", maxLineBytes)}); err == nil {
		t.Error("a line that is too long was accepted")
	}
	if err := u.Sync(); err != nil || u.Size() != ends[0] {
		t.Errorf("%d bytes, %v; want %d and no error", u.Size(), err, ends[0])
	}
	// A line just under the limit is accepted. Base64 turns 3 bytes into 4, and 200 bytes are subtracted to leave room
	// for the other fields.
	fits := Change{Key: "k", Before: make([]byte, 3*maxLineBytes/4-200)}
	if err := errors.Join(u.Append(fits), u.Sync(), u.Close()); err != nil {
		t.Error(err)
	}
	if changes, corrupt := readUndo(t, path); len(changes) != 1 || len(changes[0].Before) != len(fits.Before) || corrupt > 0 {
		t.Errorf("got %d changes and %d corrupt lines; want only one change, with an old value of %d bytes",
			len(changes), corrupt, len(fits.Before))
	}
}

// For any file with a valid header, Open must fail with ErrCorrupt if and only if a reader finds corrupt lines. If Open
// succeeds, an appended change is read back after the earlier ones.
func FuzzReadUndo(f *testing.F) {
	fuzztest.AddSeeds(f)
	path, _ := writeUndo(f, 2)
	whole, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	f.Add(bytes.Replace(whole, []byte("key"), []byte("kex"), 1))
	f.Add([]byte("00000000 {}\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		path := filepath.Join(memdir.New(t), "undo")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := OpenReader(File{Path: path, Input: "table"})
		if err != nil {
			return
		}
		defer r.Close()
		read, corrupt := 0, 0
		for err != io.EOF {
			switch _, err = r.Next(); {
			case err == nil:
				read++
			case errors.Is(err, ErrCorrupt):
				corrupt++
			case err != io.EOF:
				t.Fatalf("Next returned %v; want io.EOF", err)
			}
		}
		u, err := Open(path, "table", 0)
		if (err == nil || errors.Is(err, ErrRolledBack)) != (corrupt == 0) {
			t.Fatalf("with %d corrupt lines Open returned %v; want it to reject exactly the corrupt logs", corrupt, err)
		}
		if err != nil {
			return
		}
		if err := errors.Join(u.Append(testChange(0)), u.Sync(), u.Close()); err != nil {
			t.Fatal(err)
		}
		again, err := OpenReader(File{Path: path, Input: "table"})
		if err != nil {
			t.Fatal(err)
		}
		defer again.Close()
		for range read {
			if _, err := again.Next(); err != nil {
				t.Fatal(err)
			}
		}
		last, err := again.Next()
		if err != nil {
			t.Fatal(err)
		}
		sameChanges(t, []Change{last}, 0)
	})
}
