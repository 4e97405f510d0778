package rowdir

import (
	"bytes"
	"context"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"meridian/cluster/migrate/undo"
)

// Reserve opens the directory and locks it against runs and other rollbacks until Close. With [Config.Shared] it does
// not exclude those of other shards. It returns [runfile.ErrDirInUse] instead of waiting.
func (f *Dir) Reserve() error {
	if err := f.Open(); err != nil {
		return err
	}
	return f.lockOutput()
}

// Restore implements [undo.Restorer].
func (f *Dir) Restore(ctx context.Context, changes []undo.Change, dry bool) ([]undo.RowState, error) {
	if err := f.Open(); err != nil {
		return nil, err
	}
	found := make([]undo.RowState, len(changes))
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

// restore restores one file if it still has c.After and dry is false, and returns the state in which it found it. The
// rename is durable only after the next Sync.
func (f *Dir) restore(c undo.Change, dry bool) (undo.RowState, error) {
	var info fs.FileInfo
	l, err := locate(f.root, c.Key)
	if err == nil {
		defer func() { _ = l.dir.Close() }() // closing a directory writes nothing
		info, err = l.lstat()
	}
	if isGone(err) {
		return undo.StateMissing, nil
	}
	if err != nil && isDenied(err) {
		return undo.StateRejected, nil
	}
	if err != nil {
		return "", err
	}
	content, rowErr := readSmall(l.dir, l.name, info, maxReplacedBytes)
	switch {
	// a regular file that cannot be read
	case rowErr != nil && rowErr.Code == CodeFile && info.Mode().IsRegular():
		return undo.StateRejected, nil
	case rowErr != nil:
		return undo.StateOther, nil
	case bytes.Equal(content, c.Before):
		if !dry { // a killed rollback may have renamed it without syncing the directory
			f.markDirty(c.Key)
		}
		return undo.StateBefore, nil
	case !bytes.Equal(content, c.After):
		return undo.StateOther, nil
	case dry && isDenied(unix.Access(filepath.Join(f.root.Name(), filepath.Dir(c.Key)), unix.W_OK)):
		return undo.StateRejected, nil
	case dry:
		return undo.StateAfter, nil
	}
	rowErr, err = f.replaceAt(l, c.Reversed(), info)
	switch {
	case err != nil:
		return "", err
	case rowErr != nil && rowErr.Code == CodeFile:
		return undo.StateRejected, nil
	case rowErr != nil:
		return undo.StateOther, nil
	}
	return undo.StateAfter, nil
}
