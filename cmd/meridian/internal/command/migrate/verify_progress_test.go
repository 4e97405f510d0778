package migrate

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// slowPairs is a fake source of row pairs, each a row before and after a migration. Reading a pair takes one second,
// and consumes ten bytes of the file.
type slowPairs struct{ file *rowInput }

func (p slowPairs) Next(context.Context) (before, after *rowfile.Row, err error) {
	time.Sleep(time.Second)
	p.file.read.Add(10)
	return nil, nil, nil
}

// Verification reads one row per second, and prints a progress line after ten seconds. If the file's size is known, the
// percentage counts bytes. Otherwise it counts rows, with a total from the migration's journal: the 20 moved rows for
// an in-place migration, and all 40 rows for one with a separate output.
func TestProgressOfVerify(t *testing.T) {
	run := &journal.Checkpoint{Rows: 40, Counts: journal.Counts{Moved: 20, Kept: 20}}
	for _, c := range []struct {
		name     string
		size     int64
		out      string
		recorded *journal.Checkpoint
		flags    cliout.PrinterFlags
		want     string
	}{
		{name: "file", size: 500, out: "out", want: "rows 10, 20 % of the input, 1/s, 40s left\n"},
		{name: "in place", recorded: run, want: "rows 10, 50 % of the input, 1/s, 10s left\n"},
		{name: "two directories", out: "out", recorded: run, want: "rows 10, 25 % of the input, 1/s, 30s left\n"},
		{name: "pipe without a journal", out: "out", want: "rows 10, 1/s\n"},
		{name: "--quiet", flags: cliout.PrinterFlags{Quiet: true}},
		{name: "--no-progress", flags: cliout.PrinterFlags{NoProgress: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			f := &verifyFlags{before: &rowInput{size: c.size}, recorded: c.recorded}
			f.out = c.out
			pairs, bar := f.showProgress(&cliout.Printer{PrinterFlags: c.flags, Err: &stderr}, slowPairs{f.before})
			defer bar.Stop()
			for range 15 {
				if _, _, err := pairs.Next(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if stderr.String() != c.want {
				t.Errorf("%s: the progress is %q; want %q", c.name, &stderr, c.want)
			}
		})
	}
}
