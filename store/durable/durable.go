package durable

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/google/renameio/v2"
)

// Sync flushes a file to disk. It is a variable so that tests can observe which files are synced, and in which order.
// WriteFile and WriteSecret use it only for the directory.
var Sync = (*os.File).Sync

// SyncDir flushes a directory to disk, which makes the creation, renaming and removal of its files durable.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrPermission) {
		// A write-only directory cannot be opened, but a file in it gives access to its file system.
		if inside, createErr := os.CreateTemp(dir, ".sync-"); createErr == nil {
			return errors.Join(os.Remove(inside.Name()), syncFileSystem(inside), inside.Close())
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(Sync(f), f.Close())
}

// SyncFileSystems flushes the file systems that contain the paths, including the changes of other programs.
func SyncFileSystems(paths ...string) error {
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(syncFileSystem(f), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// MkdirAll is like os.MkdirAll, but the directories that it creates are durable.
func MkdirAll(dir string, mode os.FileMode) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return os.MkdirAll(dir, mode)
	}
	if err := MkdirAll(parent, mode); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	return SyncDir(parent)
}

// WriteFile writes a file atomically and durably. A new file gets mode, regardless of the umask. If WriteFile replaces
// a file, the new file keeps the old file's mode.
func WriteFile(path string, content []byte, mode os.FileMode) error {
	return replace(path, writing(content), renameio.WithPermissions(mode), renameio.WithExistingPermissions())
}

// WriteSecret is WriteFile for a file that only its owner may read, whatever the mode of the file that it replaces.
func WriteSecret(path string, content []byte) error {
	return StreamSecret(path, writing(content))
}

// StreamSecret is WriteSecret for content that write produces. If write fails, the file at path stays as it was.
func StreamSecret(path string, write func(io.Writer) error) error {
	return replace(path, write, renameio.WithPermissions(0o600))
}

// writing returns a function that writes content.
func writing(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}

// replace replaces the file at path with the content that write produces. It ignores the umask.
func replace(path string, write func(io.Writer) error, mode ...renameio.Option) error {
	options := append(mode, renameio.WithTempDir(filepath.Dir(path)), renameio.IgnoreUmask())
	file, err := renameio.NewPendingFile(path, options...)
	if err != nil {
		return err
	}
	defer file.Cleanup() // It does nothing after a successful rename.
	if err := write(file); err != nil {
		return err
	}
	if err := file.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// tempFileName matches the temporary files of renameio: a dot, the target's name, and a random 63-bit number. No date
// in a file name has that many digits.
var tempFileName = regexp.MustCompile(`^\..*[0-9]{15}$`)

// RemoveTempFiles removes the temporary files that an interrupted WriteFile left in a directory: every regular file
// whose name starts with a dot and ends in 15 digits. No write to that directory may be in progress.
func RemoveTempFiles(dir string) error {
	return removeMatching(dir, tempFileName)
}

// RemoveTempFilesOf is like RemoveTempFiles, but only for the writes of one file. Other files in its directory may be
// written meanwhile.
func RemoveTempFilesOf(path string) error {
	name := regexp.MustCompile(`^\.` + regexp.QuoteMeta(filepath.Base(path)) + `[0-9]{15,19}$`)
	return removeMatching(filepath.Dir(path), name)
}

func removeMatching(dir string, name *regexp.Regexp) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type().IsRegular() && name.MatchString(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
