package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/target"
)

// tableFlags select a database table that holds data keys.
type tableFlags struct {
	db        string
	key       []string // --key; each may name several columns
	entries   []string // --context-from
	constants []string // --context
	vault     struct{ context, associatedData string }
	spec      table.Spec
	searches  bool     // the command can search the whole database
	exclude   []string // --exclude
	places    string   // --places
	url       string   // what db refers to, once parseSource has read it

	// onSearch, if not nil, sees a search of the whole database before it reads a row.
	onSearch func(*table.Search) error
	// onBlobs, if not nil, sees each value of that search that has ciphertexts.
	onBlobs func(t *table.SearchedTable, column string, value []byte) error
}

const dbUsage = "database `URL`: env://NAME or file://PATH to read it from, or the URL itself if it has no password"

func (f *tableFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.db, "db", "", dbUsage)
	fl.StringVar(&f.spec.Table, "table", "", "`NAME` of the table, optionally with its schema")
	fl.StringArrayVar(
		&f.key, "key", nil, "`COLUMNS` that identify a row, separated by commas: the NOT NULL columns of a unique index",
	)
	fl.StringVar(&f.spec.Blob, "column", "", "`COLUMN` with the ciphertext, as Base64 text or binary")
	fl.StringVar(
		&f.spec.Extract, "extract", "",
		"`SQL` expression for a ciphertext inside --column, such as doc->>'key'; migrate plan suggests one",
	)
	cli.OnlyOnce(c, "db", "table", "column", "extract")
	fl.StringVar(
		&f.spec.Context, "context-column", "", "`COLUMN` or SQL expression with the encryption context as a JSON object",
	)
	fl.StringVar(&f.spec.To, "to-column", "", "`COLUMN` with the destination key")
	fl.StringVar(
		&f.spec.Where, "where", "",
		"`SQL` condition that selects the rows; sent to the database verbatim",
	)
}

// addContextTo declares the flag for commands that decrypt the rows.
func (f *tableFlags) addContextTo(c *cobra.Command) {
	c.Flags().StringArrayVar(
		&f.entries, "context-from", nil,
		"`NAME=COLUMN`: an entry of the encryption context whose value is a text, integer or UUID column of the row, "+
			"or an SQL expression",
	)
}

// addExternalTo declares the flags for the rows of an external source.
func (f *tableFlags) addExternalTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.spec.SourceKey, "source-key-column", "", "`COLUMN` with the row's key in Vault or AWS KMS")
	fl.StringVar(
		&f.vault.context, "vault-context", "", "column or `SQL` expression with Vault's context, before Base64 encoding",
	)
	fl.StringVar(
		&f.vault.associatedData, "vault-associated-data", "",
		"column or `SQL` expression with Vault's associated_data, before Base64 encoding",
	)
	cli.OnlyOnce(c, "source-key-column", "vault-context", "vault-associated-data")
}

// excludeAll is the pattern of --exclude that leaves only the named column.
const excludeAll = "*"

// addSearchTo declares the flag for commands that can search the whole database.
func (f *tableFlags) addSearchTo(c *cobra.Command) {
	f.searches = true
	c.Flags().StringArrayVar(
		&f.exclude, "exclude", nil,
		"`PATTERN` for SCHEMA.TABLE or SCHEMA.TABLE.COLUMN that the search of a whole database leaves out (repeatable)",
	)
}

// given reports whether --db is set.
func (f *tableFlags) given() bool { return f.db != "" }

// parse fills f.spec from the flags. It rejects conflicting flags, and requires the table and its columns to be named.
func (f *tableFlags) parse(c *cobra.Command) error {
	if err := f.checkConflicts(c); err != nil || !f.given() {
		return err
	}
	if f.isWholeDatabase() {
		return f.checkWholeDatabase()
	}
	for _, n := range []struct{ name, value, is string }{
		{"table", f.spec.Table, "is required: it names the table"},
		{"key", strings.Join(f.key, ","), "is required: it names the columns that identify a row"},
		{"column", f.spec.Blob, "is required: it names the column with the ciphertext"},
	} {
		if n.value == "" {
			return clierr.UsageError("--%s %s", n.name, n.is)
		}
	}
	return f.completeSpec()
}

// completeSpec parses the flags that are lists into f.spec, and checks the result.
func (f *tableFlags) completeSpec() (err error) {
	f.spec.Key = strings.Join(f.key, ",")
	f.spec.Constants, err = cli.ParseContext(f.constants)
	if err != nil {
		return err
	}
	f.spec.Entries = nil
	for _, text := range f.entries {
		name, column, _ := strings.Cut(text, "=")
		if name == "" || column == "" {
			return clierr.UsageError("--context-from %q: want NAME=COLUMN", text)
		}
		f.spec.Entries = append(f.spec.Entries, table.ContextEntry{Name: name, Column: column})
	}
	for _, e := range []table.ContextEntry{
		{Name: rowfile.VaultContext, Column: f.vault.context, Base64: true},
		{Name: rowfile.VaultAssociatedData, Column: f.vault.associatedData, Base64: true},
	} {
		if e.Column != "" {
			f.spec.Entries = append(f.spec.Entries, e)
		}
	}
	if err := f.spec.Check(); err != nil {
		return clierr.UsageError("%w", err)
	}
	return nil
}

// checkConflicts rejects table flags without --db, and flags for other sources with --db.
func (f *tableFlags) checkConflicts(c *cobra.Command) error {
	if !f.given() {
		for _, n := range append(f.recorded(), recordedFlag{flag: "exclude"}, recordedFlag{flag: "places"}) {
			if c.Flags().Changed(n.flag) {
				return clierr.UsageError("--%s requires --db", n.flag)
			}
		}
		return nil
	}
	otherFlags := []string{
		"out", "exec", "format", "compression", "compare-ids", "col-ciphertext", "col-id", "col-context", "col-to",
		"col-context-to", "col-source-key", "col-associated-data",
	}
	for _, name := range otherFlags {
		// key retire reads files beside a database, and key census writes a draft.
		isOwn := c.Flags().Changed("census") || f.searches && name == "out"
		if c.Flags().Changed(name) && !isOwn {
			return clierr.UsageError("--%s cannot be combined with --db: the rows are in the table", name)
		}
	}
	if c.Flags().Changed("map-context") {
		return clierr.UsageError(
			"--map-context cannot be combined with --db: the application reads the encryption " +
				"contexts from the table, " +
				"and the migration does not update them",
		)
	}
	return nil
}

// args rejects a second source of rows besides the table.
func (f *tableFlags) args(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return clierr.UsageError("%s: pass either INPUT or --db, not both", args[0])
	}
	if c.Flags().Changed("dir") {
		return clierr.UsageError("pass either --dir or --db, not both")
	}
	return checkNoDirFlags(c)
}

func (f *tableFlags) parseSource() (*table.Source, error) {
	if f.url == "" { // a pipe can be read only once
		url, err := databaseURL(f.db)
		if err != nil {
			return nil, err
		}
		f.url = url
	}
	source, err := table.ParseSource(f.url)
	if err != nil {
		return nil, clierr.UsageError("--db: %w", err)
	}
	return source, nil
}

// open connects to the database and inspects the table.
func (f *tableFlags) open(ctx context.Context, p *cliout.Printer) (*table.Table, error) {
	source, err := f.parseSource()
	if err != nil {
		return nil, err
	}
	t, err := table.Open(ctx, source, f.spec)
	if err != nil {
		return nil, tableError(err)
	}
	t.OnOutage = func(err error) { p.Warn("the database is unavailable, retrying: %v", err) }
	return t, nil
}

// databaseURL resolves the value of --db. It rejects a literal URL that has a password or cannot be parsed, because
// every user of the machine can read a command line.
func databaseURL(text string) (string, error) {
	if name, ok := config.SecretRef(text).Variable(); ok {
		value := target.Getenv(name)
		if value == "" {
			return "", clierr.UsageError("--db: environment variable %s is not set", name)
		}
		return value, nil
	}
	if path, ok := config.SecretRef(text).File(); ok {
		file, err := os.Open(path)
		if err != nil {
			return "", clierr.UsageError("--db: %w", err)
		}
		defer file.Close()
		value, err := target.ReadSecretFrom(file, path)
		return string(value), err
	}
	if table.HasPassword(text) {
		return "", clierr.UsageError(
			"--db: do not put a password on the command line, where every user of this machine can read it. Put the " +
				"URL in a file or an environment variable: --db file://PATH or --db env://NAME",
		)
	}
	return text, nil
}

// tableError gives the errors of a table, a cancellation and the errors of an undo log their exit codes. It returns
// other errors unchanged.
func tableError(err error) error {
	var dbErr *table.Error
	switch {
	case errors.Is(err, context.Canceled):
		return clierr.Fail(clierr.ExitInterrupted, fmt.Errorf("stopped: %w", err))
	case errors.Is(err, undo.ErrNotKept):
		return clierr.Fail(clierr.ExitFailedRows, err)
	case errors.Is(err, table.ErrUnsupported), errors.Is(err, undo.ErrRolledBack), errors.Is(err, journal.ErrOtherRun):
		return clierr.Fail(clierr.ExitUsage, err)
	case errors.Is(err, table.ErrNoTable):
		return clierr.Fail(clierr.ExitNotFound, err)
	case errors.As(err, &dbErr) && dbErr.Denied:
		return clierr.Fail(clierr.ExitDenied, err)
	case errors.As(err, &dbErr) && dbErr.Transient:
		return clierr.Fail(clierr.ExitUnavailable, err)
	case errors.As(err, &dbErr):
		return clierr.Fail(clierr.ExitFailed, err)
	}
	return err
}

// closer adapts [table.Table.Close] to the functions that close the other sources of rows.
func closer(t *table.Table) func() error {
	return func() error {
		t.Close()
		return nil
	}
}

// warnOfOtherRows names the rows that a census of the table counts, and that a run does not move.
func warnOfOtherRows(p *cliout.Printer, t *table.Table) {
	if children := t.Children(); len(children) > 0 {
		p.WarnAlways(
			"A run moves only the table's own rows. Move the tables that inherit from it separately: %s. "+
				"meridian key census counts their rows too.", strings.Join(children, ", "),
		)
	}
	if t.IsVersioned() {
		p.WarnAlways(
			"The table is system-versioned, so its history keeps the old ciphertexts and still needs their keys. " +
				"meridian key census counts them.",
		)
	}
}

// count adds the rows of the table, or else of the whole database, to the census.
func (f *tableFlags) count(c *cobra.Command, p *cliout.Printer, census *censusView) error {
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	if f.isWholeDatabase() {
		return f.searchDatabase(ctx, p, census, nil, false)
	}
	if len(f.exclude) > 0 {
		return clierr.UsageError("--exclude needs a census of the whole database: omit --table, --key and --column")
	}
	_, err := f.countColumn(ctx, p, census)
	return err
}

// countColumn adds the table's rows to the census, including those of its history and its children. It returns the
// table, which it has closed.
func (f *tableFlags) countColumn(ctx context.Context, p *cliout.Printer, census *censusView) (*table.Table, error) {
	f.spec.ForCensus = true
	t, err := f.open(ctx, p)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	if t.IsVersioned() {
		p.Warn("The table is system-versioned, so the rows of its history are counted too.")
	}
	if children := t.Children(); len(children) > 0 {
		p.Warn("The rows of the tables that inherit from it are counted too: %s.", strings.Join(children, ", "))
	}
	census.Prefix = "table " + f.spec.Table + ": "
	return t, tableError(census.Add(ctx, tableRows{ctx, t}))
}

// tableRows adapts a table to a read-only [rowfile.Format] whose errors carry exit codes.
type tableRows struct {
	ctx   context.Context
	table *table.Table
}

// Next returns the next row.
func (r tableRows) Next() (*rowfile.Row, error) {
	row, err := r.table.Next(r.ctx)
	return row, tableError(err)
}

// Offset returns 0, because a table is not a byte stream.
func (r tableRows) Offset() int64 { return 0 }

// AppendRow appends nothing, because a table has no output file.
func (r tableRows) AppendRow(dst []byte, _ *rowfile.Row, _ *rowfile.Outcome) []byte { return dst }

// checkForRun checks that a run could write the table, and warns of the rows that it would not move.
func (r tableRows) checkForRun(p *cliout.Printer) error {
	if err := cmp.Or(r.table.CheckWritable(r.ctx), r.table.CheckKeepsColumns()); err != nil {
		return tableError(err)
	}
	warnOfOtherRows(p, r.table)
	return nil
}

// plannedRows rejects the rows of a table whose new ciphertext would not fit the column.
type plannedRows struct {
	tableRows
	transfer *transfer
	sample   *extractSample
}

func (r plannedRows) Next() (*rowfile.Row, error) {
	row, err := r.tableRows.Next()
	if err != nil {
		return nil, err
	}
	r.sample.offer(row)
	r.transfer.rules.Apply(row)
	if row.Err != nil || row.Skip {
		return row, nil
	}
	tooLong := r.table.CheckRoom(row, r.transfer.to.NewBlobBytes(row))
	if tooLong == nil && !r.sample.lacksTrial() {
		return row, nil
	}
	toMove, err := r.transfer.CountNeedSource(r.ctx, []*rowfile.Row{row})
	if toMove > 0 && tooLong != nil {
		row.Err = tooLong
	} else if toMove > 0 {
		r.sample.trial = row.ID
	}
	return row, err
}
