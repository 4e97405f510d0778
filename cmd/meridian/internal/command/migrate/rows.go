package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// rowFlags say how files of rows are parsed.
type rowFlags struct {
	format  string
	columns rowfile.Columns
	ids     int64
	command *cobra.Command
}

func (f *rowFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	f.command = c
	fl.StringVar(
		&f.format, "format", "",
		"`FORMAT` of the rows: jsonl, csv or tsv (default: detected from the file extension, or else from the content)",
	)
	fl.StringVar(
		&f.columns.Blob, "col-ciphertext", f.columns.Blob, "`NAME` of the field or column with the ciphertext",
	)
	fl.StringVar(&f.columns.ID, "col-id", f.columns.ID, "`NAME` of the field or column with the row's id")
	fl.StringVar(
		&f.columns.Context, "col-context", f.columns.Context,
		"`NAME` of the field or column with the encryption context",
	)
	fl.StringVar(
		&f.columns.ContextTo, "col-context-to", f.columns.ContextTo,
		"`NAME` of the field or column with the encryption context for the new ciphertext",
	)
	fl.StringVar(&f.columns.To, "col-to", f.columns.To, "`NAME` of the field or column with the destination key")
	cli.AllowEmpty(c, "col-id", "col-context", "col-context-to", "col-to") // the rows have no such column
}

// addExternalTo declares the columns that only the rows of an external source have.
func (f *rowFlags) addExternalTo(c *cobra.Command) {
	c.Flags().StringVar(
		&f.columns.SourceKey, "col-source-key", "source_key",
		"`NAME` of the field or column with the row's key in Vault or AWS KMS",
	)
	c.Flags().StringVar(
		&f.columns.AssociatedData, "col-associated-data", "associated_data",
		"`NAME` of the field or column with Vault's associated_data, in Base64",
	)
	cli.AllowEmpty(c, "col-source-key")
}

// dropUnusedColumns leaves the columns of external sources to the application if the source is of another kind.
func (f *rowFlags) dropUnusedColumns(sides *regionFlags) {
	if !remote.IsExternal(sides.from) {
		f.columns.SourceKey = ""
	}
	if !sides.fromVault() {
		f.columns.AssociatedData = ""
	}
}

// columnFlags maps the name of each --col flag to its value.
func (f *rowFlags) columnFlags() map[string]*string {
	return map[string]*string{
		"col-ciphertext": &f.columns.Blob, "col-id": &f.columns.ID, "col-context": &f.columns.Context,
		"col-context-to": &f.columns.ContextTo,
		"col-to":         &f.columns.To,
		"col-source-key": &f.columns.SourceKey, "col-associated-data": &f.columns.AssociatedData,
	}
}

// check rejects a negative --compare-ids, and two --col flags with the same value, because one column would be read or
// overwritten as the other.
func (f *rowFlags) check() error {
	if f.ids < 0 {
		return clierr.UsageError("--compare-ids must be 0 or more")
	}
	flagOf := map[string]string{}
	flags := f.columnFlags()
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		column := *flags[name]
		if other := flagOf[column]; other != "" && column != "" {
			return clierr.UsageError(
				"--%s and --%s name the same column, %q; give them different names", other, name, column,
			)
		}
		flagOf[column] = name
	}
	return nil
}

// options returns the journal header's options for the format and the column names. The format is recorded as "jsonl"
// if neither --format nor the name of input tells it, even if the content turns out to be CSV.
func (f *rowFlags) options(input string) map[string]string {
	options := map[string]string{journal.OptionFormat: cmp.Or(f.formatOf(input), "jsonl")}
	for name, column := range f.columnFlags() {
		options[name] = *column
	}
	return options
}

// applyHeader takes the format and the column names from a journal's header, unless flags set them. It leaves the
// format unset if the name of input implies the same one, or if the header's "jsonl" may be only the default.
func (f *rowFlags) applyHeader(c *cobra.Command, input string, h journal.Header) {
	recorded := h.Options[journal.OptionFormat]
	// If the format was detected from the content, the journal says jsonl regardless.
	unknown := recorded == "jsonl" && f.formatOf(h.Input) == ""
	if f.format == "" && !unknown && recorded != cmp.Or(f.formatOf(input), "jsonl") {
		f.format = recorded
	}
	for name, column := range f.columnFlags() {
		if recorded, ok := h.Options[name]; ok && !c.Flags().Changed(name) {
			*column = recorded
		}
	}
}

// addIDsTo declares --compare-ids, for commands that detect duplicates.
func (f *rowFlags) addIDsTo(c *cobra.Command) {
	c.Flags().Int64Var(
		&f.ids, "compare-ids", migrate.DefaultMaxIDs,
		"`NUMBER` of row ids to remember for duplicate detection, at 12 bytes of memory each; 0 turns the check off",
	)
}

// unique adds duplicate detection to rows, unless --compare-ids is 0. If the result is a [*migrate.Unique], it must be
// closed.
func (f *rowFlags) unique(rows rowfile.Format, shard migrate.Shard) rowfile.Format {
	if f.ids == 0 {
		return rows
	}
	return migrate.NewUnique(rows, shard, f.ids)
}

// warnUntrackedIDs warns if duplicate detection reached its limit.
func warnUntrackedIDs(p *cliout.Printer, rows rowfile.Format) {
	if u, ok := rows.(*migrate.Unique); ok && u.Untracked > 0 && !p.Quiet {
		fmt.Fprintf(
			p.Err, "%s ids were not checked against each other for duplicates; --compare-ids sets the limit\n",
			cliout.FormatNumber(uint64(u.Untracked)),
		)
	}
}

// formatOf returns the format given by --format or by the file's extension, or "" if neither tells.
func (f *rowFlags) formatOf(path string) string {
	if f.format != "" {
		return f.format
	}
	return rowfile.FormatNameOf(path)
}

// rows decompresses and parses a file of rows.
func (f *rowFlags) rows(path string, r io.Reader) (rowfile.Format, error) {
	return f.parse(path, rowfile.Decompress(r, path))
}

// parse returns the format for the decompressed content of the named file. The columns that flags name are required. If
// the first JSON rows lack one, parse opens path again and accepts the file if a later row has it.
func (f *rowFlags) parse(path string, r io.Reader) (rowfile.Format, error) {
	columns := f.columns
	for name, column := range f.columnFlags() {
		if f.command.Flags().Changed(name) && *column != "" {
			columns.Required = append(columns.Required, *column)
		}
	}
	slices.Sort(columns.Required)
	rows, err := newFormat(f.formatOf(path), r, columns)
	if errors.Is(err, rowfile.ErrNoField) && fileHasFields(path, columns.Required) {
		return rows, nil
	}
	return rows, err
}

// fileHasFields searches a whole file for the named JSON fields. It returns false if the file cannot be read twice.
func fileHasFields(path string, names []string) bool {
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

// newFormat returns the named format for r, or detects the format if the name is empty.
func newFormat(format string, r io.Reader, columns rowfile.Columns) (rowfile.Format, error) {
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
		return nil, clierr.UsageError("--format %q: want jsonl, csv or tsv", format)
	}
}
