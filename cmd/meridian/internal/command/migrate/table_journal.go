package migrate

import (
	"context"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// recordedFlag links a table flag to the option of the journal's header that records it.
type recordedFlag struct {
	flag, option string
	value        string
	set          func(string)
}

// recorded returns the flags that describe the table, all but --db and --context.
func (f *tableFlags) recorded() []recordedFlag {
	text := func(flag, option string, value *string) recordedFlag {
		return recordedFlag{flag, option, *value, func(s string) { *value = s }}
	}
	list := func(flag, option string, values *[]string, separator string) recordedFlag {
		set := func(s string) { *values = strings.Split(s, separator) }
		return recordedFlag{flag, option, strings.Join(*values, separator), set}
	}
	slices.Sort(f.entries) // their order is irrelevant
	return []recordedFlag{
		text("table", "table", &f.spec.Table),
		list("key", "key column", &f.key, ","),
		text("column", "ciphertext column", &f.spec.Blob),
		text("context-column", "context column", &f.spec.Context),
		list("context-from", "context from columns", &f.entries, "\n"),
		text("to-column", "to column", &f.spec.To),
		text("source-key-column", "source key column", &f.spec.SourceKey),
		text("vault-context", "Vault's context", &f.vault.context),
		text("vault-associated-data", "Vault's associated data", &f.vault.associatedData),
		text("where", "where", &f.spec.Where),
	}
}

// tableHeader returns the journal header that identifies a run over a table.
func (f *runFlags) tableHeader(name, order string, t *transfer) journal.Header {
	options := maps.Clone(t.options)
	for _, n := range f.table.recorded() {
		options[n.option] = n.value
	}
	options[journal.OptionContext] = journal.RedactValues(f.table.constants)
	options["order of keys"] = order
	options[journal.OptionShard] = f.shard
	return journal.Header{
		Method: t.name, From: f.method.regions.from, To: f.method.regions.to, Input: name, Options: options,
	}
}

// applyHeader takes the table and its columns from a journal's header, and rejects flags that contradict it.
func (f *tableFlags) applyHeader(h journal.Header) error {
	if !journal.IsTableRun(h) {
		return clierr.UsageError("--db: the run was over %q, not over a table", h.Input)
	}
	for _, n := range f.recorded() {
		switch recorded := h.Options[n.option]; {
		case n.value == recorded:
		case n.value == "":
			n.set(recorded)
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
	}
	return f.completeSpec()
}

// openOfRun opens the table, and checks that it is the table of an earlier run. See [table.Table.CheckSameData].
func (f *tableFlags) openOfRun(
	ctx context.Context, p *cliout.Printer, undoLog undo.File, want table.Evidence,
) (*table.Table, error) {
	t, err := f.open(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := t.CheckSameData(ctx, undoLog, want); err != nil {
		t.Close()
		return nil, tableError(err)
	}
	if t.Name() != undoLog.Input {
		p.Warn("The run began on %s, and its rows are now in %s.", undoLog.Input, t.Name())
	}
	return t, nil
}

// openTable opens the table of a run, or returns nil without --db. name is the table's name for the journal, which
// stays the same when the database moves.
func (f *runFlags) openTable(ctx context.Context, p *cliout.Printer) (t *table.Table, name string, err error) {
	if !f.table.given() {
		return nil, "", nil
	}
	header, history, err := journal.Read(f.journal)
	if err == nil && !f.restart && header.Options["table"] == f.table.spec.Table {
		want := table.EvidenceIfLogged
		if len(history.Checkpoints) > 0 { // the run might otherwise skip the first rows of another table
			want = table.EvidenceAlways
		}
		t, err = f.table.openOfRun(ctx, p, undo.FileOf(f.journal, header, history), want)
		name = header.Input
	} else { // the run itself reports a journal that is corrupt or belongs to another run
		t, err = f.table.open(ctx, p)
	}
	if err != nil {
		return nil, "", err
	}
	if name == "" {
		name = t.Name()
	}
	warnOfOtherRows(p, t)
	return t, name, nil
}

// tablePairs returns the rows that a run has changed according to its undo log, and a function that closes them. It
// also sets f.recorded from the journal.
func (f *verifyFlags) tablePairs(ctx context.Context, p *cliout.Printer) (migrate.Pairs, func(), error) {
	header, history, err := readJournal(f.journal)
	if err != nil {
		return nil, nil, err
	}
	f.recorded = new(history.Last())
	if err := f.table.applyHeader(header); err != nil {
		return nil, nil, err
	}
	if recorded := header.Options[journal.OptionContext]; recorded != journal.RedactValues(f.table.constants) {
		return nil, nil, clierr.UsageError("pass the same --context as for the run, which used %q", recorded)
	}
	undoLog := undo.FileOf(f.journal, header, history)
	f.table.spec.Where = "" // the undo log says which rows the run has changed
	t, err := f.table.openOfRun(ctx, p, undoLog, table.EvidenceIfLogged)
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
