package migrate

import (
	"context"
	"errors"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/remote"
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

// countOutdated finds a rotation during a run that does not read its rows back, or between two of its starts.
func (f *runFlags) countOutdated(ctx context.Context, p *cliout.Printer, method *remote.ReEncrypt) {
	if f.toStdout() { // there is no journal
		return
	}
	_, history, err := journal.Read(f.journalPath())
	var check migrate.Check
	if err == nil {
		check.NeedSource, err = method.CountOutdated(ctx, history.Groups)
	}
	if err != nil {
		p.WarnAlways("It was not checked whether a key was rotated during the run: %v", err)
	} else if check.NeedSource > 0 {
		f.checked = &check
	}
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
	switch rows := f.checked.NeedSource; {
	case rows == 0:
	case f.method.regions.isWithinRegion():
		p.WarnAlways(
			"An old key or version is still needed by %s, for example after another rotation. To move the rest, run "+
				"the command again with --restart.%s",
			formatRows(rows), scope,
		)
	default:
		p.WarnAlways(
			"A key of %s is still needed by %s. Keep the old keys until another run has moved the rest.%s",
			f.method.regions.from, formatRows(rows), scope,
		)
	}
}

func formatRows(n int64) string { return cliout.FormatCount(uint64(n), "row", "rows") }
