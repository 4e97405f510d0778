package migrate

import (
	"errors"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
)

// placeFlags say where the rows are: in a file or standard input, in a folder, in a table, or with a program.
type placeFlags struct {
	rowFlags
	program execFlag
	folder  folderFlags
	table   tableFlags
}

func newPlaceFlags() placeFlags {
	return placeFlags{rowFlags: rowFlags{columns: rowfile.DefaultColumns}}
}

// addTo declares the flags that all verbs have that read rows; a verb adds those of folders and programs as it uses them.
func (f *placeFlags) addTo(c *cobra.Command) {
	f.rowFlags.addTo(c)
	f.table.addTo(c)
}

// check refuses what cannot be said of rows, wherever they are.
func (f *placeFlags) check(c *cobra.Command) error {
	return errors.Join(f.rowFlags.check(), f.table.check(c), f.program.check(f.format))
}

// inFile says that the rows are in a file, or standard input.
func (f *placeFlags) inFile() bool {
	return !f.program.given() && !f.folder.given() && !f.table.given()
}

// args wants an INPUT, or what stands in its place.
func (f *placeFlags) args(c *cobra.Command, args []string) error {
	switch {
	case f.table.given():
		return f.table.args(c, args)
	case f.folder.given() && f.program.given():
		return cli.UsageError("rows come from --dir or from --exec, not from both")
	case f.folder.given() && len(args) > 0:
		return cli.UsageError("%q: the rows are the files of --dir, so there is no INPUT", args[0])
	case f.folder.given():
		return f.folder.check(c)
	}
	if err := withoutDir(c); err != nil {
		return err
	}
	switch {
	case f.program.given() && len(args) > 0:
		return cli.UsageError("%s: rows come from INPUT or from --exec, not from both", args[0])
	case !f.program.given() && len(args) != 1:
		return cli.UsageError("give one INPUT (- is standard input), or --exec PROGRAM")
	}
	return nil
}

// input is what the command line names as the input.
func (f *placeFlags) input(args []string) string {
	switch {
	case f.folder.given():
		return f.folder.dir
	case f.program.given():
		return "exec " + f.program.command
	case len(args) == 0: // rows of a table
		return ""
	}
	return args[0]
}
