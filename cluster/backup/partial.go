package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"

	"meridian/cluster/base/disk"
	"meridian/store/durable"
)

// syncBytes is the number of bytes between syncs of a partial file. One large sync at the end would stall a node that
// uses the same disk.
const syncBytes = 2 << 20

// PartialFile is a hidden temporary file that gets its final name only when it is complete. The temporary name is
// fixed, so the next writer reuses the file that a crashed writer has left.
type PartialFile struct {
	file       *disk.LockedFile
	checkSpace func() error // returns an error if there is too little free space to continue
	unsynced   int
	committed  bool
}

// CreatePartial creates and locks the partial file for path, and empties one that was left behind. It fails if another
// writer holds the lock. The caller must close the result.
func CreatePartial(path string) (*PartialFile, error) {
	tempPath := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".partial")
	f, err := os.OpenFile(tempPath, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot write to %s: %w", filepath.Dir(path), errors.Unwrap(err))
	}
	locked, err := disk.TryLock(f, disk.Exclusive)
	if err != nil {
		return nil, fmt.Errorf("another process is writing %s: wait for it to finish", path)
	}
	if err := locked.Truncate(0); err != nil {
		return nil, errors.Join(err, locked.Close())
	}
	return &PartialFile{file: locked, checkSpace: func() error { return nil }}, nil
}

// Write appends to the file. At regular intervals it syncs the file and checks the free space.
func (p *PartialFile) Write(b []byte) (int, error) {
	p.unsynced += len(b)
	if p.unsynced >= syncBytes {
		p.unsynced = 0
		if err := cmp.Or(durable.Sync(p.file.File), p.checkSpace()); err != nil {
			return 0, err
		}
	}
	return p.file.Write(b)
}

// reset empties the file for another attempt.
func (p *PartialFile) reset() error {
	p.unsynced = 0
	_, err := p.file.Seek(0, io.SeekStart)
	return cmp.Or(err, p.file.Truncate(0))
}

// ReadBack syncs the file, and returns a reader of its content as the device has it.
func (p *PartialFile) ReadBack() (io.Reader, error) {
	return io.NewSectionReader(p.file, 0, math.MaxInt64), disk.SyncAndDropCache(p.file.File)
}

// Commit syncs the file and renames it to path, which must be in the same directory. It replaces any file at path. The
// caller must still call Close.
func (p *PartialFile) Commit(path string) error {
	if err := durable.Sync(p.file.File); err != nil {
		return err
	}
	if err := os.Rename(p.file.Name(), path); err != nil {
		return err
	}
	p.committed = true
	return durable.SyncDir(filepath.Dir(path))
}

// Close closes the file, and removes it unless it was committed.
func (p *PartialFile) Close() error {
	if p.committed {
		return p.file.Close()
	}
	return errors.Join(os.Remove(p.file.Name()), p.file.Close())
}

// CheckReplaceable returns an error unless a backup with the given origin may be saved at path. That is allowed if path
// does not exist, is an empty file, or is a backup of the same data epoch that is not newer.
func CheckReplaceable(path string, replacement Origin) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file: specify a regular file, or - for stdout", path)
	case info.Size() == 0:
		return nil
	}
	switch old, err := ReadManifest(path); {
	case errors.As(err, new(InvalidFileError)):
		return fmt.Errorf(
			"%s exists and is not a backup that this build can read: choose another file, or remove it", path)
	case err != nil:
		return err
	case old.DataEpoch != replacement.DataEpoch:
		return fmt.Errorf(
			"%s is a backup of another region, or from before a restore: choose another file, or move it away", path)
	case replacement.Before(old.Origin):
		return fmt.Errorf("%s is a newer backup than this node can provide: choose another file", path)
	}
	return nil
}

// ReadManifest reads the manifest of the backup at path, without authenticating it.
func ReadManifest(path string) (*Manifest, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := NewReader(context.Background(), f)
	if err != nil {
		return nil, err
	}
	return &r.Manifest, nil
}
