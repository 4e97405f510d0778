package migrate

import (
	"errors"
	"slices"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// resultFlags describe a run's output and journal. The run and verify commands share them.
type resultFlags struct {
	out         string
	journal     string
	compression string
	shard       string
	unordered   bool
}

// toStdout reports whether the rows go to standard output. That cannot be truncated, so such a run has no journal.
func (f *resultFlags) toStdout() bool { return f.out == stdStream }

// parseShard returns the shard that --shard selects, or the zero Shard for all rows.
func (f *resultFlags) parseShard() (migrate.Shard, error) {
	if f.shard == "" {
		return migrate.Shard{}, nil
	}
	s, err := migrate.ParseShard(f.shard)
	if err != nil {
		return s, clierr.UsageError("--shard: %w", err)
	}
	return s, nil
}

// journalPath returns the path of the journal, or "" if the run has none.
func (f *resultFlags) journalPath() string {
	switch {
	case f.toStdout():
		return ""
	case f.journal != "":
		return f.journal
	}
	return f.out + ".journal"
}

// check rejects output flags that do not fit the source of the rows. It also sets the default journal for a directory,
// and turns on row numbering in rows for --unordered.
func (f *resultFlags) check(rows *sourceFlags) error {
	return errors.Join(rows.source.checkOutput(f), f.checkOrder(rows))
}

// checkOrder validates --unordered and turns on the numbering of rows that it needs.
func (f *resultFlags) checkOrder(rows *sourceFlags) error {
	columns := []string{
		rows.columns.ID, rows.columns.Blob, rows.columns.Context, rows.columns.ContextTo, rows.columns.To,
	}
	switch {
	case !f.unordered:
		return nil
	case !rows.inFile():
		return clierr.UsageError(
			"--unordered applies only to files of rows; rows from --dir, --db and --exec keep their positions",
		)
	case slices.Contains(columns, rowfile.ColumnInputRow):
		return clierr.UsageError(
			"--unordered writes each row's number as %s, so no --col-* flag can use that name", rowfile.ColumnInputRow,
		)
	}
	rows.columns.Numbered = true
	return nil
}
