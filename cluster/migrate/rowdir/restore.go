package rowdir

import (
	"bytes"
	"context"
	"errors"
	"io/fs"

	"meridian/cluster/migrate"
)

// Reserve keeps others away from the folder until it is closed.
func (f *Folder) Reserve() error {
	if err := f.Open(); err != nil {
		return err
	}
	return f.keep()
}

// Restore puts Before back where After still is.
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

// restore puts one file back.
func (f *Folder) restore(c migrate.Change, dry bool) (migrate.RowState, error) {
	info, err := f.root.Lstat(c.Key)
	if errors.Is(err, fs.ErrNotExist) {
		return migrate.StateMissing, nil
	}
	if err != nil && denied(err) {
		return migrate.StateRejected, nil
	}
	if err != nil {
		return "", err
	}
	content, refused := readSmall(f.root, c.Key, info, maxReplaced)
	switch {
	case refused != nil && refused.Code == FaultFile && info.Mode().IsRegular(): // nobody has changed what it is
		return migrate.StateRejected, nil
	case refused != nil:
		return migrate.StateOther, nil
	case bytes.Equal(content, c.Before):
		if !dry { // a rollback that was killed may have put it there, and its name not be on disk
			f.changed(c.Key)
		}
		return migrate.StateBefore, nil
	case !bytes.Equal(content, c.After):
		return migrate.StateOther, nil
	case dry:
		return migrate.StateAfter, nil
	}
	refused, err = f.replace(migrate.Change{Row: c.Row, Key: c.Key, Before: c.After, After: c.Before}, info)
	switch {
	case err != nil:
		return "", err
	case refused != nil && refused.Code == FaultFile:
		return migrate.StateRejected, nil
	case refused != nil:
		return migrate.StateOther, nil
	}
	return migrate.StateAfter, nil
}
