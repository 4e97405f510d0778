package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"meridian/store/durable"
)

// rollbackSuffix follows the name of a list that was found to be ahead of the region's data.
const rollbackSuffix = ".before-rollback"

var errRolledBack = errors.New("the region's data has gone back in time")

// checkRollback runs before each list is written, because the directory may have been mounted late. If the list there
// is of a later state than the region has, it is the only record of the keys that were disabled or destroyed since, and
// must not be overwritten.
func (s *Scheduler) checkRollback(ctx context.Context, to Folder, state Origin) error {
	path := to.Lists(state.Region)
	old, err := ReadLists(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.As(err, new(Flaw)):
		return nil
	case err != nil:
		return err
	case old.all[0].Writer == s.writer, old.all[0].DataEpoch != state.DataEpoch:
		return nil
	}
	newest := old.all[0]
	startIndex, alone := s.cfg.StartIndex(string(to))
	switch {
	case alone: // the writes since the start would hide a rollback
		state.Index = startIndex
	case newest.Index > state.Index: // another member may have written it a moment ago
		state.Index, err = s.cfg.CatchUp(ctx)
		if err != nil {
			return err
		}
	}
	switch {
	case !old.AheadOf(state, s.cfg.Ring):
		return nil
	case alone && newest.Time.After(s.began): // a copy of this node runs, which must not stop the original
		return fmt.Errorf("%s %w", path, errOtherRegion)
	}
	return s.setListAside(to, path, newest.Index)
}

func (s *Scheduler) setListAside(to Folder, path string, index uint64) error {
	if !s.cfg.RolledBack(index) {
		return errRolledBack
	}
	if _, err := os.Lstat(path + rollbackSuffix); err == nil { // of an earlier rollback, which has to be dealt with first
		return rollbackError(path + rollbackSuffix)
	}
	return errors.Join(os.Rename(path, path+rollbackSuffix), durable.SyncDir(string(to)))
}

// pendingRollback returns an error until an operator has removed the list that was set aside.
func (f Folder) pendingRollback(region string) error {
	path := f.Lists(region) + rollbackSuffix
	if _, err := os.Lstat(path); err == nil {
		return rollbackError(path)
	}
	return nil
}

func rollbackError(path string) error {
	return fmt.Errorf("%w: %s lists the keys and users of a later state. Disable again what was disabled or destroyed by then, "+
		"and remove that file", errRolledBack, path)
}
