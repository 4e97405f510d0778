package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// smallBatches is a fake method of re-encrypting rows. It is markingMethod with a configurable batch size.
type smallBatches struct {
	markingMethod
	batch int
	// The hook before is called before each batch. An error from it ends the run.
	before func(rows []*rowfile.Row) error
}

func (f smallBatches) BatchSize() int { return f.batch }

func (f smallBatches) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	if f.before != nil {
		if err := f.before(rows); err != nil {
			return nil, err
		}
	}
	return f.markingMethod.Move(ctx, rows)
}

func journalPath(t testing.TB) string { return filepath.Join(t.TempDir(), "journal") }

// textOf returns s as the value of a text column.
func textOf(s string) textValue { return textValue{int64(len(s)), &s} }

// failures returns the failures in a migration's journal. Each is a string with the row's number, its primary key and
// the error code.
func failures(t *testing.T, journalFile string) []string {
	t.Helper()
	_, history, err := journal.Read(journalFile)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, f := range history.Failures {
		found = append(found, fmt.Sprintf("%d %s %s", f.Row, f.ID, f.Code))
	}
	return found
}

// A migration re-encrypts (moves) the rows of a table in place, and reports each failure with the row's primary key.
// Running it again writes nothing.
func TestMove(t *testing.T) {
	f := newFake("a", "moved:b", "bad c", "d", "e")
	// Four more rows are invalid. Row 06 has a NULL ciphertext, and row 07's ciphertext is too large. Row 08's encryption
	// context is too large, and row 09's has a value that is not a string.
	f.rows["06"] = record{key: "06", size: -1}
	f.rows["07"] = record{key: "07", size: maxColumnBytes + 1}
	long := strings.Repeat("x", maxColumnBytes+1)
	f.rows["08"] = record{key: "08", size: 1, blob: []byte("h"), context: textOf(long)}
	context := `{"a":1}`
	f.rows["09"] = record{key: "09", size: 1, blob: []byte("i"), context: textOf(context)}
	journalFile := journalPath(t)
	last, err := f.run(t, journalFile, smallBatches{batch: 2})
	if err != nil || !last.Done || last.Key != "09" {
		t.Fatalf("got %+v, %v; want a finished run whose last key is 09", last, err)
	}
	if want := (journal.Counts{Moved: 3, Kept: 1, Failed: 5}); last.Counts != want {
		t.Fatalf("the counts are %+v, want %+v", last.Counts, want)
	}
	f.wantBlobs(t, "moved:a", "moved:b", "bad c", "moved:d", "moved:e", "", "", "h", "i")
	want := []string{"3 03 Bad", "6 06 NotABlob", "7 07 NotABlob", "8 08 Context", "9 09 Context"}
	if got := failures(t, journalFile); !slices.Equal(got, want) {
		t.Errorf("failures %q, want %q", got, want)
	}
	calls := f.calls
	if again, err := f.run(t, journalFile, smallBatches{batch: 2}); err != nil || again != last || f.calls != calls {
		t.Errorf("second start: got %+v, %v and %d writes; want %+v and none", again, err, f.calls-calls, last)
	}
}

// An interrupted run resumes after its last checkpoint. It finds the rows that it wrote after that checkpoint already
// moved, and counts them as Kept.
//
// Seven rows make four batches. Each subtest stops the run in one batch: before the batch is re-encrypted (the move),
// before it is written (the swap), or after it is written.
func TestResume(t *testing.T) {
	broken := errors.New("broken")
	for stop := 1; stop <= 4; stop++ {
		for _, place := range []string{"before the move", "before the swap", "after the swap"} {
			t.Run(fmt.Sprintf("%s %d", place, stop), func(t *testing.T) {
				f := newFake("a", "b", "c", "d", "e", "f", "g")
				method, moves := smallBatches{batch: 2}, 0
				switch place {
				case "before the move":
					method.before = func([]*rowfile.Row) error {
						moves++
						if moves == stop {
							return broken
						}
						return nil
					}
				case "before the swap":
					f.before = func(call int, _ []change) error {
						if call == stop {
							return broken
						}
						return nil
					}
				default:
					f.after = func(call int) error {
						if call == stop {
							return broken
						}
						return nil
					}
				}
				journalFile := journalPath(t)
				if last, err := f.run(t, journalFile, method); !errors.Is(err, broken) {
					t.Fatalf("run() returned %+v, %v; want the error %v", last, err, broken)
				}
				last, err := f.run(t, journalFile, smallBatches{batch: 2})
				if err != nil || !last.Done || last.Rows != 7 || last.Counts.Failed > 0 {
					t.Fatalf("run() returned %+v, %v; want Done = true, Rows = 7, Counts.Failed = 0 and no error",
						last, err)
				}
				if place == "after the swap" {
					kept := int64(2)
					if stop == 4 { // the last batch has only one row
						kept = 1
					}
					if last.Counts.Kept != kept {
						t.Errorf("%+v, want %d kept", last.Counts, kept)
					}
				}
				f.wantBlobs(t, "moved:a", "moved:b", "moved:c", "moved:d", "moved:e", "moved:f", "moved:g")
				rollBack(t, f, journalFile, undo.Result{Restored: 7}, "a", "b", "c", "d", "e", "f", "g")
			})
		}
	}
}

// rollBack rolls a migration back three times: as a dry run, for real, and again to check that nothing more changes. It
// takes the expected counts, and the ciphertexts that the table must hold afterwards. The migration must then refuse to
// resume.
func rollBack(t *testing.T, f *fake, journalFile string, want undo.Result, blobs ...string) {
	t.Helper()
	table := f.table(t)
	calls := f.calls
	undoLog := undo.File{Path: undo.Path(journalFile), Input: table.Name()}
	// A dry run may count a row twice. Unlike real encryption, the fake always gives the same ciphertext, so the undo
	// log can hold the same change twice.
	dry, err := undo.RollBack(t.Context(), undoLog, table, true, nil)
	if err != nil || dry.Restored < want.Restored || dry.Left != want.Left {
		t.Errorf("dry run: got %+v, %v; want %+v", dry, err, want)
	}
	if f.calls != calls {
		t.Errorf("the dry run made %d writes, want none", f.calls-calls)
	}
	back, err := undo.RollBack(t.Context(), undoLog, table, false, nil)
	if err != nil || back.Restored != want.Restored || back.Left != want.Left || int(back.Left) != len(back.Failures) {
		t.Errorf("rollback: got %+v, %v; want %+v, with a failure for each row that is left", back, err, want)
	}
	f.wantBlobs(t, blobs...)
	again, err := undo.RollBack(t.Context(), undoLog, table, false, nil)
	if err != nil || again.Restored != 0 || again.Left != want.Left {
		t.Errorf("second rollback: got %+v, %v; want nothing restored and %d rows left", again, err, want.Left)
	}
	f.wantBlobs(t, blobs...)
	if last, err := f.run(t, journalFile, smallBatches{batch: 2}); last.Done || !errors.Is(err, undo.ErrRolledBack) {
		t.Errorf("resuming after the rollback: %+v, %v; want Done = false and undo.ErrRolledBack", last, err)
	}
}

// A migration never overwrites a concurrent write to a row, but re-encrypts the new value instead. It reports the row
// as failed if the value changes a second time, or if the row is deleted.
func TestConcurrentWritesAreNotOverwritten(t *testing.T) {
	f := newFake("a", "b", "c", "d", "e", "f")
	f.before = func(call int, _ []change) error {
		switch call {
		case 1: // before the migration's first write
			f.put("01", "A")
			delete(f.rows, "02")
			f.put("03", "moved:C") // as if another migration had already moved this row
			f.put("04", "bad D")
			f.put("05", "E")
		case 2: // before the second write, which retries the rows that were changed above
			f.put("05", "E2")
		}
		return nil
	}
	journalFile := journalPath(t)
	last, err := f.run(t, journalFile, smallBatches{batch: 10})
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Kept: 1, Failed: 3}) {
		t.Fatalf("run() returned %+v, %v; want 2 moved rows, 1 kept and 3 failed",
			last, err)
	}
	f.wantBlobs(t, "moved:A", "moved:C", "bad D", "E2", "moved:f")
	want := []string{"2 02 Changed", "4 04 Bad", "5 05 Changed"}
	if got := failures(t, journalFile); !slices.Equal(got, want) {
		t.Errorf("failures %q, want %q", got, want)
	}
	f.before = nil
	// The application overwrites row 06 after the migration. A second migration re-encrypts that value. It also
	// re-encrypts row 05, on which the first one gave up.
	f.put("06", "f2")
	second := journalPath(t)
	last, err = f.run(t, second, smallBatches{batch: 10})
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Kept: 2, Failed: 1}) {
		t.Errorf("a second run: %+v, %v; want 2 moved rows, 2 kept and 1 failed",
			last, err)
	}
	f.wantBlobs(t, "moved:A", "moved:C", "bad D", "moved:E2", "moved:f2")
	rollBack(t, f, second, undo.Result{Restored: 2}, "moved:A", "moved:C", "bad D", "E2", "f2")
	// Rolling back the first migration restores only row 01. Row 02 is deleted, and rows 03 to 06 hold other writers'
	// values.
	rollBack(t, f, journalFile, undo.Result{Restored: 1, Left: 5}, "A", "moved:C", "bad D", "E2", "f2")
}

// The application changes rows between a migration's read and its write. Row 01 stops meeting the migration's WHERE
// condition, and must be skipped. Row 02 gets another destination key, and must be re-encrypted again, under that key.
// Row 03 gets a new value, and stops meeting the condition before the retry, so it is skipped too. A rollback ignores
// the condition.
func TestConditionOrDestinationChangesDuringTheMove(t *testing.T) {
	f := newFake("a", "b", "c", "d")
	f.before = func(call int, _ []change) error {
		switch call {
		case 1: // before the migration's first write
			f.outside["01"] = true
			r := f.rows["02"]
			r.to = textOf("alias/new")
			f.rows["02"] = r
			f.put("03", "C")
		case 2: // before the second write, which retries the rows that were changed above
			f.outside["03"] = true
		}
		return nil
	}
	var went []string
	method := smallBatches{batch: 10, before: func(rows []*rowfile.Row) error {
		for _, row := range rows {
			went = append(went, row.ID+" "+row.To)
		}
		return nil
	}}
	journalFile := journalPath(t)
	last, err := f.run(t, journalFile, method)
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Skipped: 2}) {
		t.Fatalf("run() returned %+v, %v; want 2 moved and 2 skipped rows", last, err)
	}
	f.wantBlobs(t, "a", "moved:b", "C", "moved:d")
	if want := []string{"01 ", "02 ", "03 ", "04 ", "02 alias/new", "03 "}; !slices.Equal(went, want) {
		t.Errorf("moved %q, want %q", went, want)
	}
	f.before = nil
	f.outside["04"] = true
	rollBack(t, f, journalFile, undo.Result{Restored: 2}, "a", "b", "C", "d")
}

// If the connection is lost after a successful commit, the rows still count as moved.
func TestLostCommitResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake("a", "b", "c")
		f.after = func(call int) error {
			if call == 1 {
				return errLost
			}
			return nil
		}
		last, err := f.run(t, journalPath(t), smallBatches{batch: 10})
		if err != nil || last.Counts != (journal.Counts{Moved: 3}) {
			t.Errorf("run() returned %+v, %v; want 3 moved rows", last, err)
		}
		f.wantBlobs(t, "moved:a", "moved:b", "moved:c")
	})
}

// A long outage stops the run with a transient error. The run resumes once the server is back.
func TestRunResumesAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake("a", "b", "c")
		f.before = func(int, []change) error { return errLost }
		journalFile := journalPath(t)
		last, err := f.run(t, journalFile, smallBatches{batch: 2})
		var dbErr *Error
		if !errors.As(err, &dbErr) || !dbErr.Transient || last.Done {
			t.Fatalf("got %+v, %v; want an unfinished run and a transient error", last, err)
		}
		f.before = nil
		if last, err = f.run(t, journalFile, smallBatches{batch: 2}); err != nil || last.Counts != (journal.Counts{Moved: 3}) {
			t.Errorf("run() returned %+v, %v; want 3 moved rows", last, err)
		}
	})
}

// A row that the database rejects, or that stays locked, fails without affecting the rest of its batch.
func TestRowsThatFailAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake("a", "b", "c", "d", "e")
		f.before = func(_ int, changes []change) error {
			for _, c := range changes {
				switch c.Key {
				case "02":
					return errRow // a constraint is violated
				case "03":
					return errBusy // the row is locked
				case "05":
					return errCut // the server cancels the statement
				}
			}
			return nil
		}
		journalFile := journalPath(t)
		last, err := f.run(t, journalFile, smallBatches{batch: 10})
		if err != nil || last.Counts != (journal.Counts{Moved: 2, Failed: 3}) {
			t.Fatalf("run() returned %+v, %v; want 2 moved and 3 failed rows",
				last, err)
		}
		f.wantBlobs(t, "moved:a", "b", "c", "moved:d", "e")
		want := []string{"2 02 RefusedByServer", "5 05 RefusedByServer", "3 03 Locked"}
		if got := failures(t, journalFile); !slices.Equal(got, want) {
			t.Errorf("failures %q, want %q", got, want)
		}
		f.before = nil
		f.put("01", "A") // another writer changes row 01 after the run
		rollBack(t, f, journalFile, undo.Result{Restored: 1, Left: 1}, "A", "b", "c", "d", "e")
	})
}

// If the database silently discards a write, the failure blames the database, not a concurrent writer.
func TestWritesThatAreIgnored(t *testing.T) {
	f := newFake("a", "b", "c")
	f.ignored = map[string]bool{"02": true}
	journalFile := journalPath(t)
	last, err := f.run(t, journalFile, smallBatches{batch: 10})
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Failed: 1}) {
		t.Fatalf("run() returned %+v, %v; want 2 moved rows and 1 failed", last, err)
	}
	_, history, err := journal.Read(journalFile)
	if err != nil || len(history.Failures) != 1 {
		t.Fatalf("the journal lists %+v, %v; want one failure", history.Failures, err)
	}
	const reason = `column "wrapped" did not read back`
	if got := history.Failures[0]; got.Code != CodeDatabase || !strings.Contains(got.Reason, reason) {
		t.Errorf("the failure is %+v, want %s with %q", got, CodeDatabase, reason)
	}
	// A rollback also notices a discarded write: it restores row 03, and reports row 01 as rejected.
	f.ignored = map[string]bool{"01": true}
	back, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(journalFile), Input: f.table(t).Name()}, f.table(t), false, nil)
	if err != nil || back.Restored != 1 || back.Left != 1 || back.Failures[0].Code != undo.CodeRejected {
		t.Errorf("RollBack returned %+v, %v; want one row restored and one rejected", back, err)
	}
}

// A run waits for a locked table without failing any row. If the lock lasts too long, the run stops with a
// transient error.
func TestTableIsLocked(t *testing.T) {
	// Each case locks the table at the first write, and unlocks it after the run has checked 1, 20 or 1,000 times
	// whether it is writable. The run gives up before the 1,000th check.
	for _, probes := range []int{1, 20, 1000} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake("a", "b", "c", "d")
			f.before = func(call int, _ []change) error {
				if call == 1 {
					f.writeErr = errBusy
				}
				return f.writeErr
			}
			f.probed = func() {
				if f.writeErr != nil {
					probes--
				}
				if probes == 0 {
					f.writeErr = nil
				}
			}
			last, err := f.run(t, journalPath(t), smallBatches{batch: 10})
			var dbErr *Error
			if stillLocked := probes > 0; stillLocked && (!errors.As(err, &dbErr) || !dbErr.Transient) {
				t.Errorf("with a lasting lock: got %+v, %v; want a transient error", last, err)
			}
			if probes == 0 && (err != nil || last.Counts != (journal.Counts{Moved: 4})) {
				t.Errorf("after the lock was released: got %+v, %v; want 4 moved rows", last, err)
			}
		})
	}
}

// An unknown database error fails only its row if the table is otherwise writable, and stops the run if it is not.
func TestUnknownErrors(t *testing.T) {
	f := newFake("a", "b", "c", "d")
	f.before = func(_ int, changes []change) error {
		for _, c := range changes {
			if c.Key == "02" {
				return errCode
			}
		}
		return nil
	}
	journalFile := journalPath(t)
	last, err := f.run(t, journalFile, smallBatches{batch: 10})
	if err != nil || last.Counts != (journal.Counts{Moved: 3, Failed: 1}) {
		t.Fatalf("run() returned %+v, %v; want 3 moved rows and 1 failed", last, err)
	}
	if got, want := failures(t, journalFile), []string{"2 02 RefusedByServer"}; !slices.Equal(got, want) {
		t.Errorf("failures %q, want %q", got, want)
	}
	f.wantBlobs(t, "moved:a", "b", "moved:c", "moved:d")
	// Row 02 fails again, but this time so does the check that the table is writable.
	f.writeErr = errors.New("the column is gone")
	if last, err = f.run(t, journalPath(t), smallBatches{batch: 10}); !errors.Is(err, f.writeErr) || last.Done {
		t.Errorf("run() returned %+v, %v; want the error %v and Done = false", last, err, f.writeErr)
	}
}

// A ciphertext that is one byte too long for its column is rejected, not truncated. The ciphertext has 9 bytes, or 12
// as Base64 in a text column. In the cases, a limit of 0 means that the column's size is unlimited.
func TestColumnTooShort(t *testing.T) {
	for _, test := range []struct {
		kind  columnKind
		limit int64
		fits  bool
	}{{kindBytes, 9, true}, {kindBytes, 8, false}, {kindText, 12, true}, {kindText, 11, false}, {kindText, 0, true}} {
		table := newFake().table(t)
		table.layout.blobKind, table.layout.maxBlobLen = test.kind, test.limit
		rowErr := table.checkFits(&rowfile.Row{}, undo.Change{After: []byte("123456789")})
		if (rowErr == nil) != test.fits || rowErr != nil && rowErr.Code != CodeTooLong {
			t.Errorf("%+v: checkFits returned %v; want nil if the value fits, and otherwise CodeTooLong", test, rowErr)
		}
	}
}

// The method Pairs yields each changed row's old value, from the undo log, together with its current value. It also
// counts the rows by what has happened to them since the migration:
//
// Rows 01 and 03 are intact. (The application overwrote row 03 during the migration, which then moved the new value.)
// After the migration, the application replaces row 04, reverts row 05 to its old value, and deletes row 06.
func TestPairs(t *testing.T) {
	f := newFake("a", "moved:b", "c", "d", "e", "f")
	f.before = func(call int, _ []change) error {
		if call == 1 {
			f.put("03", "C")
		}
		return nil
	}
	journalFile := journalPath(t)
	if last, err := f.run(t, journalFile, smallBatches{batch: 10}); err != nil {
		t.Fatalf("run() returned %+v, %v; want no error", last, err)
	}
	f.put("04", "D")
	f.put("05", "e")
	delete(f.rows, "06")
	table := f.table(t)
	if _, err := table.Pairs(undo.File{Path: undo.Path(journalFile), Input: "another"}); !errors.Is(err, journal.ErrOtherRun) {
		t.Errorf("of another table: %v; want journal.ErrOtherRun", err)
	}
	pairs, err := table.Pairs(undo.File{Path: undo.Path(journalFile), Input: table.Name()})
	if err != nil {
		t.Fatal(err)
	}
	defer pairs.Close()
	var got []string
	for {
		before, after, err := pairs.Next(t.Context())
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		old := "?"
		if before != nil {
			old = string(before.Blob)
		}
		got = append(got, fmt.Sprintf("%s %s %s %d %t", after.ID, old, after.Blob, after.Number, after.Err != nil))
	}
	// Each entry has the row's primary key, its old value (? for none), its current value, its number, and whether it has
	// an error.
	want := []string{"01 a moved:a 1 false", "03 C moved:C 3 false", "04 ? D 4 false", "05 e e 5 true"}
	counts := undo.Counts{Intact: 2, Replaced: 1, Reverted: 1, Deleted: 1}
	if !slices.Equal(got, want) || pairs.Counts != counts {
		t.Errorf("got %q and %+v; want %q and %+v", got, pairs.Counts, want, counts)
	}
}
