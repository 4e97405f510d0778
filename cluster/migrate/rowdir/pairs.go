package rowdir

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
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

// Pairs returns the files that an in-place run has changed, according to its undo log. The directory must be open. A
// file that may not be read ends the iteration with an error.
func (f *Dir) Pairs(undoLog undo.File) (*undo.Pairs, error) {
	return undo.OpenPairs(undoLog, f.currentRows)
}

// currentRows returns the current state of the changed files.
func (f *Dir) currentRows(ctx context.Context, changes []undo.Change) (found []undo.CurrentRow, err error) {
	for _, c := range changes {
		if err := ctx.Err(); err != nil {
			return found, err
		}
		r, err := f.currentRow(c)
		if err != nil {
			return found, err
		}
		found = append(found, r)
	}
	return found, nil
}

// currentRow returns the current state of a changed file. An empty file counts as missing.
func (f *Dir) currentRow(c undo.Change) (undo.CurrentRow, error) {
	l, info, err := f.parents.lstat(c.Key)
	if isGone(err) || err == nil && info.Mode().IsRegular() && info.Size() == 0 {
		return undo.CurrentRow{State: undo.StateMissing}, nil
	}
	if err != nil {
		return undo.CurrentRow{}, fmt.Errorf("%s: %w", c.Key, err)
	}
	file := &blobFile{dir: f, path: c.Key, info: info}
	row := &rowfile.Row{Number: c.Row, ID: c.Key, Context: f.cfg.Context, To: f.cfg.To, Source: file}
	row.Err = f.read(row, l, file, maxReplacedBytes)
	r := undo.CurrentRow{State: undo.StateOther, Now: row}
	switch {
	case row.Err != nil && row.Err.Code == CodeFile && info.Mode().IsRegular():
		return r, fmt.Errorf("%s: %s", c.Key, row.Err.Reason)
	case len(file.content) == 0:
	case bytes.Equal(file.content, c.Before):
		r.State = undo.StateBefore
	case bytes.Equal(file.content, c.After):
		r.State = undo.StateAfter
		r.Before = &rowfile.Row{Number: c.Row, ID: c.Key, Context: row.Context}
		r.Before.Blob, _, err = rowfile.ParseFile(c.Before)
	default:
		r.IsMisencoded = undo.IsMisencoded(file.content, c.After, &f.blobs)
	}
	return r, err
}
