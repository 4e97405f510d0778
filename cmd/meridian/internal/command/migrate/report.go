package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

func newReportCommand() *cobra.Command {
	var output cliout.PrinterFlags
	var out string
	var record recordFlags
	var source journalArgument
	failures := 100
	c := &cobra.Command{
		Use:   "report JOURNAL",
		Short: "Write a report of a run",
		Long: `Writes a report from a run's journal, in Markdown, or in JSON or YAML with
--output. The report is not signed. It contains:

  - row counts by source key and version, and by destination key and version
  - failed rows with their reasons
  - each start of the run, with the first and last request id of each region
  - whether data keys were ever in plaintext outside the regions
  - the digests of the input and the output

--record stores the SHA-256 of the report's exact bytes in the audit log of the
destination region, where "meridian audit verify REPORT" finds it. This requires
the kms:RecordReport permission. Without --record, no region is called.` + journalsHelp,
		Example: `  meridian migrate report keys2.jsonl.journal --out report.md --record
  meridian migrate report keys2.jsonl.journal --output json`,
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := output.Check(c); err != nil {
			return err
		}
		if failures < 0 || failures > journal.MaxListed {
			return clierr.UsageError(
				"--failures must be 0 to %d; to list all failed rows, use meridian migrate status %s --list-failed",
				journal.MaxListed,
				cliout.ShellQuote(source.path),
			)
		}
		if err := record.check(); err != nil {
			return err
		}
		if err := checkWritable([]namedFile{{"--out", out}}); err != nil {
			return err
		}
		ctx, stop := process.Interruptible(c.Context())
		defer stop()
		p := output.Printer(c)
		text, header, err := renderReport(ctx, *p, source.path, out, failures)
		if err == nil {
			err = writeReport(p.Out, out, text)
		}
		if err != nil || !record.wanted {
			return err
		}
		return record.record(ctx, c, p, header, text)
	}
	output.AddTo(c)
	record.addTo(c)
	source.addTo(c)
	c.Flags().StringVar(&out, "out", "", "`FILE` to write the report to (default: standard output)")
	c.Flags().IntVar(
		&failures, "failures", failures,
		"`NUMBER` of failed rows to list; all are counted, and meridian migrate status --list-failed lists all",
	)
	return c
}

// reportView is the output of `meridian migrate report`.
type reportView struct{ report.Report }

func (v reportView) table(w io.Writer) { _ = v.Markdown(w) } // w is in memory, so it cannot fail

// renderReport returns one document for a journal, or for all journals of a directory, in the printer's output format.
// It also returns the header of the newest journal.
func renderReport(
	ctx context.Context, p cliout.Printer, path, out string, failures int,
) (_ []byte, header journal.Header, err error) {
	var text bytes.Buffer
	p.Out = &text
	if !isDir(path) {
		v, header, err := readReport(ctx, path, out, failures)
		if err == nil {
			err = p.Value(v, v.table)
		}
		return text.Bytes(), header, err
	}
	paths, err := journalsIn(path)
	if err != nil {
		return nil, header, err
	}
	var all loop[reportView]
	for _, path := range paths {
		var v reportView
		v, header, err = readReport(ctx, path, out, failures)
		if err != nil {
			return nil, header, err
		}
		part := partOf[reportView](path, header)
		part.Result = &v
		all.Parts = append(all.Parts, part)
	}
	err = p.Value(all, func(w io.Writer) {
		for _, part := range all.Parts {
			part.Result.table(w)
			fmt.Fprintln(w)
		}
	})
	return text.Bytes(), header, err
}

// readReport builds the report of one run, and checks that out is none of its files.
func readReport(ctx context.Context, path, out string, failures int) (v reportView, _ journal.Header, _ error) {
	header, history, status, err := observeJournal(path, nil)
	if err != nil {
		return v, header, err
	}
	files := []namedFile{
		{"JOURNAL", path}, {"its undo file", undo.Path(path)}, {"the input", header.Input},
		{"the output", header.Output}, {"--out", out},
	}
	if err := checkDistinct(files); err != nil {
		return v, header, err
	}
	v.Report, err = report.New(ctx, path, header, history, failures)
	if err != nil && ctx.Err() != nil {
		err = clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted"))
	}
	v.Tool = process.Version()
	v.RunStatus = status
	return v, header, err
}

// writeReport writes a report to path, or to stdout if path is empty or "-".
func writeReport(stdout io.Writer, path string, text []byte) error {
	if path == "" || path == stdStream {
		_, err := stdout.Write(text)
		return err
	}
	return outfile.WriteFile(path, text)
}
