package migrate

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/runfile"
	"meridian/store/storetest/memdir"
)

// Verifying a migration may decrypt data keys in the client's memory, which is called an exposure. RecordExposure notes
// one in the run's journal, so that the report can mention it.
func TestRecordExposure(t *testing.T) {
	input := testInput(100)
	want, _ := referenceRun(t, input)
	// A run is killed after five batches of 7 rows, and leaves a torn line at the end of its journal.
	dir, killed := memdir.New(t), errors.New("killed")
	cfg := testConfig(t, dir, input, &migratetest.Mirror{Size: 7, Before: func(call int64) error {
		if call == 6 {
			return killed
		}
		return nil
	}})
	cfg.Parallel = 1 // so that the sixth call is for the sixth batch
	if _, err := Run(t.Context(), cfg); !errors.Is(err, killed) {
		t.Fatalf("Run returned %v; want the error %v", err, killed)
	}
	journalPath, err := os.OpenFile(cfg.Journal, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := journalPath.WriteString(`0000 {"checkp`); err != nil {
		t.Fatal(err)
	}
	if err := journalPath.Close(); err != nil {
		t.Fatal(err)
	}
	// The function note calls RecordExposure, and checks that the journal then holds the given number of such records.
	note := func(times int64) (h journal.History) {
		t.Helper()
		before := journal.Now()
		if err := journal.RecordExposure(cfg.Journal); err != nil {
			t.Fatal(err)
		}
		_, h, err := journal.Read(cfg.Journal)
		if err != nil || h.Exposures.Times != times || h.Exposures.Last.Before(before) {
			t.Fatalf("the exposures are %+v, %v; want %d, the last one just now", h.Exposures, err, times)
		}
		return h
	}
	// The journal ends in a torn line. RecordExposure must still be able to append to it, and the run must still
	// resume.
	if h := note(1); h.Last().Done || h.Last().Rows != 35 {
		t.Errorf("the last checkpoint is %+v; want Done = false and Rows = 35", h.Last())
	}
	cfg = testConfig(t, dir, input, &migratetest.Mirror{Size: 7})
	if last, err := Run(t.Context(), cfg); err != nil || !last.Done || last.Rows != 100 {
		t.Fatalf("Run returned %+v, %v; want Done = true, Rows = 100 and no error", last, err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the output differs from that of an uninterrupted run (error: %v)", err)
	}
	// Call RecordExposure again after the run has finished. The report must mention both exposures.
	h := note(2)
	header, _, err := journal.Read(cfg.Journal)
	if err != nil {
		t.Fatal(err)
	}
	rep, err := report.New(t.Context(), cfg.Journal, header, h, 10)
	if err != nil || !rep.Plaintext || rep.Exposures != h.Exposures || !rep.Done {
		t.Errorf("the report is %+v, %v; want a finished run that exposed plaintext: %v",
			rep, err, h.Exposures)
	}
	var page strings.Builder
	const wantRow = "| plaintext outside the regions | no: in this run, data keys left the source region only encrypted " +
		"for the destination; yes during verify, which held them in plaintext in its memory: started 2 times, " +
		"most recently at 20"
	if err := rep.Markdown(&page); err != nil || !strings.Contains(page.String(), wantRow) {
		t.Errorf("Markdown returned %v; want no error, and a row about the plaintext that verify --open held, in:\n%s",
			err, page.String())
	}
	if last, err := Run(t.Context(), testConfig(t, dir, input, &migratetest.Mirror{Size: 7})); err != nil || !last.Done {
		t.Errorf("a run that is done: %+v, %v; want Done = true and no error", last, err)
	}
	// RecordExposure must fail while a run has the journal open, and if there is no journal.
	at, _, err := journal.Open(cfg.Journal, header)
	if err != nil {
		t.Fatal(err)
	}
	if err := journal.RecordExposure(cfg.Journal); !errors.Is(err, runfile.ErrInUse) {
		t.Errorf("while the run is active: %v; want runfile.ErrInUse", err)
	}
	if err := at.Close(); err != nil {
		t.Fatal(err)
	}
	if err := journal.RecordExposure(filepath.Join(dir, "none")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without a journal: %v; want os.ErrNotExist", err)
	}
}
