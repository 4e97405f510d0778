package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"meridian/cluster/disk"
	"meridian/store/durable"
)

// syncBytes is after how many a file is synced: a node on the same disk would else wait for all of it at the end.
const syncBytes = 2 << 20

// Partial is a file that gets its name once it is whole. What a killed writer leaves, the next one takes over.
type Partial struct {
	file     *os.File
	room     func() error // says why no more may be written
	unsynced int
	named    bool
}

// Begin makes the partial file for a path. The caller closes it.
func Begin(path string) (*Partial, error) {
	f, err := os.OpenFile(filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".partial"), os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, fmt.Errorf("can't write in %s: %w", filepath.Dir(path), errors.Unwrap(err))
	}
	if !disk.TryLock(f) {
		err = fmt.Errorf("another process is writing %s: wait for it", path)
	} else {
		err = f.Truncate(0)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Partial{file: f, room: func() error { return nil }}, nil
}

func (p *Partial) Write(b []byte) (int, error) {
	p.unsynced += len(b)
	if p.unsynced >= syncBytes {
		p.unsynced = 0
		if err := cmp.Or(durable.Sync(p.file), p.room()); err != nil {
			return 0, err
		}
	}
	return p.file.Write(b)
}

// Commit puts it on disk under a name in the same folder.
func (p *Partial) Commit(path string) error {
	if err := durable.Sync(p.file); err != nil {
		return err
	}
	if err := os.Rename(p.file.Name(), path); err != nil {
		return err
	}
	p.named = true
	return durable.SyncDir(filepath.Dir(path))
}

// Close removes it unless it was committed.
func (p *Partial) Close() error {
	if p.named {
		return p.file.Close()
	}
	return errors.Join(os.Remove(p.file.Name()), p.file.Close())
}

// Replaceable refuses to put a backup in the place of anything but an earlier one of its kind.
func Replaceable(path string, by Origin) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is no plain file: name one, or - for stdout", path)
	case info.Size() == 0:
		return nil
	}
	switch old, err := ManifestIn(path); {
	case errors.As(err, new(Flaw)):
		return fmt.Errorf("%s is there, and no backup that this build reads: name another file, or remove it", path)
	case err != nil:
		return err
	case old.DataEpoch != by.DataEpoch:
		return fmt.Errorf("%s is a backup of another region, or from before a restore: name another file, or move it away", path)
	case by.Before(old.Origin):
		return fmt.Errorf("%s is a newer backup than this node can give: name another file", path)
	}
	return nil
}

// ManifestIn reads the manifest of a file.
func ManifestIn(path string) (*Manifest, error) {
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
