package durable

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"

	"github.com/google/renameio/v2"
)

// Sync puts the content of a file on disk. It is a variable for tests, which want to know what is synced, and when.
var Sync = (*os.File).Sync

// SyncDir puts the names in a folder on disk: new and changed ones, and that others are gone.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(Sync(f), f.Close())
}

// WriteFile puts a file on disk under its name, whole or not at all. One that it replaces passes its mode on.
func WriteFile(path string, content []byte, mode os.FileMode) error {
	dir := filepath.Dir(path)
	if err := renameio.WriteFile(path, content, mode, renameio.WithTempDir(dir), renameio.IgnoreUmask()); err != nil {
		return err
	}
	return SyncDir(dir)
}

// temporary is a name that renameio gives: a dot, the file's own, and 63 random bits. No date has as many digits.
var temporary = regexp.MustCompile(`^\..*[0-9]{15}$`)

// Sweep removes what WriteFile has left in a folder when it was killed. Nobody may be writing there.
func Sweep(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type().IsRegular() && temporary.MatchString(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
