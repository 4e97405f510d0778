package migrate

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// source is the store that holds the rows: a file or standard input, a directory, a table, or a program. The plan, run
// and verify commands choose it once, and leave to it every step that depends on its kind.
type source interface {
	// name identifies the source in a plan.
	name() string
	// read opens the rows for reading only. The caller must call end after reading them.
	read(ctx context.Context, p *cliout.Printer, sides *regionFlags) (rows rowfile.Format, end func() error, err error)
	// findOmissions warns of the parts of the source that a migration does not read, and returns them.
	findOmissions(ctx context.Context, p *cliout.Printer) (rowdir.Omissions, error)
	// mayNameKeys reports whether a row may have its own destination key.
	mayNameKeys() bool
	// hasUndoLog reports whether a run with the given --out replaces the rows in place, and saves the old ones.
	hasUndoLog(out string) bool
	// checkOutput validates and completes the output flags of a run or a verification.
	checkOutput(f *resultFlags) error
	// pairs returns the rows before and after a run, and a function that closes them. It completes f from the journal.
	pairs(ctx context.Context, p *cliout.Printer, f *verifyFlags) (migrate.Pairs, func(), error)

	// A run calls the remaining methods in this order.

	// checkNoJournal returns an error if a run needs --journal, because it has no path to name the journal after.
	checkNoJournal() error
	// checkPaths checks that the run's files are distinct and writable.
	checkPaths(f *runFlags) error
	// beginRun is called before the regions are. The caller must call end after the run.
	beginRun(ctx context.Context, p *cliout.Printer, f *runFlags) (end func(), err error)
	// openInput returns the input whose progress the run shows.
	openInput(ctx context.Context) (*rowInput, error)
	// configure sets cfg.Store, and adds the source to cfg.Header.
	configure(p *cliout.Printer, f *runFlags, input *rowInput, cfg *migrate.Config) error
	// finishRun is called after a run that has reached the last row.
	finishRun(ctx context.Context, p *cliout.Printer, f *runFlags, cfg migrate.Config)
}

// sourceDefaults implements the methods of [source] that most kinds share.
type sourceDefaults struct{}

func (sourceDefaults) mayNameKeys() bool                            { return true }
func (sourceDefaults) hasUndoLog(string) bool                       { return false }
func (sourceDefaults) checkOutput(*resultFlags) error               { return nil }
func (sourceDefaults) checkNoJournal() error                        { return nil }
func (sourceDefaults) checkPaths(f *runFlags) error                 { return f.checkFiles("") }
func (sourceDefaults) openInput(context.Context) (*rowInput, error) { return &rowInput{}, nil }

func (sourceDefaults) findOmissions(context.Context, *cliout.Printer) (rowdir.Omissions, error) {
	return rowdir.Omissions{}, nil
}

func (sourceDefaults) beginRun(context.Context, *cliout.Printer, *runFlags) (func(), error) {
	return func() {}, nil
}

func (sourceDefaults) finishRun(context.Context, *cliout.Printer, *runFlags, migrate.Config) {}

// sourceFlags say where the rows come from: a file or standard input, a directory, a table, or a program.
type sourceFlags struct {
	rowFlags
	program execFlags
	dir     dirFlags
	table   tableFlags

	source source // set by chooseSource
}

func newSourceFlags() sourceFlags {
	return sourceFlags{rowFlags: rowFlags{columns: rowfile.DefaultColumns}}
}

// addTo declares the flags common to all commands that read rows. Each command adds the directory and program flags
// that it supports.
func (f *sourceFlags) addTo(c *cobra.Command) {
	f.rowFlags.addTo(c)
	f.table.addTo(c)
	f.table.addContextTo(c)
	f.table.addPlacesTo(c)
	f.rowFlags.addExternalTo(c)
	f.table.addExternalTo(c)
}

// check validates the flags for files, tables and programs.
func (f *sourceFlags) check(c *cobra.Command) error {
	return errors.Join(f.rowFlags.check(), f.table.parse(c), f.program.check(f.format))
}

// chooseSource checks that the command line names exactly one source of rows, and sets f.source. For a directory it
// also validates the flags and cleans the path.
func (f *sourceFlags) chooseSource(c *cobra.Command, args []string) error {
	switch {
	case f.table.given():
		f.table.constants = f.dir.context
		f.source = &tableSource{flags: &f.table}
		return f.table.args(c, args)
	case f.table.places != "":
		return clierr.UsageError("--places requires --db")
	case f.dir.given() && f.program.given():
		return clierr.UsageError("pass either --dir or --exec, not both")
	case f.dir.given() && len(args) > 0:
		return clierr.UsageError("%q: pass either INPUT or --dir, not both", args[0])
	case f.dir.given():
		f.source = &dirSource{flags: &f.dir}
		return f.dir.check(c)
	}
	if err := checkNoDirFlags(c); err != nil {
		return err
	}
	switch {
	case f.program.given() && len(args) > 0:
		return clierr.UsageError("%s: pass either INPUT or --exec, not both", args[0])
	case f.program.given():
		f.source = &programSource{flags: &f.program, rows: &f.rowFlags}
	case len(args) == 1:
		f.source = &fileSource{flags: &f.rowFlags, path: args[0]}
	default:
		return clierr.UsageError("pass one INPUT (- is standard input), or --exec PROGRAM")
	}
	return nil
}

// inFile reports whether the rows come from a file or standard input.
func (f *sourceFlags) inFile() bool {
	_, ok := f.source.(*fileSource)
	return ok
}
