package migrate

import (
	"errors"
	"io/fs"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
)

// checkJournal wants a journal named where a run writes no file that it could be beside.
func (f *runFlags) checkJournal() error {
	switch {
	case f.journal != "":
		return nil
	case f.table.given():
		return cli.UsageError("--journal FILE keeps how far the run is, and %s the old ciphertexts", undo.UndoPath("FILE"))
	case f.program.given():
		return cli.UsageError("--exec needs --journal FILE: there is no output beside which it could be")
	}
	return nil
}

// readJournal reads the journal of a run that may be going on.
func readJournal(path string) (journal.Header, journal.History, error) {
	header, history, _, err := observeJournal(path, nil)
	return header, history, err
}

// observeJournal is readJournal, says whether the run is going on, and calls each, if it is not nil, with every failed row.
func observeJournal(path string, each func(journal.Failure) error) (journal.Header, journal.History, journal.RunStatus, error) {
	if path == "" {
		return journal.Header{}, journal.History{}, journal.RunStatus{}, cli.UsageError("--journal FILE says which run")
	}
	header, history, pulse, err := journal.Observe(path, each)
	return header, history, pulse, journalError(path, err)
}

// journalError says which journal cannot be read.
func journalError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return cli.Fail(cli.ExitNotFound, err)
	case errors.As(err, new(*fs.PathError)): // it may not be read, or is a folder
		return cli.UsageError("%w", err)
	}
	return cli.FailAfter(err, "%s: ", path)
}
