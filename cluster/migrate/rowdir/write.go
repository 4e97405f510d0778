package rowdir

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/store/durable"
)

// WriteBatchSize returns the number of files whose old content is synced to the undo log together.
func (f *Dir) WriteBatchSize() int { return 100 }

// Write replaces the files of the moved rows, after syncing their old content to the undo log. It changes the outcome
// to Failed if a file has been modified, may not be replaced or would be too long. With an output directory it writes
// the files of all rows there instead.
func (f *Dir) Write(_ context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	if f.out != nil {
		return f.writeOut(rows, outcomes)
	}
	var changes []undo.Change
	var indexes []int
	for i, row := range rows {
		if o := &outcomes[i]; o.Status == rowfile.Moved {
			file := row.Source.(*blobFile)
			after := file.newContent(o)
			if len(after) > maxReplacedBytes { // a rollback or verification could not read it
				*o = rowfile.Outcome{
					Status: rowfile.Failed, From: o.From,
					Err: rowfile.RowErrorf(
						CodeFile, "the new file would have %d bytes, more than the limit of %d", len(after),
						maxReplacedBytes,
					),
				}
				continue
			}
			changes = append(changes, undo.Change{Row: row.Number, Key: row.ID, Before: file.content, After: after})
			indexes = append(indexes, i)
		}
	}
	if err := f.undo.Append(changes...); err != nil {
		return err
	}
	if err := f.undo.Sync(); err != nil {
		return err
	}
	return eachFile(len(changes), func(i int) error {
		o := &outcomes[indexes[i]]
		rowErr, err := f.replace(changes[i], rows[indexes[i]].Source.(*blobFile).info)
		if rowErr != nil {
			*o = rowfile.Outcome{Status: rowfile.Failed, From: o.From, Err: rowErr}
		}
		return err
	})
}

// parallelWrites is the number of files written concurrently. A disk syncs many files almost as fast as one.
const parallelWrites = 16

// eachFile calls do concurrently for each index below files, and returns the first error. An error does not stop the
// remaining calls.
func eachFile(files int, do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(parallelWrites)
	for i := range files {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// markDirty records that the directory containing name must be synced.
func (f *Dir) markDirty(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dirty[path.Dir(name)] = true
}

// replace gives a file the content c.After if it still has c.Before.
func (f *Dir) replace(c undo.Change, info fs.FileInfo) (*rowfile.RowError, error) {
	l, err := locate(f.root, c.Key)
	if err != nil {
		return splitWriteError(c.Key, err)
	}
	defer func() { _ = l.dir.Close() }() // closing a directory writes nothing
	return f.replaceAt(l, c, info)
}

// replaceAt is replace for a file whose directory is open.
func (f *Dir) replaceAt(l location, c undo.Change, info fs.FileInfo) (*rowfile.RowError, error) {
	rowErr, err := f.tryReplace(l, c, info)
	if err != nil {
		return splitWriteError(c.Key, err)
	}
	return rowErr, nil
}

// splitWriteError separates the errors that fail only one row, a deleted file and a missing permission, from those
// that stop the run.
func splitWriteError(at string, err error) (*rowfile.RowError, error) {
	switch {
	case isGone(err):
		return rowfile.RowErrorf(rowfile.CodeChanged, "another writer deleted the file during the run"), nil
	case isDenied(err):
		return rowfile.RowErrorf(CodeFile, "cannot replace the file: %v", err), nil
	}
	return nil, fmt.Errorf("%s: %w", at, err)
}

// tryReplace writes a temporary file, checks that the original is unchanged, and renames the temporary file over it.
func (f *Dir) tryReplace(l location, c undo.Change, info fs.FileInfo) (*rowfile.RowError, error) {
	var errAttributes error
	temp, err := f.writeTemp(l, c.After, f.modTimeAfter(info), func(file *os.File) error {
		errAttributes = keepAttributes(file, l) // reported below, unless another writer is the cause
		return nil
	})
	if err != nil {
		return nil, err
	}
	current, err := l.lstat()
	if err != nil {
		return nil, errors.Join(err, l.dir.Remove(temp))
	}
	content, rowErr := readSmall(l.dir, l.name, current, maxReplacedBytes)
	if rowErr != nil || !bytes.Equal(content, c.Before) {
		return rowfile.RowErrorf(
			rowfile.CodeChanged, "another writer changed the file during the run; that change is kept",
		), l.dir.Remove(temp)
	}
	if errAttributes != nil {
		return rowfile.RowErrorf(CodeFile, "%v", errAttributes), l.dir.Remove(temp)
	}
	if err := l.dir.Rename(temp, l.name); err != nil {
		return nil, errors.Join(err, l.dir.Remove(temp))
	}
	f.markDirty(c.Key)
	return nil, nil
}

// writeOut writes the files of all rows, moved or not, and their context files to the output directory. Irregular and
// oversized files are left out.
func (f *Dir) writeOut(rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	for _, row := range rows {
		if row.Source.(*blobFile).content == nil {
			continue
		}
		if err := f.makeDir(path.Dir(row.ID)); err != nil {
			return err
		}
	}
	return eachFile(len(rows), func(i int) error {
		at := rows[i].ID
		file := rows[i].Source.(*blobFile)
		if file.content == nil {
			return nil
		}
		modTime := file.info.ModTime()
		if outcomes[i].Status == rowfile.Moved {
			modTime = f.modTimeAfter(file.info)
		}
		err := f.put(at, file.newContent(&outcomes[i]), file.info.Mode(), modTime)
		if err != nil || file.context == nil {
			return err
		}
		return f.put(at+contextSuffix, file.context.content, file.context.info.Mode(), file.context.info.ModTime())
	})
}

// put atomically writes a file in the output directory, with the attributes of its original.
func (f *Dir) put(at string, content []byte, mode fs.FileMode, modTime time.Time) error {
	l, err := locate(f.out, at)
	if err != nil {
		return err
	}
	defer func() { _ = l.dir.Close() }() // closing a directory writes nothing
	temp, err := f.writeTemp(l, content, modTime, func(file *os.File) error { return f.copyAttributes(file, at, mode) })
	if err == nil {
		f.markDirty(at)
		err = l.dir.Rename(temp, l.name)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	return nil
}

// makeDir creates a directory and its parents in the output, with the attributes that they have in the input plus full
// access for the owner. It is not safe for concurrent use.
func (f *Dir) makeDir(at string) error {
	if at == "." || isWithin(f.madeDir, at) {
		return nil
	}
	if err := f.makeDir(path.Dir(at)); err != nil {
		return err
	}
	if err := f.out.Mkdir(at, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f.markDirty(at)
	info, err := f.root.Lstat(at)
	if err != nil { // deleted from the input meanwhile
		return nil
	}
	dir, err := f.out.Open(at)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := f.copyAttributes(dir, at, info.Mode()); err != nil {
		return err
	}
	info, err = dir.Stat()
	if err != nil {
		return err
	}
	f.madeDir = at
	return dir.Chmod(info.Mode() | 0o700)
}

// isWithin reports whether a relative path is dir or lies below it.
func isWithin(at, dir string) bool { return strings.HasPrefix(at+"/", dir+"/") }

// writeTemp writes and syncs a temporary file next to l, and returns its name.
func (f *Dir) writeTemp(
	l location, content []byte, modTime time.Time, setAttributes func(*os.File) error,
) (string, error) {
	temp := f.tempName(l.name)
	if err := l.dir.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	file, err := l.dir.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = file.Write(content)
	if err == nil {
		err = l.dir.Chtimes(temp, time.Time{}, modTime)
	}
	if err == nil {
		err = setAttributes(file)
	}
	if err == nil {
		err = durable.Sync(file)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return "", errors.Join(err, l.dir.Remove(temp))
	}
	return temp, nil
}

// tempName returns the temporary name for a file. It is the same on every start of a run, so that kills do not
// accumulate temporary files, and it differs between runs.
func (f *Dir) tempName(name string) string {
	sum := sha256.Sum256([]byte(f.runID + "\x00" + path.Base(name)))
	return path.Join(path.Dir(name), tempPrefix+hex.EncodeToString(sum[:8]))
}
