package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// report prints the result of a run, and then returns an error if any row failed or was left behind. If runErr is not
// nil, it prints nothing and returns an error that says how far the run got and how to continue.
func (f *runFlags) report(p *cliout.Printer, method string, last journal.Checkpoint, runErr error) error {
	if runErr != nil {
		err := f.method.regions.callError(runErr)
		advice := "run the same command to resume"
		if f.toStdout() {
			advice = "the output is incomplete"
		}
		switch {
		case errors.Is(runErr, migrate.ErrStopped), errors.Is(runErr, context.Canceled):
			return clierr.Fail(clierr.ExitInterrupted, fmt.Errorf(
				"stopped after %s rows%s; %s", cliout.FormatNumber(uint64(last.Rows)), f.orMore(), advice,
			))
		case errors.Is(runErr, journal.ErrOtherRun):
			return clierr.UsageError("%w; repeat that run's flags to resume it, or pass --restart to start over", runErr)
		case isUsageError(runErr):
			return clierr.UsageError("%w", runErr)
		case errors.Is(runErr, migrate.ErrTooManyFailures):
			err = clierr.Fail(clierr.ExitFailedRows, runErr)
		case errors.Is(runErr, journal.ErrCorrupt):
			err = fmt.Errorf("%s: %w; use --restart to start over, which deletes nothing", f.journalPath(), runErr)
		case errors.Is(runErr, undo.ErrCorrupt):
			err = fmt.Errorf(
				"%w; meridian migrate rollback restores the rows that the file still has, and --restart starts over",
				runErr,
			)
		}
		switch {
		case f.toStdout():
			return clierr.Wrap(err, "after %s rows: ", cliout.FormatNumber(uint64(last.Rows)))
		case !f.isResumable(last, runErr):
			return err
		case last.Rows == 0 && f.out != "":
			return err
		case f.out == "":
			return clierr.Wrap(
				err, "failed after %s rows%s (run the same command to resume): ",
				cliout.FormatNumber(uint64(last.Rows)), f.orMore(),
			)
		}
		return clierr.Wrap(
			err, "failed after %s rows, which are saved (run the same command to resume): ",
			cliout.FormatNumber(uint64(last.Rows)),
		)
	}
	header := journal.Header{Output: f.out, Method: method}
	var history journal.History
	if !f.toStdout() {
		var err error
		header, history, err = journal.Read(f.journalPath())
		if err != nil {
			return err
		}
	}
	v := newRunView(f.journalPath(), header, last, history)
	v.Omissions = f.omitted
	if f.checked != nil {
		v.MovedAgain = &f.checked.MovedAgain
		v.NeedSource = &f.checked.NeedSource
	}
	if err := f.part.show(p, v); err != nil || f.part != nil { // for a part, the next census decides
		return err
	}
	f.method.regions.report(p)
	restErr := f.reportRest(p)
	if v.Rows == 0 && !p.Quiet {
		fmt.Fprintln(p.Err, "there were no rows to move; check that the input is correct")
	}
	if v.Failed > 0 {
		err := fmt.Errorf("%d of %d rows were not moved", v.Failed, v.Rows-v.Others)
		if restErr != nil {
			err = fmt.Errorf("%w, and %w", err, restErr)
		}
		return clierr.Fail(clierr.ExitFailedRows, err)
	}
	return restErr
}

// report names the regions after a result for people. A structured result may itself be on stderr.
func (f *regionFlags) report(p *cliout.Printer) {
	if p.IsHuman() {
		p.Warn("Regions: from %s to %s", f.from, f.to)
	}
}

// isResumable reports whether the rows that the last checkpoint covers are intact. They may not be if the journal or
// undo log is corrupt, or the output has been changed.
func (f *runFlags) isResumable(last journal.Checkpoint, runErr error) bool {
	switch {
	case errors.Is(runErr, journal.ErrCorrupt), errors.Is(runErr, undo.ErrCorrupt):
		return false
	case f.out == "": // an in-place run
		return true
	}
	output, err := os.Stat(f.out)
	return err == nil && (output.IsDir() || output.Size() >= last.Output)
}

// orMore returns a caveat for in-place runs, which may have written rows beyond the last checkpoint.
func (f *runFlags) orMore() string {
	if f.out == "" {
		return " recorded in the journal, and possibly more"
	}
	return ""
}
