package table

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// runChecked migrates the fake table's rows in batches of two. It also returns the result of the migration's final
// check, which scans the table again for migrated rows that have their old ciphertext back.
func (f *fake) runChecked(t *testing.T, journalFile string) (last journal.Checkpoint, check migrate.Check, err error) {
	t.Helper()
	cfg := f.config(t, journalFile, smallBatches{batch: 2})
	cfg.Checked = func(c migrate.Check) { check = c }
	last, err = migrate.Run(t.Context(), cfg)
	return last, check, err
}

// failOverAt simulates a failover to a lagging replica. Just before the given write transaction, the fake reverts to
// the rows that it holds now. That transaction then fails with cause, unless cause is nil.
func (f *fake) failOverAt(transaction int, cause error) {
	replica := maps.Clone(f.rows)
	f.before = func(call int, _ []change) error {
		if call != transaction {
			return nil
		}
		f.rows = maps.Clone(replica)
		return cause
	}
}

// A database failover reverts the first four migrated rows, with or without a connection error. The migration's final
// check must re-encrypt them, and a rollback must still restore all five rows.
func TestRowsThatAFailoverLosesAreMovedAgain(t *testing.T) {
	for name, cause := range map[string]error{"with a lost connection": errLost, "behind a pooler": nil} {
		// The run has no --where condition, or one that every row meets.
		for _, where := range []string{"", "true"} {
			t.Run(name+" "+where, func(t *testing.T) {
				f := newFake("a", "b", "c", "d", "e")
				f.where = where
				f.failOverAt(3, cause)
				journalFile := journalPath(t)
				last, check, err := f.runChecked(t, journalFile)
				if err != nil || !last.Done || last.Counts != (journal.Counts{Moved: 5}) || check != (migrate.Check{MovedAgain: 4}) {
					t.Fatalf("got %+v, %+v, %v; want 5 moved rows, 4 of them twice", last, check, err)
				}
				f.wantBlobs(t, "moved:a", "moved:b", "moved:c", "moved:d", "moved:e")
				rollBack(t, f, journalFile, undo.Result{Restored: 5}, "a", "b", "c", "d", "e")
			})
		}
	}
}

// A database failover loses a migration's writes to two rows, and also the application's last writes to them. The rows
// then hold older values that the migration has never seen. Its final scan of the table must re-encrypt those.
func TestRowsThatFallBackToEarlierValuesAreMovedAgain(t *testing.T) {
	f := newFake("a0", "b0", "c")
	// The database's replica has the values a0 and b0. The application then writes a1 and b1 to the primary only, so
	// the migration reads those first. The failover brings a0 and b0 back.
	f.failOverAt(2, errLost)
	f.put("01", "a1")
	f.put("02", "b1")
	if _, check, err := f.runChecked(t, journalPath(t)); err != nil || check != (migrate.Check{MovedAgain: 2}) {
		t.Errorf("got %+v, %v; want 2 rows moved again", check, err)
	}
	f.wantBlobs(t, "moved:a0", "moved:b0", "moved:c")
}

// A migration ends with a check that scans the table again. During that scan, a database failover drops the connection,
// and reverts three rows that the scan has already passed. The check must still find those rows, and re-encrypt them.
func TestFailoverDuringTheCheckIsNoticed(t *testing.T) {
	f := newFake("a", "b", "c", "moved:d", "moved:e", "moved:f", "moved:g")
	replica := maps.Clone(f.rows)
	scans := 0
	f.beforeRead = func(r pageRequest) error {
		if r.after == nil {
			scans++
		}
		if scans != 2 || r.after == nil || replica == nil {
			return nil
		}
		f.rows = replica // reverts the first three rows, which the check has just found to be migrated
		replica = nil
		return errLost
	}
	if _, check, err := f.runChecked(t, journalPath(t)); err != nil || check != (migrate.Check{MovedAgain: 3}) {
		t.Errorf("got %+v, %v; want 3 rows moved again", check, err)
	}
}

// A migration is killed, and a database failover reverts the four rows that it had re-encrypted. When it resumes, it
// must re-encrypt them again. If all five rows revert after the migration has finished, running it once more must
// re-encrypt them too. Running a finished migration must also succeed if its undo log is missing.
func TestResumedAndRepeatedRunsMoveLostRowsAgain(t *testing.T) {
	f := newFake("a", "b", "c", "d", "e")
	replica := maps.Clone(f.rows)
	killed := errors.New("killed")
	f.failOverAt(3, killed)
	journalFile := journalPath(t)
	if last, _, err := f.runChecked(t, journalFile); !errors.Is(err, killed) || last.Rows != 4 {
		t.Fatalf("got %+v, %v; want the run to end after 4 rows", last, err)
	}
	// Run the migration twice. The first run resumes it, and must re-encrypt 4 reverted rows. The second repeats the
	// finished migration, and must re-encrypt 5.
	for _, want := range []int64{4, 5} {
		last, check, err := f.runChecked(t, journalFile)
		if err != nil || !last.Done || last.Counts.Moved != 5 || check.MovedAgain != want {
			t.Fatalf("got %+v, %+v, %v; want %d rows moved again", last, check, err, want)
		}
		f.wantBlobs(t, "moved:a", "moved:b", "moved:c", "moved:d", "moved:e")
		f.rows = maps.Clone(replica)
	}
	if err := os.Remove(undo.Path(journalFile)); err != nil {
		t.Fatal(err)
	}
	if last, _, err := f.runChecked(t, journalFile); err != nil || !last.Done {
		t.Errorf("without an undo log: %+v, %v; want the run to be done", last, err)
	}
}

// The application inserts, updates and deletes rows in the part of the table that the migration has already passed. The
// migration's final check must not re-encrypt these rows. It must count the rows that still need the source key.
func TestLaterWritesOfTheApplicationAreCountedAndLeftAlone(t *testing.T) {
	f := newFake("a", "b", "bad c", "d", "e")
	f.after = func(call int) error {
		if call == 2 {
			f.put("00", "inserted")
			f.put("01", "updated")
			delete(f.rows, "02")
		}
		return nil
	}
	last, check, err := f.runChecked(t, journalPath(t))
	needSource := []string{
		"inserted", // inserted at a position that the run had already passed
		"updated",  // updated after the run had moved it
		"bad c",    // could not be moved
	}
	if err != nil || !last.Done || check != (migrate.Check{NeedSource: int64(len(needSource))}) {
		t.Errorf("got %+v, %+v, %v; want a finished run in which %q need the source", last, check, err, needSource)
	}
	f.wantBlobs(t, append(needSource, "moved:d", "moved:e")...)
}

// A migrated row gets its old ciphertext back, and re-encrypting it again does not help: either the database ignores
// the write, or the application keeps reverting it. The migration must fail with ErrNotKept. Once the cause is gone, it
// must be able to resume and finish.
func TestRunIsNotDoneWhileAMovedRowHoldsItsOldCiphertext(t *testing.T) {
	for want, disturb := range map[string]func(f *fake){
		`1 moved rows hold their old ciphertext and cannot be moved again; the first is "01" (RefusedByServer`: func(f *fake) {
			f.ignored = map[string]bool{"01": true}
		},
		"the application keeps saving old ciphertexts": func(f *fake) {
			f.beforeRead = func(pageRequest) error {
				f.put("01", "a")
				return nil
			}
		},
	} {
		f := newFake("a", "b", "c")
		f.where = "true"
		f.after = func(call int) error {
			if call == 2 {
				f.put("01", "a")
				disturb(f)
			}
			return nil
		}
		journalFile := journalPath(t)
		last, _, err := f.runChecked(t, journalFile)
		if !errors.Is(err, undo.ErrNotKept) || !strings.Contains(err.Error(), want) || last.Done {
			t.Fatalf("got %+v, %v; want an unfinished run and %q", last, err, want)
		}
		f.ignored = nil
		f.beforeRead = nil
		if last, _, err := f.runChecked(t, journalFile); err != nil || !last.Done {
			t.Errorf("after the cause of %q has gone: %+v, %v; want the run to finish", want, last, err)
		}
		f.wantBlobs(t, "moved:a", "moved:b", "moved:c")
	}
}

// A migration's final check re-encrypts migrated rows that have their old ciphertext back. Here rows 01 to 03 hold
// their old ciphertext, and no longer meet the --where condition. Only row 01 had been migrated, so only that one must
// be re-encrypted. The other two stopped meeting the condition before the migration could write them.
func TestCheckTellsMovedRowsFromRowsThatLeftTheCondition(t *testing.T) {
	f := newFake("a", "b", "c", "d")
	f.where = "true"
	killed := errors.New("killed")
	f.before = func(call int, _ []change) error {
		// Row 02 stops meeting the --where condition after the migration has read it, and before it is written.
		f.outside["02"] = true
		if call == 2 {
			return killed
		}
		return nil
	}
	journalFile := journalPath(t)
	if last, _, err := f.runChecked(t, journalFile); !errors.Is(err, killed) || last.Rows != 2 {
		t.Fatalf("got %+v, %v; want the run to end after 2 rows", last, err)
	}
	// The undo log already has the change to row 03, but the migration was killed before it wrote that row.
	f.outside["03"] = true
	f.outside["01"] = true
	f.put("01", "a")
	last, check, err := f.runChecked(t, journalFile)
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Skipped: 1}) || check != (migrate.Check{MovedAgain: 1}) {
		t.Errorf("got %+v, %+v, %v; want 2 moved rows, 1 of them twice, and 1 skipped", last, check, err)
	}
	f.wantBlobs(t, "moved:a", "b", "c", "moved:d")
	rollBack(t, f, journalFile, undo.Result{Restored: 2}, "a", "b", "c", "d")
}

// A migration can be limited to certain hours, which its hook BeforeBatch enforces. Here a finished migration is run
// again outside those hours. It may still scan the table for rows that have their old ciphertext back. The hook must
// stop it only if it finds such a row, and so has to write.
func TestCheckWaitsForTheWindowOnlyToWrite(t *testing.T) {
	f := newFake("a", "bad b")
	journalFile := journalPath(t)
	if _, _, err := f.runChecked(t, journalFile); err != nil {
		t.Fatal(err)
	}
	closed := errors.New("the window is closed")
	for blob, want := range map[string]error{"moved:a": nil, "a": closed} {
		f.put("01", blob)
		cfg := f.config(t, journalFile, smallBatches{batch: 2})
		cfg.BeforeBatch = func(context.Context) error { return closed }
		if _, err := migrate.Run(t.Context(), cfg); !errors.Is(err, want) {
			t.Errorf("the row holds %q: got %v; want %v", blob, err, want)
		}
	}
}

// A migration ends by scanning for migrated rows that have their old ciphertext back. That scan ignores the rows that
// the migration's journal lists as failed, but the journal truncates long primary keys. Here three primary keys have
// the same long prefix. One of these rows fails, and a database failover reverts another. The scan must not confuse the
// two, and must re-encrypt the reverted row.
func TestCheckDistinguishesRowsWithALongCommonKeyPrefix(t *testing.T) {
	f := newFake()
	long := strings.Repeat("k", 300)
	for _, end := range []string{"1", "2", "3"} {
		f.put(long+end, "blob "+end)
	}
	f.ignored = map[string]bool{long + "1": true}
	f.failOverAt(3, nil)
	last, check, err := f.runChecked(t, journalPath(t))
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Failed: 1}) || check != (migrate.Check{MovedAgain: 1, NeedSource: 1}) {
		t.Errorf("got %+v, %+v, %v; want 1 failed row, and 1 moved again", last, check, err)
	}
}

// A database failover loses a rollback's first write. The rollback must notice that, and repeat the write. If the
// database loses every write, the rollback fails with ErrNotKept.
func TestRollbackRestoresWhatAFailoverLoses(t *testing.T) {
	f := newFake("a", "b", "c")
	journalFile := journalPath(t)
	if _, _, err := f.runChecked(t, journalFile); err != nil {
		t.Fatal(err)
	}
	replica := maps.Clone(f.rows)
	losses := 1
	f.after = func(int) error {
		if losses > 0 {
			losses--
			f.rows = maps.Clone(replica)
		}
		return nil
	}
	undoLog := undo.File{Path: undo.Path(journalFile), Input: f.table(t).Name()}
	result, err := undo.RollBack(t.Context(), undoLog, f.table(t), false, nil)
	if err != nil || result.Changes != 3 || result.Restored != 3 {
		t.Errorf("got %+v, %v; want 3 changes, all restored", result, err)
	}
	f.wantBlobs(t, "a", "b", "c")
	losses = 100
	f.rows = maps.Clone(replica)
	if result, err := undo.RollBack(t.Context(), undoLog, f.table(t), false, nil); !errors.Is(err, undo.ErrNotKept) {
		t.Errorf("with a database that keeps nothing: %+v, %v; want ErrNotKept", result, err)
	}
}

// A table has 40 rows. Rows 10, 20, 30 and 40 stay locked, and rows 05, 15, 25 and 35 are locked for half of
// LockTimeout. The migration must wait one LockTimeout for all of them together, and not one for each batch. The same
// holds for its rollback.
func TestLockedRowsAreRetriedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var blobs []string
		for i := range 40 {
			blobs = append(blobs, fmt.Sprint("blob ", i))
		}
		f := newFake(blobs...)
		started := time.Now()
		lockedSuffix := "0"
		f.locked = func(key string) bool {
			return strings.HasSuffix(key, lockedSuffix) || strings.HasSuffix(key, "5") && time.Since(started) < undo.LockTimeout/2
		}
		checkWait := func(command string) {
			if took := time.Since(started); took < undo.LockTimeout || took > undo.LockTimeout+time.Second {
				t.Errorf("the %s took %s; want about %s", command, took, undo.LockTimeout)
			}
		}
		journalFile := journalPath(t)
		last, _, err := f.runChecked(t, journalFile)
		if err != nil || last.Counts != (journal.Counts{Moved: 36, Failed: 4}) {
			t.Fatalf("got %+v, %v; want 36 moved and 4 failed rows", last, err)
		}
		checkWait("run")
		want := []string{"10 10 Locked", "20 20 Locked", "30 30 Locked", "40 40 Locked"}
		if got := failures(t, journalFile); !slices.Equal(got, want) {
			t.Errorf("failures %q, want %q", got, want)
		}
		started = time.Now()
		// During the rollback, rows 01, 11, 21 and 31 stay locked instead.
		lockedSuffix = "1"
		undoLog := undo.File{Path: undo.Path(journalFile), Input: f.table(t).Name()}
		result, err := undo.RollBack(t.Context(), undoLog, f.table(t), false, nil)
		if err != nil || result.Changes != 40 || result.Restored != 32 || result.AsBefore != 4 || result.Left != 4 {
			t.Errorf("got %+v, %v; want one change per row: 32 restored, 4 never applied and 4 left", result, err)
		}
		checkWait("rollback")
	})
}

// Every write waits a second for a lock and then fails. All 99 rows must be reported as failed within a minute, which
// rules out waiting for each row separately.
func TestLockThatEveryRowNeedsIsNotAwaitedRowByRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(slices.Repeat([]string{"blob"}, 99)...)
		f.before = func(int, []change) error {
			time.Sleep(time.Second)
			return errBusy
		}
		started := time.Now()
		last, err := f.run(t, journalPath(t), smallBatches{batch: 100})
		if took := time.Since(started); err != nil || last.Counts.Failed != 99 || took > time.Minute {
			t.Errorf("got %+v, %v after %s; want 99 failed rows within a minute", last, err, took)
		}
	})
}

// Row 01 is locked for three seconds, while later rows are migrated. No checkpoint may count row 01 as done before it
// is migrated. A killed migration resumes after its last checkpoint, and would skip the row.
func TestNoCheckpointPassesALockedRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake("a", "b", "c", "d", "e", "f")
		started := time.Now()
		f.locked = func(key string) bool { return key == "01" && time.Since(started) < 3*time.Second }
		cfg := f.config(t, journalPath(t), smallBatches{batch: 2})
		cfg.Progress = func(c journal.Checkpoint) {
			if c.Counts.Moved != c.Rows {
				t.Errorf("the checkpoint %+v covers a row that is not moved", c)
			}
		}
		if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts.Moved != 6 {
			t.Errorf("got %+v, %v; want 6 moved rows", last, err)
		}
	})
}

// A migration waits for a database that is briefly read-only, and then finishes. If the database stays read-only, the
// migration stops with a transient error. No row fails in either case.
func TestReadOnlyServerIsAnOutage(t *testing.T) {
	for lasts, finishes := range map[time.Duration]bool{readOnlyTimeout / 2: true, outageTimeout: false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake("a", "b")
			started := time.Now()
			f.before = func(int, []change) error {
				if time.Since(started) < lasts {
					return errReadOnly
				}
				return nil
			}
			last, _, err := f.runChecked(t, journalPath(t))
			dbErr, _ := errors.AsType[*Error](err)
			if last.Done != finishes || last.Counts.Failed > 0 || !finishes && (dbErr == nil || !dbErr.Transient) {
				t.Errorf("read-only for %s: got %+v, %v; want a finished run or a transient error", lasts, last, err)
			}
		})
	}
}

// The database flushes commits to disk after 2 s. It crashes after 1 s, and loses both migrated rows. The migration's
// final check must wait out those 2 s, so that it finds the lost rows and re-encrypts them.
func TestRunWaitsForAServerThatFlushesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake("a", "b")
		f.layout.flushDelay = 2 * time.Second
		replica := maps.Clone(f.rows)
		time.AfterFunc(time.Second, func() { // a crash before the flush
			f.mu.Lock()
			defer f.mu.Unlock()
			f.rows = replica
		})
		if _, check, err := f.runChecked(t, journalPath(t)); err != nil || check.MovedAgain != 2 {
			t.Errorf("got %+v, %v; want 2 rows moved again", check, err)
		}
	})
}

// A migration may continue at another database URL only if the table there is the same. CheckSameData decides this by
// comparing the table's rows with the migration's undo log. Its last argument, which each case has in the field "want",
// says what the table must contain:
//   - EvidenceIfLogged: a row with its old or new ciphertext, unless the undo log is empty
//   - EvidenceAlways: such a row, even if the undo log is empty
//   - EvidenceOfMove: a row with its new ciphertext, unless the undo log is empty
func TestTableIsRecognizedByItsDataAtAnotherAddress(t *testing.T) {
	f := newFake("a", "b")
	before := maps.Clone(f.rows)
	journalFile := journalPath(t)
	if _, _, err := f.runChecked(t, journalFile); err != nil {
		t.Fatal(err)
	}
	emptyLog := undo.Path(journalPath(t))
	created, err := undo.Create(emptyLog, f.table(t).Name())
	if err != nil || created.Close() != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, url, log string
		rows           map[string]record
		want           Evidence
		same           bool
	}{
		{"moved", "postgres://new/other", undo.Path(journalFile), f.rows, EvidenceOfMove, true},
		{"lagging replica", "postgres://host:6432/db", undo.Path(journalFile), before, EvidenceAlways, true},
		{"earlier copy", "postgres://new/db", undo.Path(journalFile), before, EvidenceOfMove, false},
		{"other data", "postgres://new/db", undo.Path(journalFile), newFake("x", "y").rows, EvidenceIfLogged, false},
		{"copy on the same server", "postgres://host/copy", undo.Path(journalFile), f.rows, EvidenceIfLogged, false},
		{"nothing to lose", "postgres://new/db", emptyLog, f.rows, EvidenceOfMove, true},
		{"nothing to show", "postgres://new/db", emptyLog, f.rows, EvidenceAlways, false},
	} {
		other := newFake()
		other.rows = test.rows
		table := other.table(t)
		table.source, err = ParseSource(test.url)
		if err != nil {
			t.Fatal(err)
		}
		err := table.CheckSameData(t.Context(), undo.File{Path: test.log, Input: f.table(t).Name()}, test.want)
		if test.same && err != nil || !test.same && !errors.Is(err, journal.ErrOtherRun) {
			t.Errorf("%s: got %v; want the same table = %t", test.name, err, test.same)
		}
	}
}
