package migrate

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/report"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// NewCensusCommand is `meridian key census`.
func NewCensusCommand(v *cli.APICommand) *cobra.Command {
	f := &rowFlags{columns: rowfile.DefaultColumns}
	table := &tableFlags{}
	dir := &dirFlags{}
	c := &cobra.Command{
		Use:   "census FILE...",
		Short: "Count the ciphertexts in files, a directory or a table by key and version",
		Long: `Reads ciphertext headers and counts the ciphertexts by key and version,
whichever regions made them. Use it to see how many data keys still depend on a
key version before you retire that version. It calls no region and decrypts
nothing.

The ciphertexts can be in:
  - files of rows: JSON lines, CSV or TSV, optionally compressed with gzip or
    zstd (- is standard input)
  - a directory of files that hold one ciphertext each (--dir)
  - a database table (--db), with its history if it is system-versioned`,
		Example: `  meridian key census keys.jsonl archive.csv --output json
  meridian key census --dir keys --glob '*.dek'
  meridian key census --db env://DB --table data_keys --key id --column wrapped_key`,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.Output.Check(c); err != nil {
			return err
		}
		if err := errors.Join(f.check(), table.check(c)); err != nil {
			return err
		}
		var census report.Census
		p := v.Output.Printer(c)
		if err := countAll(c, p, &census, f, dir, table, args); err != nil {
			return err
		}
		err := p.Value(census, func(w io.Writer) {
			var cells [][]string
			for _, n := range census.Counts {
				cells = append(cells, []string{n.Key, n.Version, n.Region, cliout.FormatNumber(uint64(n.Blobs))})
			}
			p.Table(w, []string{"KEY", "VERSION", "REGION", "CIPHERTEXTS"}, cells)
			if census.NotBlobs > 0 {
				fmt.Fprintf(
					w, "%s of %s rows contain no Meridian ciphertext\n", cliout.FormatNumber(uint64(census.NotBlobs)),
					cliout.FormatNumber(uint64(census.Rows)),
				)
			}
		})
		if err == nil && census.Unreadable > 0 {
			err = clierr.Fail(clierr.ExitFailedRows, fmt.Errorf(
				"%d of %d rows cannot be read, so their keys are unknown; %s", census.Unreadable,
				census.Rows, census.FirstError,
			))
		}
		return err
	}
	f.addTo(c)
	dir.addDirTo(c)
	table.addTo(c)
	return c
}

// countAll adds the rows of the files, the directory or the table to the census. The command line may name only one of
// these kinds.
func countAll(
	c *cobra.Command, p *cliout.Printer, census *report.Census, files *rowFlags, dir *dirFlags, table *tableFlags,
	args []string,
) error {
	switch {
	case table.given() && len(args) > 0:
		return clierr.UsageError("%s: pass either files or --db, not both", args[0])
	case table.given() && dir.given():
		return clierr.UsageError("pass either --dir or --db, not both")
	case table.given():
		return table.count(c, p, census)
	case dir.given() && len(args) > 0:
		return clierr.UsageError(
			"%s: pass either files or --dir, not both", args[0],
		)
	case dir.given():
		if err := dir.check(c); err != nil {
			return err
		}
		return dir.count(c, census)
	}
	if err := checkNoDirFlags(c); err != nil {
		return err
	}
	if len(args) == 0 {
		return clierr.UsageError("pass files, a directory with --dir, or a table with --db")
	}
	for _, path := range args {
		switch err := files.count(c, census, path); {
		case rowfile.IsFormatError(err): // same exit code as when only some rows are unreadable
			return clierr.Fail(clierr.ExitFailedRows, err)
		case err != nil:
			return err
		}
	}
	return nil
}

// count adds the rows of a file to the census.
func (f *rowFlags) count(c *cobra.Command, census *report.Census, path string) error {
	file, err := openInput(c.Context(), c, path)
	if err != nil {
		return err
	}
	defer file.Close()
	rows, err := f.rows(path, file)
	if err == nil {
		err = census.Add(rows)
	}
	if errors.Is(err, rowfile.ErrHeader) && !errors.Is(err, rowfile.ErrNoField) {
		err = fmt.Errorf("%w; for files that hold one ciphertext each, use --dir DIR --glob PATTERN", err)
	}
	if err != nil {
		return clierr.Wrap(err, "%s: ", path)
	}
	return nil
}
