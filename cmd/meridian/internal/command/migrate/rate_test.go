package migrate

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
)

// The rate is that of the last seconds: what a run that goes on only compares, and what it did long ago, does not count.
func TestMigrateRate(t *testing.T) {
	var r rateTracker
	started := time.Now()
	point := func(second int, rows, input int64) {
		r.add(started.Add(time.Duration(second)*time.Second), journal.Checkpoint{Rows: rows}, input)
	}
	point(0, 1_000_000, 50_000) // it goes on here
	if text := r.text(100_000); text != "" {
		t.Errorf("at the beginning: %q", text)
	}
	point(1, 1_012_000, 51_000)
	if text := r.text(100_000); text != "12 000/s, 49s left" {
		t.Errorf(`text() returned %+v; want "12 000/s, 49s left"`, text)
	}
	if text := r.text(0); text != "12 000/s" {
		t.Errorf(`of a table: %q; want "12 000/s"`, text)
	}
	for i := range 60 { // a tenth as fast
		point(2+i, 1_012_000+int64(i+1)*1200, 51_000+int64(i+1)*100)
	}
	if text := r.text(100_000); text != "1 200/s, 7m10s left" {
		t.Errorf(`text() returned %+v; want "1 200/s, 7m10s left"`, text)
	}
	if len(r.points) > 25 {
		t.Errorf("%d points are kept; want at most 25", len(r.points))
	}
	point(61, 1_012_000+60*1200, 57_000) // at the same moment
	if r.text(0) == "" {
		t.Error("nothing is known any more")
	}
}

// Where nobody sees bars a line tells of the progress, not with each checkpoint.
func TestPlainProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said bytes.Buffer
		cfg := &migrate.Config{}
		input := &rowInput{size: 1000}
		bar := startProgressBar(&cliout.Printer{Err: &said}, input, cfg)
		for range 25 { // seconds
			time.Sleep(time.Second)
			input.read.Add(10)
			cfg.Progress(journal.Checkpoint{Rows: input.read.Load() * 2, Counts: journal.Counts{Failed: 3}})
		}
		bar.Stop()
		lines := strings.Split(strings.TrimSpace(said.String()), "\n")
		if len(lines) != 2 || lines[1] != "rows 400, 20 % of the input, 20/s, 1m20s left, failed 3, throttled 0" {
			t.Errorf(`lines = %q; want len(lines) = 2 and lines[1] = "rows 400, 20 %% of the input, 20/s, 1m20s `+
				`left, failed 3, throttled 0"`, lines)
		}
	})
	var said bytes.Buffer
	cfg := &migrate.Config{}
	for _, p := range []*cliout.Printer{{PrinterFlags: cliout.PrinterFlags{Quiet: true}, Err: &said}, {PrinterFlags: cliout.PrinterFlags{NoProgress: true}, Err: &said}} {
		if startProgressBar(p, &rowInput{}, cfg); cfg.Progress != nil {
			t.Error("somebody is told who does not want to be")
		}
	}
}

// A table has rows in the place of bytes.
func TestProgressOfATable(t *testing.T) {
	input := &rowInput{}
	input.countRows(200)
	if input.progress(50) != 50 || input.progress(300) != 200 {
		t.Errorf("at %d; want input.progress(50) = 50 and input.progress(300) = 200", input.read.Load())
	}
	input.progress(50)
	if line := progressLine(input, journal.Checkpoint{Rows: 50}, nil, &rateTracker{}); !strings.HasPrefix(line, "rows 50, 25 % of the input") {
		t.Errorf(`progressLine() returned %+v; want it to start with "rows 50, 25 %% of the input"`, line)
	}
	input.countRows(-1) // the database does not know
	if line := progressLine(input, journal.Checkpoint{Rows: 50}, nil, &rateTracker{}); strings.Contains(line, "%") {
		t.Errorf(`progressLine() returned %+v; want it not to contain "%%"`, line)
	}
}

// How many rows a sample has follows from how many were moved.
func TestChanceOfASample(t *testing.T) {
	if sampleSize(journal.MethodStandard, 0) != 1000 || sampleSize(journal.MethodStandard, 7) != 7 || sampleSize(journal.MethodNative, 0) != 0 {
		t.Error("the sample is another one")
	}
	journalPath := filepath.Join(t.TempDir(), "journal")
	f := &verifyFlags{resultFlags: resultFlags{journal: journalPath}}
	if _, err := f.sampleRate(10, false); err == nil {
		t.Error("without a journal")
	}
	j, err := journal.Create(journalPath, journal.Header{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(j.Start(journal.Start{}), j.Checkpoint(journal.Checkpoint{Rows: 50, Counts: journal.Counts{Moved: 40, Kept: 10}}, journal.Delta{}), j.Close()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		sample int64
		all    bool
		want   float64
	}{{10, false, 0.25}, {10, true, 1}, {0, false, 1}, {41, false, 1}} {
		if got, err := f.sampleRate(c.sample, c.all); err != nil || got != c.want {
			t.Errorf("%+v: sampleRate() returned %v, %v; want %v and no error", c, got, err, c.want)
		}
	}
}
