package migrate

import (
	"errors"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// sourceFlags say where the rows come from: a file or standard input, a directory, a table, or a program.
type sourceFlags struct {
	rowFlags
	program execFlags
	dir     dirFlags
	table   tableFlags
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
	f.rowFlags.addExternalTo(c)
	f.table.addExternalTo(c)
}

// check validates the flags for files, tables and programs.
func (f *sourceFlags) check(c *cobra.Command) error {
	return errors.Join(f.rowFlags.check(), f.table.check(c), f.program.check(f.format))
}

// inFile reports whether the rows come from a file or standard input.
func (f *sourceFlags) inFile() bool {
	return !f.program.given() && !f.dir.given() && !f.table.given()
}

// args checks that the command line names exactly one source of rows. For a directory it also validates the flags and
// cleans the path.
func (f *sourceFlags) args(c *cobra.Command, args []string) error {
	switch {
	case f.table.given():
		f.table.constants = f.dir.context
		return f.table.args(c, args)
	case f.dir.given() && f.program.given():
		return clierr.UsageError("pass either --dir or --exec, not both")
	case f.dir.given() && len(args) > 0:
		return clierr.UsageError("%q: pass either INPUT or --dir, not both", args[0])
	case f.dir.given():
		return f.dir.check(c)
	}
	if err := checkNoDirFlags(c); err != nil {
		return err
	}
	switch {
	case f.program.given() && len(args) > 0:
		return clierr.UsageError("%s: pass either INPUT or --exec, not both", args[0])
	case !f.program.given() && len(args) != 1:
		return clierr.UsageError("pass one INPUT (- is standard input), or --exec PROGRAM")
	}
	return nil
}

// input returns the name of the input for the journal's header. It is empty for a table.
func (f *sourceFlags) input(args []string) string {
	switch {
	case f.dir.given():
		return f.dir.dir
	case f.program.given():
		return "exec " + f.program.command
	case len(args) == 0: // rows of a table
		return ""
	}
	return args[0]
}
