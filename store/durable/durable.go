package durable

import (
	"errors"
	"os"
	"path/filepath"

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
