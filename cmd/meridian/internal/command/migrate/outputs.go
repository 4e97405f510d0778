package migrate

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
)

// resultFlags name what a run leaves, and in which order, for itself and for who verifies it.
type resultFlags struct {
	out         string
	journal     string
	compression string
	shard       string
	unordered   bool
}

// toStdout says that the rows go to standard output. What is written there cannot be taken back: the run keeps no journal.
func (f *resultFlags) toStdout() bool { return f.out == stdStream }

// part is the shard of this run.
func (f *resultFlags) part() (migrate.Shard, error) {
	if f.shard == "" {
		return migrate.Shard{}, nil
	}
	s, err := migrate.ParseShard(f.shard)
	if err != nil {
		return s, cli.UsageError("--shard: %w", err)
	}
	return s, nil
}

// journalPath is empty where there is none.
func (f *resultFlags) journalPath() string {
	switch {
	case f.toStdout():
		return ""
	case f.journal != "":
		return f.journal
	}
	return f.out + ".journal"
}

// check refuses what does not go with where the rows are.
func (f *resultFlags) check(rows *placeFlags) error {
	return errors.Join(f.checkFolder(&rows.folder), f.checkOrder(rows))
}

// findJournal says where a run over a folder keeps its journal if nobody does: beside the folder that it writes.
func (f *resultFlags) findJournal(folder *folderFlags) error {
	if f.journal != "" {
		return nil
	}
	whole, err := filepath.Abs(cmp.Or(f.out, folder.dir))
	if err != nil {
		return err
	}
	if filepath.Dir(whole) == whole {
		return cli.UsageError("--journal FILE keeps how far the run is; beside %s there is no place for it", whole)
	}
	f.journal = whole + ".journal"
	return nil
}

// checkFolder refuses what does not go with a folder.
func (f *resultFlags) checkFolder(folder *folderFlags) error {
	if !folder.given() {
		return nil
	}
	if f.toStdout() {
		return cli.UsageError("--out -: the files of --dir go to a folder, or without --out they are replaced where they are")
	}
	if f.out != "" {
		f.out = filepath.Clean(f.out)
	}
	return f.findJournal(folder)
}

// checkOrder refuses what does not go with rows in another order.
func (f *resultFlags) checkOrder(rows *placeFlags) error {
	switch {
	case !f.unordered:
		return nil
	case !rows.inFile():
		return cli.UsageError("--unordered is for files of rows: those of --dir, --db and --exec stay where they are")
	case slices.Contains([]string{rows.columns.ID, rows.columns.Blob, rows.columns.Context, rows.columns.ContextTo, rows.columns.To}, rowfile.ColumnInputRow):
		return cli.UsageError("--unordered writes the number of a row as %s: no --col-* can have that name", rowfile.ColumnInputRow)
	}
	rows.columns.Numbered = true
	return nil
}
