package crypt

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/filemeta"
	"meridian/store/durable"
)

// replacementPrefix starts the name of the temporary file that replaces a file.
const replacementPrefix = ".meridian-reencrypt-"

var (
	errFileChanged = errors.New("another program changed the file meanwhile, and that change is kept")
	errFileBusy    = errors.New("another run is re-encrypting the file")
)

// replaceableFile is an open regular file that can be replaced atomically.
type replaceableFile struct {
	*os.File
	opened unix.Stat_t
	dir    string
	// tempPath is the same in every run, so that a run finds the leftover of a crash. Only the process that has locked
	// the temporary file renames or removes it.
	tempPath     string
	keepsModTime bool
}

// openReplaceable opens a file, or the target of a symbolic link.
func openReplaceable(path string) (*replaceableFile, error) {
	if strings.HasPrefix(filepath.Base(path), replacementPrefix) {
		return nil, errors.New("it is a temporary file of this command; delete it if no run is in progress")
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // a named pipe would block
	if err != nil {
		return nil, err
	}
	f := &replaceableFile{File: file, dir: filepath.Dir(path)}
	sum := sha256.Sum256([]byte(filepath.Base(path)))
	f.tempPath = filepath.Join(f.dir, fmt.Sprintf("%s%x", replacementPrefix, sum[:8]))
	err = unix.Fstat(int(file.Fd()), &f.opened)
	if err == nil && f.opened.Mode&unix.S_IFMT != unix.S_IFREG {
		err = errors.New("it is not a regular file")
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return f, nil
}

// checkReplaceable makes the checks that need no write.
func (f *replaceableFile) checkReplaceable() error {
	if f.opened.Nlink > 1 {
		return fmt.Errorf("it has %d hard links, and the others would keep the old key; replace them with copies",
			f.opened.Nlink)
	}
	if err := unix.Faccessat(unix.AT_FDCWD, f.dir, unix.R_OK|unix.W_OK, unix.AT_EACCESS); err != nil {
		return fmt.Errorf("cannot read and write its directory: %w", err)
	}
	return nil
}

// keep leaves the file as it is, and completes the work of a run that was killed before or after its rename.
func (f *replaceableFile) keep() error {
	if err := f.removeLeftover(); err != nil {
		return err
	}
	return durable.SyncDir(f.dir)
}

// replace durably gives the file the content that write produces, unless the file has changed since it was opened.
func (f *replaceableFile) replace(write func(io.Writer) error) error {
	if err := f.removeLeftover(); err != nil {
		return err
	}
	temp, err := f.lockTemp(os.O_WRONLY | os.O_CREATE | os.O_EXCL)
	if err != nil {
		return err
	}
	defer temp.Close() // the sync reports the errors of writing
	err = f.fill(temp.File, write)
	if !temp.IsAtPath() {
		return errors.New("another program removed the temporary file")
	}
	if err == nil {
		err = f.checkUnchanged()
	}
	if err == nil {
		err = os.Rename(f.tempPath, f.Name())
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.tempPath))
	}
	if err := durable.SyncDir(f.dir); err != nil {
		return fmt.Errorf("the file was replaced, but a crash could undo that: %w", err)
	}
	return nil
}

// lockTemp opens and locks the temporary file.
func (f *replaceableFile) lockTemp(flags int) (*disk.LockedFile, error) {
	var temp *disk.LockedFile
	file, err := os.OpenFile(f.tempPath, flags|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
	if err == nil {
		temp, err = disk.TryLock(file, disk.Exclusive)
	}
	if errors.Is(err, fs.ErrExist) || errors.Is(err, disk.ErrLocked) {
		return nil, errFileBusy
	}
	return temp, err
}

// removeLeftover removes the temporary file of a run that was killed.
func (f *replaceableFile) removeLeftover() error {
	temp, err := f.lockTemp(os.O_WRONLY) // NFS locks only a file that is open for writing
	if errors.Is(err, fs.ErrPermission) {
		temp, err = f.lockTemp(os.O_RDONLY)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer temp.Close()
	if temp.Unenforced != nil {
		return fmt.Errorf("cannot lock %s (%w); delete it if no other run is in progress", f.tempPath, temp.Unenforced)
	}
	return os.Remove(f.tempPath)
}

// fill writes and syncs the temporary file, with the attributes of f.
func (f *replaceableFile) fill(temp *os.File, write func(io.Writer) error) error {
	if err := write(temp); err != nil {
		return err
	}
	modTime := time.Unix(f.opened.Mtim.Unix())
	if !f.keepsModTime {
		modTime = filemeta.NextModTime(modTime)
	}
	if err := os.Chtimes(f.tempPath, time.Time{}, modTime); err != nil {
		return err
	}
	if err := filemeta.Copy(temp, f.File); err != nil {
		return err
	}
	return durable.Sync(temp)
}

// checkUnchanged fails if the file was modified, replaced or deleted after it was opened.
func (f *replaceableFile) checkUnchanged() error {
	var now unix.Stat_t
	switch err := unix.Lstat(f.Name(), &now); {
	case errors.Is(err, fs.ErrNotExist):
		return errFileChanged
	case err != nil:
		return err
	case now.Dev != f.opened.Dev, now.Ino != f.opened.Ino, now.Size != f.opened.Size, now.Ctim != f.opened.Ctim:
		return errFileChanged
	}
	return nil
}
