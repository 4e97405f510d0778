package undo

import (
	"errors"
	"io"
	"io/fs"

	"meridian/cluster/migrate/journal"
)

// Status says whether a run has been rolled back. After a redo, it is that of a rollback that has not ended, because
// the log has no marker for a redo.
type Status struct {
	Begun bool  `json:"rolled_back"`
	Ended bool  `json:"rollback_ended,omitempty"` // the last rollback processed all changes
	Left  int64 `json:"rollback_left,omitempty"`  // rows that it did not restore
}

// ReadStatus reports whether a rollback of a run has started and how it ended. It returns the zero Status if the undo
// log is missing, as for a run that does not modify its input, has a corrupt header, or belongs to another run.
func ReadStatus(journalPath string, run journal.Header, h journal.History) (Status, error) {
	return FileOf(journalPath, run, h).Status()
}

// Status is [ReadStatus] for a located log.
func (f File) Status() (Status, error) {
	covered := f.Covered
	f.Covered = 0 // corruption is of no interest here
	r, err := OpenReader(f)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrCorrupt), errors.Is(err, journal.ErrOtherRun):
		// No rollback is possible without a log that has this run's header.
		return Status{}, nil
	case err != nil:
		return Status{}, err
	}
	defer r.Close()
	err = r.skipTo(covered) // rollback markers follow all changes
	for err == nil || errors.Is(err, ErrCorrupt) {
		_, err = r.Next()
	}
	if err == io.EOF {
		err = nil
	}
	return r.status, err
}
