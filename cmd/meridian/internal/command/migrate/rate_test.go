package migrate

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// The displayed rate covers only the last few seconds. It excludes rows that were moved before the run resumed.
func TestMigrateRate(t *testing.T) {
	var r rateTracker
	started := time.Now()
	// The function point records how many rows and input bytes are done at a given second. The argument of r.text,
	// below, is the input's total size, from which it computes the time left.
	point := func(second int, rows, input int64) {
		r.add(started.Add(time.Duration(second)*time.Second), journal.Checkpoint{Rows: rows}, input)
	}
	point(0, 1_000_000, 50_000) // an earlier run has already done this much
	if text := r.text(100_000); text != "" {
		t.Errorf("with one sample, the rate is %q; want none", text)
	}
	// In one second, the run moves 12,000 rows and reads 1,000 bytes. 49,000 bytes are left.
	point(1, 1_012_000, 51_000)
	if text := r.text(100_000); text != "12 000/s, 49s left" {
		t.Errorf(`text() returned %+v; want "12 000/s, 49s left"`, text)
	}
	if text := r.text(0); text != "12 000/s" {
		t.Errorf(`with an unknown input size: %q; want "12 000/s"`, text)
	}
	for i := range 60 { // For a minute, the run is ten times slower.
		point(2+i, 1_012_000+int64(i+1)*1200, 51_000+int64(i+1)*100)
	}
	if text := r.text(100_000); text != "1 200/s, 7m10s left" {
		t.Errorf(`text() returned %+v; want "1 200/s, 7m10s left"`, text)
	}
	if len(r.points) > 25 {
		t.Errorf("%d points are kept; want at most 25", len(r.points))
	}
	point(61, 1_012_000+60*1200, 57_000) // a second sample for second 61
	if r.text(0) == "" {
		t.Error("a second sample with the same time erased the rate")
	}
}

// Without a terminal, progress is printed as one line every ten seconds. --quiet and --no-progress turn it off.
func TestPlainProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr bytes.Buffer
		cfg := &migrate.Config{}
		input := &rowInput{size: 1000}
		bar := startProgressBar(&cliout.Printer{Err: &stderr}, input, cfg, nil)
		// The input has 1000 bytes. Each second, the run reads 10 of them, and counts 20 rows. It prints lines at 10 s
		// and 20 s.
		for range 25 { // seconds
			time.Sleep(time.Second)
			input.read.Add(10)
			cfg.Progress(journal.Checkpoint{Rows: input.read.Load() * 2, Counts: journal.Counts{Failed: 3}})
		}
		bar.Stop()
		lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
		const want = "rows 400, 20 % of the input, 20/s, 1m20s left, failed 3, throttled 0"
		if len(lines) != 2 || lines[1] != want {
			t.Errorf("got the lines %q; want two, the second %q", lines, want)
		}
	})
	var stderr bytes.Buffer
	cfg := &migrate.Config{}
	for _, flags := range []cliout.PrinterFlags{{Quiet: true}, {NoProgress: true}} {
		startProgressBar(&cliout.Printer{PrinterFlags: flags, Err: &stderr}, &rowInput{}, cfg, nil)
		if cfg.Progress != nil {
			t.Errorf("progress is reported despite %+v", flags)
		}
	}
}

// Progress through a table is measured in rows, not bytes. It is capped at the estimated number of rows.
func TestProgressOfATable(t *testing.T) {
	input := &rowInput{}
	input.countRows(200)
	for rows, want := range map[int64]int64{50: 50, 300: 200} {
		if got := input.progress(rows); got != want {
			t.Errorf("the progress after %d rows is %d, want %d", rows, got, want)
		}
	}
	input.progress(50)
	line := progressLine(input, journal.Checkpoint{Rows: 50}, nil, &rateTracker{})
	if !strings.HasPrefix(line, "rows 50, 25 % of the input") {
		t.Errorf(`progressLine() returned %+v; want it to start with "rows 50, 25 %% of the input"`, line)
	}
	input.countRows(-1) // the database does not know
	if line := progressLine(input, journal.Checkpoint{Rows: 50}, nil, &rateTracker{}); strings.Contains(line, "%") {
		t.Errorf(`progressLine() returned %+v; want it not to contain "%%"`, line)
	}
}

// Verification compares a sample of the migrated rows. By default, the sample has 1000 rows if they were migrated
// through the public KMS API (the "standard" method). With Meridian's own transfer (the "native" method), the default
// is to compare all rows, which is written as the size 0. The sample rate is the sample size divided by the number of
// migrated rows in the journal.
func TestSampleRate(t *testing.T) {
	for _, c := range []struct {
		method          string
		requested, want int64
	}{{journal.MethodStandard, 0, 1000}, {journal.MethodStandard, 7, 7}, {journal.MethodNative, 0, 0}} {
		if got := sampleSize(c.method, c.requested); got != c.want {
			t.Errorf("sampleSize(%s, %d) = %d, want %d", c.method, c.requested, got, c.want)
		}
	}
	journalPath := filepath.Join(t.TempDir(), "journal")
	f := &verifyFlags{resultFlags: resultFlags{journal: journalPath}}
	if _, err := f.sampleRate(10, false); err == nil {
		t.Error("got a sample rate without a journal, want an error")
	}
	j, err := journal.Create(journalPath, journal.Header{})
	if err != nil {
		t.Fatal(err)
	}
	last := journal.Checkpoint{Rows: 50, Counts: journal.Counts{Moved: 40, Kept: 10}}
	if err := errors.Join(j.Start(journal.Start{}), j.Checkpoint(last, journal.Delta{}), j.Close()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		sample int64
		all    bool
		want   float64
	}{
		{sample: 10, want: 0.25}, // 10 of the 40 moved rows
		{sample: 10, all: true, want: 1},
		{sample: 0, want: 1},  // no sampling
		{sample: 41, want: 1}, // more than were moved
	} {
		if got, err := f.sampleRate(c.sample, c.all); err != nil || got != c.want {
			t.Errorf("%+v: sampleRate() returned %v, %v; want %v and no error", c, got, err, c.want)
		}
	}
}
