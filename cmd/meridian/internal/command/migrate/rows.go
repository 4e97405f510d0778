package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
)

// rowFlags say how files of rows are read.
type rowFlags struct {
	format  string
	columns rowfile.Columns
	ids     int64
	command *cobra.Command
}

func (f *rowFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	f.command = c
	fl.StringVar(&f.format, "format", "", "`FORMAT` of the rows: jsonl, csv or tsv (default: by the end of the file's name, else by what it holds)")
	fl.StringVar(&f.columns.Blob, "col-ciphertext", f.columns.Blob, "`NAME` of the member or column with the ciphertext")
	fl.StringVar(&f.columns.ID, "col-id", f.columns.ID, "`NAME` of the one that names the row")
	fl.StringVar(&f.columns.Context, "col-context", f.columns.Context, "`NAME` of the one with the encryption context")
	fl.StringVar(&f.columns.ContextTo, "col-context-to", f.columns.ContextTo, "`NAME` of the one with the encryption context that the new ciphertext is to have")
	fl.StringVar(&f.columns.To, "col-to", f.columns.To, "`NAME` of the one that names the key of the destination")
}

// columnFlags are the flags that name columns, and the names.
func (f *rowFlags) columnFlags() map[string]*string {
	return map[string]*string{
		"col-ciphertext": &f.columns.Blob, "col-id": &f.columns.ID, "col-context": &f.columns.Context, "col-context-to": &f.columns.ContextTo,
		"col-to": &f.columns.To,
	}
}

// check refuses one name for two columns, for the one would be read, or written, as the other; and a number that is none.
func (f *rowFlags) check() error {
	if f.ids < 0 {
		return cli.UsageError("--compare-ids is 0 or more")
	}
	of := map[string]string{}
	flags := f.columnFlags()
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		column := *flags[name]
		if other := of[column]; other != "" && column != "" {
			return cli.UsageError("--%s and --%s are one column, %q: give them different names", other, name, column)
		}
		of[column] = name
	}
	return nil
}

// options are what a journal's header says of how the rows of a file are read.
func (f *rowFlags) options(input string) map[string]string {
	options := map[string]string{formatOption: cmp.Or(f.formatOf(input), "jsonl")}
	for name, column := range f.columnFlags() {
		options[name] = *column
	}
	return options
}

// asRun takes from a journal's header what no flag has said.
func (f *rowFlags) asRun(c *cobra.Command, input string, h journal.Header) {
	had := h.Options[formatOption]
	// Where the content told the format, the journal says jsonl whatever it was.
	unknown := had == "jsonl" && f.formatOf(h.Input) == ""
	if f.format == "" && !unknown && had != cmp.Or(f.formatOf(input), "jsonl") {
		f.format = had
	}
	for name, column := range f.columnFlags() {
		if had, ok := h.Options[name]; ok && !c.Flags().Changed(name) {
			*column = had
		}
	}
}

// formatOption is the option of a journal's header that tells of the format.
const formatOption = "format"

// addIDsTo declares the flag of verbs that look for duplicates.
func (f *rowFlags) addIDsTo(c *cobra.Command) {
	c.Flags().Int64Var(&f.ids, "compare-ids", migrate.DefaultMaxIDs, "`NUMBER` of ids that are remembered to find rows with the id of an earlier one, 12 bytes of memory each; 0: duplicates are not looked for")
}

// unique finds duplicates in rows.
func (f *rowFlags) unique(rows rowfile.Format, shard migrate.Shard) rowfile.Format {
	if f.ids == 0 {
		return rows
	}
	return migrate.NewUnique(rows, shard, f.ids)
}

// forgotten says how many ids could not be compared with all others.
func forgotten(p *cli.Printer, rows rowfile.Format) {
	if u, ok := rows.(*migrate.Unique); ok && u.Untracked > 0 && !p.Quiet {
		fmt.Fprintf(p.Err, "%s ids were not compared with each other: --compare-ids bounds how many are\n", cli.Grouped(uint64(u.Untracked)))
	}
}

// formatOf is the format of a file of rows, packed or not; empty if neither a flag nor its name tells.
func (f *rowFlags) formatOf(path string) string {
	if f.format != "" {
		return f.format
	}
	_, inner := rowfile.CompressionOf(path)
	switch end := strings.ToLower(strings.TrimPrefix(filepath.Ext(inner), ".")); end {
	case "csv", "tsv", "jsonl":
		return end
	case "tab":
		return "tsv"
	case "json", "ndjson":
		return "jsonl"
	}
	return ""
}

// rows reads the rows of a file, which may be packed.
func (f *rowFlags) rows(path string, r io.Reader) (rowfile.Format, error) {
	return f.parse(path, rowfile.Decompress(r, path))
}

// parse reads rows in the format that a file of this name has.
func (f *rowFlags) parse(path string, r io.Reader) (rowfile.Format, error) {
	columns := f.columns
	for name, column := range f.columnFlags() {
		if f.command.Flags().Changed(name) {
			columns.Required = append(columns.Required, *column)
		}
	}
	slices.Sort(columns.Required)
	rows, err := newRows(f.formatOf(path), r, columns)
	if errors.Is(err, rowfile.ErrNoField) && hasMembers(path, columns.Required) {
		return rows, nil
	}
	return rows, err
}

// hasMembers looks through all of a file, if it is one that can be read twice.
func hasMembers(path string, names []string) bool {
	if info, err := os.Stat(path); path == stdStream || err != nil || !info.Mode().IsRegular() {
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	return rowfile.HasFields(rowfile.Decompress(file, path), names)
}

// newRows reads rows of a format; empty: of that which they turn out to have.
func newRows(format string, r io.Reader, columns rowfile.Columns) (rowfile.Format, error) {
	switch format {
	case "":
		return rowfile.DetectFormat(r, columns)
	case "jsonl":
		rows := rowfile.NewJSONLines(r, columns)
		return rows, rows.Check()
	case "csv":
		return rowfile.NewCSV(r, 0, columns)
	case "tsv":
		return rowfile.NewCSV(r, '\t', columns)
	default:
		return nil, cli.UsageError("--format %q: want jsonl, csv or tsv", format)
	}
}
