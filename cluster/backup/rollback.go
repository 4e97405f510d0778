package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// rollbackSuffix is appended to the name of a revocation file that was found to be ahead of the region's data.
const rollbackSuffix = ".before-rollback"

var errRolledBack = errors.New("the region's data was rolled back")

// checkRollback detects that the region's data was rolled back: the list in dir is of a later state than the region
// has. That list is then the only record of the keys that were disabled or destroyed since, so checkRollback reports
// the rollback to the node and, if the node keeps running, preserves the list. A nil result thus means that the list
// may be written, and not that there was no rollback.
//
// The check runs before every write of the list, because the directory may have been mounted late.
func (s *Scheduler) checkRollback(ctx context.Context, dir Dir, state Origin) error {
	if s.laterList != nil {
		return s.preserveLaterList(dir)
	}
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
	case !s.cfg.RolledBack(newest.Index):
		return errRolledBack
	}
	s.laterList = old
	return s.preserveLaterList(dir)
}

// preserveLaterList forgets s.laterList once it is stored. On a full disk that can take until the region's index has
// passed the list's, after which the rollback could not be detected again.
func (s *Scheduler) preserveLaterList(dir Dir) error {
	if err := dir.preserveList(s.laterList, s.cfg.Node); err != nil {
		return fmt.Errorf("%w, and the list of its later state cannot be preserved: %w", errRolledBack, err)
	}
	s.laterList = nil
	return nil
}

// preserveList stores a revocation file under a name that ends in rollbackSuffix, and then removes the original.
//
// It writes the content that was read instead of renaming the file, which another node may have replaced since. Nodes
// that race, or repeat this after a crash, thus write the same content. That needs neither hard links nor locks between
// hosts, which some network file systems lack.
func (d Dir) preserveList(f *RevocationFile, node string) (err error) {
	newest := f.lists[0]
	original := d.ListPath(newest.Region)
	path := original + rollbackSuffix
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) && !f.isStoredAt(path) { // from an earlier rollback
		path = original + newest.Time.UTC().Format(".20060102T150405.000Z") + rollbackSuffix
	}
	p, err := d.createPartial(newest.Region, node, listSuffix)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, p.Close()) }()
	if err := writeLists(p, f.lists); err != nil {
		return err
	}
	if err := p.Commit(path); err != nil {
		return err
	}
	if !f.isStoredAt(original) { // Another node has already written the current list.
		return nil
	}
	if err := os.Remove(original); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// isStoredAt reports whether the file at path can be read, and starts with the same list as f.
func (f *RevocationFile) isStoredAt(path string) bool {
	stored, err := ReadRevocationFile(path)
	return err == nil && bytes.Equal(stored.lists[0].text, f.lists[0].text)
}

// pendingRollback returns an error until an operator has removed every list that preserveList has stored.
func (d Dir) pendingRollback(region string) error {
	names, err := fs.Glob(os.DirFS(string(d)), region+listSuffix+"*"+rollbackSuffix)
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s lists the keys and users of a later state. Disable everything that was disabled or "+
		"destroyed in that state, then remove the file", errRolledBack, d.path(names[0]))
}
