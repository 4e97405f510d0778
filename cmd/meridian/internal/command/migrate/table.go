package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/report"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/cmd/meridian/internal/migrate/table"
	"meridian/cmd/meridian/internal/migrate/undo"
)

// tableFlags select a database table that holds data keys.
type tableFlags struct {
	db   string
	spec table.Spec
}

const dbUsage = "database `URL`: env://NAME or file://PATH to read it from, or the URL itself if it has no password"

func (f *tableFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.db, "db", "", dbUsage)
	fl.StringVar(&f.spec.Table, "table", "", "`NAME` of the table, optionally with its schema")
	fl.StringVar(&f.spec.Key, "key", "", "`COLUMN` that identifies a row; must be unique and NOT NULL")
	fl.StringVar(&f.spec.Blob, "column", "", "`COLUMN` with the ciphertext, as Base64 text or binary")
	cli.OnlyOnce(c, "db", "table", "column")
	fl.StringVar(&f.spec.Context, "context-column", "", "`COLUMN` with the encryption context as a JSON object")
	fl.StringVar(&f.spec.To, "to-column", "", "`COLUMN` with the destination key")
	fl.StringVar(
		&f.spec.Where, "where", "",
		"`SQL` condition that selects the rows; sent to the database verbatim",
	)
}

// given reports whether --db is set.
func (f *tableFlags) given() bool { return f.db != "" }

// check rejects conflicting flags, and requires the table and its columns to be named.
func (f *tableFlags) check(c *cobra.Command) error {
	if err := f.checkConflicts(c); err != nil || !f.given() {
		return err
	}
	for _, n := range []struct{ name, value, is string }{
		{"table", f.spec.Table, "is required: it names the table"},
		{"key", f.spec.Key, "is required: it names the column that identifies a row"},
		{"column", f.spec.Blob, "is required: it names the column with the ciphertext"},
	} {
		if n.value == "" {
			return clierr.UsageError("--%s %s", n.name, n.is)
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
		for _, n := range f.named() {
			if c.Flags().Changed(n.flag) {
				return clierr.UsageError("--%s requires --db", n.flag)
			}
		}
		return nil
	}
	otherFlags := []string{
		"out", "exec", "format", "compression", "compare-ids", "col-ciphertext", "col-id", "col-context", "col-to",
		"col-context-to",
	}
	for _, name := range otherFlags {
		if c.Flags().Changed(name) {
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

// open connects to the database and inspects the table.
func (f *tableFlags) open(ctx context.Context) (*table.Table, error) {
	text, err := databaseURL(f.db)
	if err != nil {
		return nil, err
	}
	source, err := table.ParseSource(text)
	if err != nil {
		return nil, clierr.UsageError("--db: %w", err)
	}
	t, err := table.Open(ctx, source, f.spec)
	return t, tableError(err)
}

// openIfGiven is like open but returns nil if --db is not set.
func (f *tableFlags) openIfGiven(ctx context.Context) (*table.Table, error) {
	if !f.given() {
		return nil, nil
	}
	return f.open(ctx)
}

// databaseURL resolves the value of --db. It rejects a literal URL that has a password or cannot be parsed, because
// every user of the machine can read a command line.
func databaseURL(text string) (string, error) {
	if name, ok := strings.CutPrefix(text, "env://"); ok {
		value := cli.Getenv(name)
		if value == "" {
			return "", clierr.UsageError("--db: environment variable %s is not set", name)
		}
		return value, nil
	}
	if path, ok := strings.CutPrefix(text, "file://"); ok {
		file, err := os.Open(path)
		if err != nil {
			return "", clierr.UsageError("--db: %w", err)
		}
		defer file.Close()
		value, err := cli.ReadSecretFrom(file, path)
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

// tableError gives the errors of a table, a cancellation and [undo.ErrRolledBack] their exit codes. It returns other
// errors unchanged.
func tableError(err error) error {
	var dbErr *table.Error
	switch {
	case errors.Is(err, context.Canceled):
		return clierr.Fail(clierr.ExitInterrupted, fmt.Errorf("stopped: %w", err))
	case errors.Is(err, table.ErrUnsupported), errors.Is(err, undo.ErrRolledBack):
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

// tableHeader returns the journal header that identifies a run over a table.
func (f *runFlags) tableHeader(name, order string, t *transfer) journal.Header {
	options := maps.Clone(t.options)
	maps.Copy(options, f.table.options())
	options["order of keys"] = order
	options[journal.OptionShard] = f.shard
	return journal.Header{
		Method: t.name, From: f.method.regions.from, To: f.method.regions.to, Input: name, Options: options,
	}
}

// options returns the journal header's options for the table.
func (f *tableFlags) options() map[string]string {
	options := map[string]string{}
	for _, n := range f.named() {
		options[n.option] = *n.value
	}
	return options
}

// tableFlag links a table flag to the header option that records it.
type tableFlag struct {
	flag, option string
	value        *string
}

// named returns the flags that describe the table, all but --db, each with its name, a label and a pointer to its
// value.
func (f *tableFlags) named() []tableFlag {
	return []tableFlag{
		{"table", "table", &f.spec.Table}, {"key", "key column", &f.spec.Key},
		{"column", "ciphertext column", &f.spec.Blob},
		{"context-column", "context column", &f.spec.Context}, {"to-column", "to column", &f.spec.To},
		{"where", "where", &f.spec.Where},
	}
}

// applyHeader takes the table and its columns from a journal's header, and rejects flags that contradict it. It drops
// the condition, because the undo log already says which rows the run changed.
func (f *tableFlags) applyHeader(h journal.Header) error {
	if !journal.IsTableRun(h) {
		return clierr.UsageError("--db: the run was over %q, not over a table", h.Input)
	}
	for _, n := range f.named() {
		switch recorded := h.Options[n.option]; {
		case *n.value == "" || *n.value == recorded:
		case recorded == "":
			return clierr.UsageError(
				"--%s: the run did not use this flag; omit it, because the journal describes the table", n.flag,
			)
		default:
			return clierr.UsageError(
				"--%s: the run used --%s %q; omit the flag, because the journal describes the table", n.flag, n.flag,
				recorded,
			)
		}
		*n.value = h.Options[n.option]
	}
	f.spec.Where = ""
	return nil
}

// openForPlan opens the table for reading, and checks that a run could write it. The caller must call end.
func (f *tableFlags) openForPlan(ctx context.Context) (rows rowfile.Format, end func() error, err error) {
	t, err := f.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := t.CheckWritable(ctx); err != nil {
		return nil, nil, errors.Join(tableError(err), t.Close())
	}
	return tableRows{ctx, t}, t.Close, nil
}

// count adds the table's rows to the census.
func (f *tableFlags) count(c *cobra.Command, census *report.Census) error {
	ctx, stop := process.Interruptible(c.Context())
	defer stop()
	t, err := f.open(ctx)
	if err != nil {
		return err
	}
	return errors.Join(census.Add(tableRows{ctx, t}), t.Close())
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

// tablePairs returns the rows that a run has changed according to its undo log, and a function that closes them. It
// also sets f.movedBefore from the journal.
func (f *verifyFlags) tablePairs(ctx context.Context) (migrate.Pairs, func(), error) {
	header, history, err := readJournal(f.journal)
	if err != nil {
		return nil, nil, err
	}
	f.recorded = history.Last().Counts
	t, err := f.table.openFromHeader(ctx, header)
	if err != nil {
		return nil, nil, err
	}
	pairs, err := t.Pairs(undo.FileOf(f.journal, header, history))
	if err != nil {
		return nil, nil, errors.Join(err, t.Close())
	}
	return pairs, func() { _, _ = pairs.Close(), t.Close() }, nil // only used for reading
}

// openFromHeader opens the table that a journal's header names, and checks that --db leads to the same table. It
// overwrites f.spec by calling applyHeader.
func (f *tableFlags) openFromHeader(ctx context.Context, header journal.Header) (*table.Table, error) {
	if err := f.applyHeader(header); err != nil {
		return nil, err
	}
	t, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	if t.Name() != header.Input {
		return nil, errors.Join(
			clierr.UsageError("the journal belongs to a run over %q, but --db refers to %q", header.Input, t.Name()),
			t.Close(),
		)
	}
	return t, nil
}

// reportUncompared prints and returns the number of rows of an in-place run that could not be compared, because another
// writer changed them or the run's change is not there. It returns 0 for any other run.
func (f *verifyFlags) reportUncompared(p *cliout.Printer, pairs migrate.Pairs) int64 {
	changes, ok := pairs.(interface {
		Changed() int64
		NotApplied() int64
	})
	if !ok {
		return 0
	}
	changed := changes.Changed()
	notApplied := changes.NotApplied()
	if changed > 0 && !p.Quiet {
		fmt.Fprintf(
			p.Err, "%s rows were not compared because other writers changed or deleted them after the run\n",
			cliout.FormatNumber(uint64(changed)),
		)
	}
	if notApplied > 0 && !p.Quiet {
		fmt.Fprintf(
			p.Err, "%s changes were never applied, or were rolled back\n", cliout.FormatNumber(uint64(notApplied)),
		)
	}
	return changed + notApplied
}
