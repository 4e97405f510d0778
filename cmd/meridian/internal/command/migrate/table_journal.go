package migrate

import (
	"context"
	"slices"
	"strings"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// Names of the options of a journal's header that say where its ciphertexts are.
const (
	optionTable   = "table"
	optionColumn  = "ciphertext column"
	optionExtract = "extract"
	optionWhere   = "where"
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
		text("table", optionTable, &f.spec.Table),
		list("key", "key column", &f.key, ","),
		text("column", optionColumn, &f.spec.Blob),
		text("extract", optionExtract, &f.spec.Extract),
		text("context-column", "context column", &f.spec.Context),
		list("context-from", "context from columns", &f.entries, "\n"),
		text("to-column", "to column", &f.spec.To),
		text("source-key-column", "source key column", &f.spec.SourceKey),
		text("vault-context", "Vault's context", &f.vault.context),
		text("vault-associated-data", "Vault's associated data", &f.vault.associatedData),
		text("where", optionWhere, &f.spec.Where),
	}
}

// record adds the table's flags, and the order in which a run reads its rows, to the options of a journal's header.
func (f *tableFlags) record(options map[string]string, order string) {
	for _, n := range f.recorded() {
		options[n.option] = n.value
	}
	options[journal.OptionContext] = journal.RedactValues(f.constants)
	options["order of keys"] = order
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
