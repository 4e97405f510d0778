package migrate

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/places"
)

// textResult is the result of a command, which can print itself for people.
type textResult interface{ table(io.Writer) }

// part is one execution of a command in a loop over places or journals.
type part[V textResult] struct {
	Place   string `json:"place"`
	Journal string `json:"journal,omitempty"`
	Error   string `json:"error,omitempty"`
	Result  *V     `json:"result,omitempty"` // what the command prints alone
}

// show prints the result of a command that runs alone, for which p is nil. Otherwise it keeps the result for the loop.
func (p *part[V]) show(printer *cliout.Printer, v V) error {
	if p == nil {
		return printer.Value(v, v.table)
	}
	p.Result = &v
	return nil
}

// loop repeats a command for the entries of --places, or for the journals of a directory. It is also their result.
type loop[V textResult] struct {
	Parts   []*part[V]       `json:"parts"`
	Columns []*places.Column `json:"columns,omitempty"` // according to the last census

	ctx     context.Context
	printer *cliout.Printer
	failure error // of the first part that has failed without ending the loop
}

// singleRunFlags do not fit a loop.
var singleRunFlags = []string{
	"table", "key", "column", "extract", "where", "context", "context-from", "context-column", "to-column", "shard",
	"restart", "redo", "unordered", "list-bad", "list-failed",
}

// runLoop calls do with a new loop, and then prints its result, also after a failure.
func runLoop[V textResult](c *cobra.Command, output *cliout.PrinterFlags, do func(*loop[V]) error) error {
	if i := slices.IndexFunc(singleRunFlags, c.Flags().Changed); i >= 0 {
		return clierr.UsageError("--%s applies to a single run, and not to --places or a directory of journals",
			singleRunFlags[i])
	}
	if err := output.Check(c); err != nil {
		return err
	}
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	l := &loop[V]{Parts: []*part[V]{}, ctx: ctx, printer: output.Printer(c)}
	err := do(l)
	if err != nil && len(l.Parts) == 0 && len(l.Columns) == 0 {
		return err
	}
	if err := l.printer.Value(l, l.writeColumns); err != nil {
		return err
	}
	return err
}

// run executes a part, and prints its result for people under a label. It returns only an error that ends the loop, and
// keeps any other in l.failure.
func (l *loop[V]) run(p *part[V], label string, execute func() error) error {
	if err := l.ctx.Err(); err != nil {
		return tableError(err)
	}
	err := execute()
	l.Parts = append(l.Parts, p)
	if p.Result != nil && l.printer.IsHuman() {
		var text bytes.Buffer
		text.WriteString(cliout.Printable(label) + ": ")
		(*p.Result).table(&text)
		if _, err := text.WriteTo(l.printer.Out); err != nil {
			return err
		}
	}
	if err == nil {
		return nil
	}
	p.Error = err.Error()
	err = clierr.Wrap(err, "%s: ", label)
	if endsLoop(err) {
		return err
	}
	if p.Result == nil {
		l.printer.WarnAlways("%v", err)
	}
	if l.failure == nil {
		l.failure = err
	}
	return nil
}

// endsLoop reports whether the error of a part stops the others. Failed rows and a failed verification do not, except at
// --max-failures. Nor does a table that was dropped, because its journal stays in the directory.
func endsLoop(err error) bool {
	code := clierr.ExitCode(err)
	concernsPart := code == clierr.ExitFailedRows || code == clierr.ExitVerification || errors.Is(err, table.ErrNoTable)
	return !concernsPart || errors.Is(err, migrate.ErrTooManyFailures)
}

func (l *loop[V]) writeColumns(w io.Writer) {
	var cells [][]string
	for _, c := range l.Columns {
		note := ""
		if c.LeaveBecause != "" {
			note = "left: " + cliout.Printable(c.LeaveBecause)
		} else if !c.IsListed {
			note = "not in the file"
		}
		cells = append(cells, []string{cliout.Printable(c.Name), formatNumber(c.Blobs), formatNumber(c.NeedSource), note})
	}
	if len(cells) > 0 && !l.printer.Quiet {
		l.printer.Table(w, []string{"COLUMN", "CIPHERTEXTS", "TO MOVE", "NOTE"}, cells)
	}
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
