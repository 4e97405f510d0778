package durable

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"

	"github.com/google/renameio/v2"
)

// Sync flushes a file to disk. It is a variable so that tests can observe which files are synced, and in which order.
var Sync = (*os.File).Sync

// SyncDir flushes a directory to disk, which makes the creation, renaming and removal of its files durable.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(Sync(f), f.Close())
}

// WriteFile writes a file atomically and durably. If it replaces a file, the new file keeps the old file's mode.
func WriteFile(path string, content []byte, mode os.FileMode) error {
	dir := filepath.Dir(path)
	if err := renameio.WriteFile(path, content, mode, renameio.WithTempDir(dir), renameio.IgnoreUmask()); err != nil {
		return err
	}
	return SyncDir(dir)
}

// tempFileName matches the temporary files of renameio: a dot, the target's name, and a random 63-bit number. No date
// in a file name has that many digits.
var tempFileName = regexp.MustCompile(`^\..*[0-9]{15}$`)

// RemoveTempFiles removes the temporary files that an interrupted WriteFile left in a directory. No write to that
// directory may be in progress.
func RemoveTempFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type().IsRegular() && tempFileName.MatchString(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
