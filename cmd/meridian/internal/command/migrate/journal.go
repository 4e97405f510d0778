package migrate

import (
	"errors"
	"fmt"
	"io/fs"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// readJournal reads the journal of a run that may be in progress. Its errors carry exit codes.
func readJournal(path string) (journal.Header, journal.History, error) {
	header, history, _, err := observeJournal(path, nil)
	return header, history, err
}

// observeJournal is like readJournal but also reports whether the run is in progress, and calls each, if not nil, for
// every failed row.
func observeJournal(
	path string, each func(journal.Failure) error,
) (journal.Header, journal.History, journal.RunStatus, error) {
	if path == "" {
		return journal.Header{}, journal.History{}, journal.RunStatus{}, clierr.UsageError(
			"--journal FILE is required to identify the run",
		)
	}
	header, history, status, err := journal.Observe(path, each)
	return header, history, status, journalError(path, err)
}

// journalError gives an error from reading a journal its exit code and the file's name.
func journalError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return clierr.Fail(clierr.ExitNotFound, err)
	case errors.As(err, new(*fs.PathError)): // permission denied, or a directory
		return clierr.UsageError("%w", err)
	}
	return clierr.Wrap(err, "%s: ", path)
}

// warnOfEarlierRuns names the runs in place that --restart has set aside and that are not rolled back, or for a redo
// those that are. The journal of the latest run does not cover the rows that they have moved.
func warnOfEarlierRuns(p *cliout.Printer, journalPath string, isRedo bool) {
	for n := 1; ; n++ {
		earlier := fmt.Sprintf("%s.%d", journalPath, n)
		header, history, err := journal.Read(earlier)
		if err != nil { // usually the end of the list; a command that is given a corrupt journal reports it
			return
		}
		status, err := undo.ReadStatus(earlier, header, history)
		isLeft := !status.Ended
		if isRedo {
			isLeft = status.Begun
		}
		if moved := history.Last().Counts.Moved; moved > 0 && (err != nil || isLeft) {
			p.WarnAlways(
				"Before --restart, another run moved %s. To cover these too, repeat the command with --journal %s.",
				formatRows(moved), cliout.ShellQuote(earlier),
			)
		}
	}
}
