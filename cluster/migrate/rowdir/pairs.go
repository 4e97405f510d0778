package rowdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto/blobtext"
)

// Pair reads the files of a folder and those that a run over a shard of it has written into another one side by
// side. Both are open. A file that the run did not write, because it is no regular one or too long, is there without another.
func Pair(before, after *Folder, shard migrate.Shard) migrate.Pairs {
	after.most = maxReplaced
	return &twoFolders{before, after, shard}
}

type twoFolders struct {
	before, after *Folder
	shard         migrate.Shard
}

func (p *twoFolders) Next(ctx context.Context) (before, after *rowfile.Row, err error) {
	for before, err = p.before.Next(ctx); err == nil && !p.shard.Has(before); {
		before, err = p.before.Next(ctx)
	}
	if err != nil && err != io.EOF {
		return nil, nil, err
	}
	if err == nil && before.Carried.(*folderFile).content == nil {
		return before, before, nil
	}
	after, afterErr := p.after.Next(ctx)
	switch {
	case afterErr != nil && afterErr != io.EOF:
		return nil, nil, afterErr
	case err == io.EOF && afterErr == io.EOF:
		return nil, nil, io.EOF
	case err == io.EOF:
		return nil, nil, fmt.Errorf("%w: only the output has %q", migrate.ErrRowMismatch, after.ID)
	case afterErr == io.EOF:
		return nil, nil, fmt.Errorf("%w: only the input has %q", migrate.ErrRowMismatch, before.ID)
	case before.ID != after.ID:
		return nil, nil, fmt.Errorf("%w: where the input has %q the output has %q", migrate.ErrRowMismatch, before.ID, after.ID)
	case before.Fault == nil && after.Fault != nil: // the other way round the run left it as it was, as a file whose context is a link
		return nil, nil, fmt.Errorf("%w: of %q only the input can be read: %s", migrate.ErrRowMismatch, before.ID, after.Fault.Reason)
	}
	return before, after, nil
}

// Pairs begins to read what a run in place has changed. The folder has to be open, and the undo file of a run over it. A file
// that cannot be read is an error; one whose context cannot be read any more counts as changed.
func (f *Folder) Pairs(undo migrate.UndoFile) (*migrate.UndoPairs, error) {
	return migrate.PairUndo(undo, f.replaced)
}

// replaced says what is where changes were made.
func (f *Folder) replaced(ctx context.Context, changes []migrate.Change) (found []migrate.CurrentRow, err error) {
	for _, c := range changes {
		if err := ctx.Err(); err != nil {
			return found, err
		}
		now, err := f.now(c.Key)
		if err != nil {
			return found, err
		}
		r := migrate.CurrentRow{State: migrate.StateOther}
		switch {
		case now != nil && bytes.Equal(now, c.Before):
			r.State = migrate.StateBefore
		case now != nil && bytes.Equal(now, c.After):
			r.Before, r.After = f.pair(c)
			if r.Before != nil {
				r.State = migrate.StateAfter
			}
		}
		found = append(found, r)
	}
	return found, nil
}

// now is what a file holds, nil if there is none that a run could have written.
func (f *Folder) now(at string) ([]byte, error) {
	info, err := f.root.Lstat(at)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	content, refused := readSmall(f.root, at, info, maxReplaced)
	if refused != nil && refused.Code == FaultFile && info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: %s", at, refused.Reason)
	}
	return content, nil
}

// pair makes rows of a change; nil if its blobs or the context beside the file cannot be read.
func (f *Folder) pair(c migrate.Change) (before, after *rowfile.Row) {
	row := rowfile.Row{Number: c.Row, ID: c.Key, Context: f.cfg.Context}
	if f.readContext(&row, &folderFile{}) != nil {
		return nil, nil
	}
	was := row
	is := row
	var err, errAfter error
	was.Blob, _, err = blobtext.ParseFile(c.Before)
	is.Blob, _, errAfter = blobtext.ParseFile(c.After)
	if err != nil || errAfter != nil {
		return nil, nil
	}
	return &was, &is
}
