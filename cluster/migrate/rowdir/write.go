package rowdir

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
)

// WriteBatchSize is how many files have their old content made safe at once before they are replaced.
func (f *Folder) WriteBatchSize() int { return 100 }

// Write replaces files, or writes them into the other folder.
func (f *Folder) Write(_ context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	if f.out != nil {
		return f.writeOut(rows, outcomes)
	}
	var changes []migrate.Change
	var places []int
	for i, row := range rows {
		if o := &outcomes[i]; o.Status == rowfile.Moved {
			file := row.Carried.(*folderFile)
			after := file.after(o)
			if len(after) > maxReplaced { // nobody could look at it again
				*o = rowfile.Outcome{Status: rowfile.Failed, From: o.From, Fault: rowfile.FaultOf(FaultFile, "it would have %d bytes, and %d are the most", len(after), maxReplaced)}
				continue
			}
			changes = append(changes, migrate.Change{Row: row.Number, Key: row.ID, Before: file.content, After: after})
			places = append(places, i)
		}
	}
	if err := f.undo.Append(changes...); err != nil {
		return err
	}
	if err := f.undo.Sync(); err != nil {
		return err
	}
	return eachFile(len(changes), func(i int) error {
		o := &outcomes[places[i]]
		refused, err := f.replace(changes[i], rows[places[i]].Carried.(*folderFile).info)
		if refused != nil {
			*o = rowfile.Outcome{Status: rowfile.Failed, From: o.From, Fault: refused}
		}
		return err
	})
}

// filesAtOnce is how many files are written at a time: a disk makes many safe in little more time than one.
const filesAtOnce = 16

// eachFile does something for each of so many files.
func eachFile(files int, do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(filesAtOnce)
	for i := range files {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// changed notes that a name has to be synced.
func (f *Folder) changed(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dirty[path.Dir(name)] = true
}

// replace makes After of a file that is still Before. info says what else it is.
func (f *Folder) replace(c migrate.Change, info fs.FileInfo) (*rowfile.RowError, error) {
	refused, err := f.tryReplace(c, info)
	if err != nil && denied(err) {
		return rowfile.FaultOf(FaultFile, "it cannot be replaced: %v", err), nil
	}
	return refused, err
}

func (f *Folder) tryReplace(c migrate.Change, info fs.FileInfo) (*rowfile.RowError, error) {
	made, refused, err := f.writeBeside(f.root, c.Key, c.After, info, true)
	if refused != nil || err != nil {
		return refused, err
	}
	now, err := f.root.Lstat(c.Key)
	if errors.Is(err, fs.ErrNotExist) {
		return rowfile.FaultOf(rowfile.FaultChanged, "another writer deleted it meanwhile"), f.root.Remove(made)
	}
	if err != nil {
		return nil, err
	}
	if content, refused := readSmall(f.root, c.Key, now, maxReplaced); refused != nil || !bytes.Equal(content, c.Before) {
		return rowfile.FaultOf(rowfile.FaultChanged, "another writer changed it meanwhile; that stays"), f.root.Remove(made)
	}
	if err := f.root.Rename(made, c.Key); err != nil {
		return nil, errors.Join(err, f.root.Remove(made))
	}
	f.changed(c.Key)
	return nil, nil
}

// writeOut writes the files of all rows, as they are after the move, with the files of their contexts. What is no regular
// file, or too long, is not there.
func (f *Folder) writeOut(rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	for _, row := range rows {
		if row.Carried.(*folderFile).content == nil {
			continue
		}
		if err := f.makeFolder(path.Dir(row.ID)); err != nil {
			return err
		}
	}
	return eachFile(len(rows), func(i int) error {
		at := rows[i].ID
		file := rows[i].Carried.(*folderFile)
		if file.content == nil {
			return nil
		}
		if err := f.put(at, file.after(&outcomes[i]), file.info); err != nil || file.context == nil {
			return err
		}
		return f.put(at+contextEnd, file.context.content, file.context.info)
	})
}

// put writes a file of the output.
func (f *Folder) put(at string, content []byte, like fs.FileInfo) error {
	made, _, err := f.writeBeside(f.out, at, content, like, false)
	if err != nil {
		return err
	}
	f.changed(at)
	return f.out.Rename(made, at)
}

// makeFolder makes a folder of the output and those above it, with the modes and owners that they have in the input.
func (f *Folder) makeFolder(at string) error {
	if at == "." || f.dirty[at] {
		return nil
	}
	if err := f.makeFolder(path.Dir(at)); err != nil {
		return err
	}
	if err := f.out.Mkdir(at, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f.changed(at)
	info, err := f.root.Lstat(at)
	if err != nil { // it is gone by now
		return nil
	}
	if is, ok := info.Sys().(*syscall.Stat_t); ok {
		_ = f.out.Lchown(at, int(is.Uid), int(is.Gid)) // who may not give it away keeps it, as with files
	}
	return f.out.Chmod(at, info.Mode()&keptModes|0o700) // no umask, but the run has to get in
}

// writeBeside writes a file that is to take a name, on disk with mode, owner and time of change of another, and returns
// the name that it has until then. An owner that cannot be given is refused where it has to be kept.
func (f *Folder) writeBeside(root *os.Root, name string, content []byte, like fs.FileInfo, keepOwner bool) (made string, refused *rowfile.RowError, err error) {
	made = f.newName(name)
	if err := root.Remove(made); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", nil, err
	}
	file, err := root.OpenFile(made, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", nil, err
	}
	_, err = file.Write(content)
	if err == nil {
		refused, err = beLike(file, like, keepOwner)
	}
	if err == nil && refused == nil {
		err = root.Chtimes(made, time.Time{}, like.ModTime())
	}
	if err == nil && refused == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil || refused != nil {
		return "", refused, errors.Join(err, root.Remove(made))
	}
	return made, nil, nil
}

// newName is the name of a file until it takes another one. It is the same at each start of a run, so that a kill leaves no
// heap of them, and another run over the folder has another.
func (f *Folder) newName(name string) string {
	sum := sha256.Sum256([]byte(f.run + "\x00" + path.Base(name)))
	return path.Join(path.Dir(name), newPrefix+hex.EncodeToString(sum[:8]))
}

// beLike gives a file owner, group and mode of another.
func beLike(file *os.File, like fs.FileInfo, keepOwner bool) (*rowfile.RowError, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	is, isOK := info.Sys().(*syscall.Stat_t)
	want, wantOK := like.Sys().(*syscall.Stat_t)
	if isOK && wantOK && (is.Uid != want.Uid || is.Gid != want.Gid) {
		err := file.Chown(int(want.Uid), int(want.Gid))
		if err != nil && keepOwner {
			return rowfile.FaultOf(FaultFile, "its owner and group cannot be kept: %v", err), nil
		}
	}
	return nil, file.Chmod(like.Mode() & keptModes)
}

// keptModes is what is kept of a mode.
const keptModes = fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky
