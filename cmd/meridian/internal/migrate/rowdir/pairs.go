package rowdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/cmd/meridian/internal/migrate/undo"
	"meridian/crypto/blobtext"
)

// Pair pairs the files of a shard of a directory with those that a run wrote to another directory. Both must be open. A
// file that the run did not write, because it is irregular or too long, is paired with itself.
func Pair(before, after *Dir, shard migrate.Shard) migrate.Pairs {
	after.maxBytes = maxReplacedBytes
	return &dirPairs{before, after, shard}
}

type dirPairs struct {
	before, after *Dir
	shard         migrate.Shard
}

// Next returns the shard's next input file and its output file, or io.EOF when both directories end. An input file
// without content is paired with itself. Next returns ErrRowMismatch if only one side has a file, or if a file is
// readable only in the input.
func (p *dirPairs) Next(ctx context.Context) (before, after *rowfile.Row, err error) {
	for before, err = p.before.Next(ctx); err == nil && !p.shard.Has(before); {
		before, err = p.before.Next(ctx)
	}
	if err != nil && err != io.EOF {
		return nil, nil, err
	}
	if err == nil && before.Source.(*blobFile).content == nil {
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
		return nil, nil, fmt.Errorf(
			"%w: the input has %q where the output has %q", migrate.ErrRowMismatch, before.ID, after.ID,
		)
	case before.Err == nil && after.Err != nil: // the reverse is possible, as when a context file is a link
		return nil, nil, fmt.Errorf(
			"%w: %q is readable in the input but not in the output: %s", migrate.ErrRowMismatch, before.ID,
			after.Err.Reason,
		)
	}
	return before, after, nil
}

// Pairs returns the files that an in-place run has changed, according to its undo log. The directory must be open. An
// unreadable file ends the iteration with an error. A file whose context has become unreadable counts as changed by
// another writer.
func (f *Dir) Pairs(undoLog undo.File) (*undo.Pairs, error) {
	return undo.OpenPairs(undoLog, f.currentRows)
}

// currentRows returns the current state of the changed files.
func (f *Dir) currentRows(ctx context.Context, changes []undo.Change) (found []undo.CurrentRow, err error) {
	for _, c := range changes {
		if err := ctx.Err(); err != nil {
			return found, err
		}
		content, err := f.currentContent(c.Key)
		if err != nil {
			return found, err
		}
		r := undo.CurrentRow{State: undo.StateOther}
		switch {
		case content != nil && bytes.Equal(content, c.Before):
			r.State = undo.StateBefore
		case content != nil && bytes.Equal(content, c.After):
			r.Before, r.After = f.pair(c)
			if r.Before != nil {
				r.State = undo.StateAfter
			}
		}
		found = append(found, r)
	}
	return found, nil
}

// currentContent returns a file's content, or nil if the path is not a file that a run could have written.
func (f *Dir) currentContent(at string) ([]byte, error) {
	info, err := f.root.Lstat(at)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	content, rowErr := readSmall(f.root, at, info, maxReplacedBytes)
	if rowErr != nil && rowErr.Code == CodeFile && info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: %s", at, rowErr.Reason)
	}
	return content, nil
}

// pair returns the rows before and after a change, or nil if a blob or the context file cannot be read.
func (f *Dir) pair(c undo.Change) (before, after *rowfile.Row) {
	row := rowfile.Row{Number: c.Row, ID: c.Key, Context: f.cfg.Context}
	if f.readContext(&row, &blobFile{}) != nil {
		return nil, nil
	}
	oldRow := row
	newRow := row
	var err, errAfter error
	oldRow.Blob, _, err = blobtext.ParseFile(c.Before)
	newRow.Blob, _, errAfter = blobtext.ParseFile(c.After)
	if err != nil || errAfter != nil {
		return nil, nil
	}
	return &oldRow, &newRow
}
