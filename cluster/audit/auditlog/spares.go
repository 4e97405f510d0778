package auditlog

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"meridian/cluster/disk"
	"meridian/store/durable"
)

// spares are the next file of each kind, allocated before it is needed: a disk that is full then refuses no line.
type spares struct {
	dir   string
	bytes int64
	mu    sync.Mutex
}

func (s *spares) path(kind Kind) string { return filepath.Join(s.dir, "next-"+string(kind)) }

// take gives the spare of a kind its name, and opens it.
func (s *spares) take(kind Kind, path string) (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.allocate(kind); err != nil { // unless that was done in time
		return nil, err
	}
	if err := os.Rename(s.path(kind), path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// provide makes the spare of a kind unless it is there.
func (s *spares) provide(kind Kind) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.allocate(kind)
}

func (s *spares) allocate(kind Kind) error {
	if _, err := os.Stat(s.path(kind)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return s.make(kind, func(f *os.File) error { return disk.AllocateAhead(f, s.bytes) })
}

// recycle makes the spare of a kind of a file that is not needed any more. Room that is given back might not be had again.
func (s *spares) recycle(kind Kind, path string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.Rename(path, s.path(kind)+".new"); err != nil {
		return err
	}
	return s.make(kind, func(f *os.File) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		return disk.WriteZeros(f, max(info.Size(), s.bytes))
	})
}

// make has a spare appear whole or not at all.
func (s *spares) make(kind Kind, prepare func(*os.File) error) error {
	unfinished := s.path(kind) + ".new"
	f, err := os.OpenFile(unfinished, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(prepare(f), f.Close()); err != nil {
		return errors.Join(err, os.Remove(unfinished))
	}
	return os.Rename(unfinished, s.path(kind))
}

// sweep removes what a kill has left.
func (s *spares) sweep() (err error) {
	for _, kind := range Kinds {
		err = errors.Join(err, os.RemoveAll(s.path(kind)+".new"))
	}
	return errors.Join(err, durable.Sweep(s.dir))
}
