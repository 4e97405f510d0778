package migrate

import (
	"cmp"
	"context"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// tableSource is the table of --db.
type tableSource struct {
	sourceDefaults
	flags *tableFlags

	table *table.Table // opened by beginRun
	input string       // the table's name in the journal, which stays the same when the database moves
}

func (s *tableSource) name() string           { return s.flags.spec.Table }
func (s *tableSource) mayNameKeys() bool      { return s.flags.spec.To != "" }
func (s *tableSource) hasUndoLog(string) bool { return true }

func (s *tableSource) checkNoJournal() error {
	return clierr.UsageError(
		"--journal FILE is required: FILE records the run's progress, and %s the old ciphertexts", undo.Path("FILE"),
	)
}

func (s *tableSource) read(ctx context.Context, p *cliout.Printer, _ *regionFlags) (rowfile.Format, func() error, error) {
	t, err := s.flags.open(ctx, p)
	return tableRows{ctx, t}, closer(t), err
}

// beginRun opens the table. If the run is resumed, it must be the same table as before.
func (s *tableSource) beginRun(ctx context.Context, p *cliout.Printer, f *runFlags) (func(), error) {
	header, history, err := journal.Read(f.journal)
	if err == nil && !f.restart && header.Options[optionTable] == s.flags.spec.Table {
		want := table.EvidenceIfLogged
		if len(history.Checkpoints) > 0 { // the run might otherwise skip the first rows of another table
			want = table.EvidenceAlways
		}
		s.table, err = s.flags.openOfRun(ctx, p, undo.FileOf(f.journal, header, history), want)
		s.input = header.Input
	} else { // the run itself reports a journal that is corrupt or belongs to another run
		s.table, err = s.flags.open(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	s.input = cmp.Or(s.input, s.table.Name())
	warnOfOtherRows(p, s.table)
	return s.table.Close, nil
}

func (s *tableSource) openInput(context.Context) (*rowInput, error) {
	input := &rowInput{}
	input.countRows(s.table.Rows())
	return input, nil
}

func (s *tableSource) configure(_ *cliout.Printer, f *runFlags, _ *rowInput, cfg *migrate.Config) error {
	cfg.Header.Input = s.input
	s.flags.record(cfg.Header.Options, s.table.KeyOrder())
	cfg.Store = s.table.NewStore(cfg.Method, cfg.Rules, s.input, undo.Path(f.journal))
	return nil
}

// pairs returns the rows that a run has changed according to its undo log.
func (s *tableSource) pairs(ctx context.Context, p *cliout.Printer, f *verifyFlags) (migrate.Pairs, func(), error) {
	header, history, err := readJournal(f.journal)
	if err != nil {
		return nil, nil, err
	}
	f.recorded = new(history.Last())
	if err := s.flags.applyHeader(header); err != nil {
		return nil, nil, err
	}
	if recorded := header.Options[journal.OptionContext]; recorded != journal.RedactValues(s.flags.constants) {
		return nil, nil, clierr.UsageError("pass the same --context as for the run, which used %q", recorded)
	}
	undoLog := undo.FileOf(f.journal, header, history)
	s.flags.spec.Where = "" // the undo log says which rows the run has changed
	t, err := s.flags.openOfRun(ctx, p, undoLog, table.EvidenceIfLogged)
	if err != nil {
		return nil, nil, err
	}
	pairs, err := t.Pairs(undoLog)
	if err != nil {
		t.Close()
		return nil, nil, err
	}
	end := func() {
		_ = pairs.Close() // only used for reading
		t.Close()
	}
	return pairs, end, nil
}
