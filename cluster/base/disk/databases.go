package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// Databases notices that another program has removed or replaced a database which the node has open. Writes to such a
// file still succeed, but are lost when the process ends. The zero value tracks no file.
type Databases struct {
	mu        sync.Mutex
	files     map[string]fs.FileInfo // by path
	replacing bool
	lost      atomic.Pointer[error]
}

// Track records which file is at path now. The node must have that file open.
func (d *Databases) Track(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.files == nil {
		d.files = make(map[string]fs.FileInfo)
	}
	d.files[path] = info
	return nil
}

// SetReplacing suspends the checks while the node itself replaces a database.
func (d *Databases) SetReplacing(replacing bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replacing = replacing
}

// Check returns an error, in which "it" is the node, if a path no longer leads to its database. It makes one stat call
// for each. Other failures of that call are left to the probes and writes to report.
func (d *Databases) Check() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.replacing {
		return d.Lost()
	}
	for _, path := range slices.Sorted(maps.Keys(d.files)) {
		info, err := os.Stat(path)
		isGone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ESTALE)
		if isGone || err == nil && !os.SameFile(info, d.files[path]) {
			d.lost.Store(new(fmt.Errorf("its database %s was removed or replaced. The process may hold the last copy, "+
				"so save that first, before any restart: meridian backup save FILE", path)))
			return d.Lost()
		}
	}
	d.lost.Store(nil)
	return nil
}

// Lost returns the result of the last Check. It does not wait for the disk.
func (d *Databases) Lost() error {
	if err := d.lost.Load(); err != nil {
		return *err
	}
	return nil
}
