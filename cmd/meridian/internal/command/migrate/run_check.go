package migrate

import (
	"context"
	"errors"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate"
)

// countRestOfProgram has the program print its rows once more, and counts those that still need the source. The count
// does not decide the exit code, because a program may write the moved rows to another place than it reads from.
func (f *runFlags) countRestOfProgram(ctx context.Context, p *cliout.Printer, cfg migrate.Config) {
	e := f.program.again()
	rows, err := e.Rows(ctx)
	var check migrate.Check
	if err == nil {
		check.NeedSource, err = cfg.CountNeedSource.CountAll(ctx, rows.Next, cfg.Shard)
	}
	if err := errors.Join(err, e.Close()); err != nil {
		p.WarnAlways("The rows that still need the source were not counted: %v", err)
		return
	}
	f.checked = &check
}

// warnOfRest reports the findings of the final check of a run.
func (f *runFlags) warnOfRest(p *cliout.Printer) {
	if f.checked == nil {
		return
	}
	if rows := f.checked.MovedAgain; rows > 0 {
		p.Warn("%s had fallen back to the source key, and had to be moved again.", formatRows(rows))
	}
	scope := ""
	if f.table.spec.Where != "" || f.shard != "" {
		scope = " Rows outside --where and --shard were not counted."
	}
	if rows := f.checked.NeedSource; rows > 0 {
		p.WarnAlways(
			"A key of %s is still needed by %s. Keep the old keys until another run has moved the rest.%s",
			f.method.regions.from, formatRows(rows), scope,
		)
	}
}

func formatRows(n int64) string { return cliout.FormatCount(uint64(n), "row", "rows") }
