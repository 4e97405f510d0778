package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"meridian/store/durable"
)

// rollbackSuffix is appended to the name of a revocation file that was found to be ahead of the region's data.
const rollbackSuffix = ".before-rollback"

var errRolledBack = errors.New("the region's data was rolled back")

// checkRollback detects that the region's data was rolled back: the list in dir is of a later state than the region
// has. That list is then the only record of the keys that were disabled or destroyed since, so checkRollback calls
// preserveList, which reports the rollback and renames the list. A nil result thus means that the list may be written,
// and not that there was no rollback.
//
// The check runs before every write of the list, because the directory may have been mounted late.
func (s *Scheduler) checkRollback(ctx context.Context, dir Dir, state Origin) error {
	path := dir.ListPath(state.Region)
	old, err := ReadRevocationFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.As(err, new(InvalidFileError)):
		return nil
	case err != nil:
		return err
	case old.lists[0].Writer == s.writerID, old.lists[0].DataEpoch != state.DataEpoch:
		return nil
	}
	newest := old.lists[0]
	startIndex, alone := s.cfg.StartIndex(string(dir))
	switch {
	case alone: // writes since the start would hide a rollback
		state.Index = startIndex
	case newest.Index > state.Index: // another member may have written it a moment ago
		state.Index, err = s.cfg.CatchUp(ctx)
		if err != nil {
			return err
		}
	}
	switch {
	case !old.IsAheadOf(state, s.cfg.Ring):
		return nil
	case alone && newest.Time.After(s.startTime):
		// A clone of this node is running and wrote the list. It must not stop the original.
		return fmt.Errorf("%s %w", path, errOtherRegion)
	}
	return s.preserveList(dir, path, newest.Index)
}

// preserveList reports a rollback to the node and, if the node keeps running, renames the list so that it is not
// overwritten.
func (s *Scheduler) preserveList(dir Dir, path string, index uint64) error {
	if !s.cfg.RolledBack(index) {
		return errRolledBack
	}
	// The list of an earlier rollback must be dealt with first.
	if _, err := os.Lstat(path + rollbackSuffix); err == nil {
		return rollbackError(path + rollbackSuffix)
	}
	return errors.Join(os.Rename(path, path+rollbackSuffix), durable.SyncDir(string(dir)))
}

// pendingRollback returns an error until an operator has removed the list that preserveList renamed.
func (d Dir) pendingRollback(region string) error {
	path := d.ListPath(region) + rollbackSuffix
	if _, err := os.Lstat(path); err == nil {
		return rollbackError(path)
	}
	return nil
}

func rollbackError(path string) error {
	return fmt.Errorf("%w: %s lists the keys and users of a later state. Disable everything that was disabled or "+
		"destroyed in that state, then remove the file", errRolledBack, path)
}
