package rowdir

import (
	"bytes"
	"context"
	"errors"
	"io/fs"

	"meridian/cluster/migrate"
)

// Reserve locks the directory against runs and other rollbacks until Close.
func (f *Folder) Reserve() error {
	if err := f.Open(); err != nil {
		return err
	}
	return f.lockOutput()
}

// Restore implements [undo.Restorer].
func (f *Folder) Restore(ctx context.Context, changes []migrate.Change, dry bool) ([]migrate.RowState, error) {
	if err := f.Open(); err != nil {
		return nil, err
	}
	found := make([]migrate.RowState, len(changes))
	err := eachFile(len(changes), func(i int) (err error) {
		if err := ctx.Err(); err != nil {
			return err
		}
		found[i], err = f.restore(changes[i], dry)
		return err
	})
	if err != nil {
		return nil, err
	}
	_, err = f.Sync()
	return found, err
}

// restore restores one file and returns the state in which it found it.
func (f *Folder) restore(c migrate.Change, dry bool) (migrate.RowState, error) {
	info, err := f.root.Lstat(c.Key)
	if errors.Is(err, fs.ErrNotExist) {
		return migrate.StateMissing, nil
	}
	if err != nil && isDenied(err) {
		return migrate.StateRejected, nil
	}
	if err != nil {
		return "", err
	}
	content, rowErr := readSmall(f.root, c.Key, info, maxReplacedBytes)
	switch {
	// a regular file that cannot be read
	case rowErr != nil && rowErr.Code == CodeFile && info.Mode().IsRegular():
		return migrate.StateRejected, nil
	case rowErr != nil:
		return migrate.StateOther, nil
	case bytes.Equal(content, c.Before):
		if !dry { // a killed rollback may have renamed it without syncing the directory
			f.markDirty(c.Key)
		}
		return migrate.StateBefore, nil
	case !bytes.Equal(content, c.After):
		return migrate.StateOther, nil
	case dry:
		return migrate.StateAfter, nil
	}
	rowErr, err = f.replace(migrate.Change{Row: c.Row, Key: c.Key, Before: c.After, After: c.Before}, info)
	switch {
	case err != nil:
		return "", err
	case rowErr != nil && rowErr.Code == CodeFile:
		return migrate.StateRejected, nil
	case rowErr != nil:
		return migrate.StateOther, nil
	}
	return migrate.StateAfter, nil
}
