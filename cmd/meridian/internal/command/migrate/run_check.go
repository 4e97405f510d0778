package migrate

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// countLeftBehind is the final check of a run that does not read its rows back. From the journal, it finds the rows of
// a key that was rotated during the run, or that was rotated or tagged between two of its starts.
func (f *runFlags) countLeftBehind(ctx context.Context, p *cliout.Printer, w *transfer) {
	method, isWithinRegion := w.plannableMethod.(*remote.ReEncrypt)
	if f.toStdout() || !isWithinRegion && w.rules.Only == nil { // a run to standard output has no journal
		return
	}
	_, history, err := journal.Read(f.journalPath())
	var check migrate.Check
	if err == nil && isWithinRegion {
		check.NeedSource, err = method.CountOutdated(ctx, history.Groups)
	}
	check.NeedSource += countSkippedEarlier(w.rules, history.Groups)
	if err != nil {
		p.WarnAlways("It was not checked whether a key was rotated or tagged during the run: %v", err)
	} else if check.NeedSource > 0 {
		f.checked = &check
	}
}

// reportRest reports the findings of the final check of a run. It returns an error if rows of a table or a directory
// still need the source, because the caller may disable the old key next. Any other run only warns of them.
func (f *runFlags) reportRest(p *cliout.Printer) error {
	if f.table.spec.Extract != "" {
		proof := "Only a census proves that the move is complete"
		if remote.IsExternal(f.method.regions.from) {
			proof = "Search the values for others of the source before you disable its key. The census finds only Meridian's"
		}
		census := shellWords("meridian", "key", "census", "--db", f.table.db)
		defer p.Warn("This run has moved only the ciphertexts that --extract selects. %s: %s", proof, census)
	}
	if f.checked == nil {
		return nil
	}
	if rows := f.checked.MovedAgain; rows > 0 {
		p.Warn("%s had fallen back to the source key, and had to be moved again.", formatRows(rows))
	}
	if f.checked.NeedSource == 0 {
		return nil
	}
	rows := formatRows(f.checked.NeedSource)
	rest := fmt.Sprintf("a key of %s is still needed by %s. Keep the old keys", f.method.regions.from, rows)
	if f.method.regions.isWithinRegion() {
		rest = fmt.Sprintf("an old key or version is still needed by %s, for example after another rotation", rows)
	}
	rest += ". To move the rest, run the command again with --restart"
	if f.table.spec.Where != "" || f.shard != "" {
		rest += ". Rows outside --where and --shard were not counted"
	}
	if f.source.hasUndoLog(f.out) {
		return clierr.Fail(clierr.ExitFailedRows, errors.New(rest))
	}
	p.WarnAlways("%s", rest)
	return nil
}

func formatRows(n int64) string { return cliout.FormatCount(uint64(n), "row", "rows") }
