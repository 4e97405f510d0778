package auditlog

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"meridian/cluster/base/disk"
	"meridian/store/durable"
)

// preallocator keeps a spare file for each kind, allocated before it is needed, so that records can still be written
// after the disk has filled up.
type preallocator struct {
	dir       string
	fileBytes int64
	mu        sync.Mutex
}

func (s *preallocator) path(kind Kind) string { return filepath.Join(s.dir, "next-"+string(kind)) }

// claim renames the spare file of a kind to path and opens it. If there is no spare file, claim allocates one first.
func (s *preallocator) claim(kind Kind, path string) (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.ensureLocked(kind, allocateWithoutSync); err != nil {
		return nil, err
	}
	if err := os.Rename(s.path(kind), path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// ensure allocates the spare file of a kind unless it exists.
func (s *preallocator) ensure(kind Kind) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ensureLocked(kind, disk.Preallocate)
}

// ensureLocked creates the preallocated file for kind, unless that file exists.
func (s *preallocator) ensureLocked(kind Kind, allocate func(*os.File, int64) error) error {
	if _, err := os.Stat(s.path(kind)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return s.create(kind, func(f *os.File) error { return allocate(f, s.fileBytes) })
}

// allocateWithoutSync is disk.Preallocate for a file that requests wait for. Where it must write zeros, it leaves
// out their sync, which may stall.
func allocateWithoutSync(f *os.File, size int64) error {
	if err := disk.AllocateRange(f, 0, size); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	_, err := f.Write(make([]byte, size))
	return err
}

// recycle turns the obsolete file at path into the spare file of a kind, by zeroing it. On a full disk this is safer
// than deleting the file, because another writer could take the freed space.
func (s *preallocator) recycle(kind Kind, path string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.Rename(path, s.path(kind)+".new"); err != nil {
		return err
	}
	return s.create(kind, func(f *os.File) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		return disk.WriteZeros(f, max(info.Size(), s.fileBytes))
	})
}

// create prepares the spare file under a temporary name and then renames it, so that a spare file is always complete.
func (s *preallocator) create(kind Kind, prepare func(*os.File) error) error {
	tempPath := s.path(kind) + ".new"
	f, err := os.OpenFile(tempPath, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(prepare(f), f.Close()); err != nil {
		return errors.Join(err, os.Remove(tempPath))
	}
	return os.Rename(tempPath, s.path(kind))
}

// removeTempFiles removes the temporary files that a crash has left behind.
func (s *preallocator) removeTempFiles() (err error) {
	for _, kind := range Kinds {
		err = errors.Join(err, os.RemoveAll(s.path(kind)+".new"))
	}
	return errors.Join(err, durable.RemoveTempFiles(s.dir))
}
