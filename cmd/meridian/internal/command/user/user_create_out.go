package user

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"meridian/cmd/meridian/internal/outfile"
)

const maxSettingsBytes = 1 << 20

var errDirectoryLocked = errors.New("another command has locked the directory")

// settingsFile is the file that --out names.
type settingsFile struct {
	path    string
	content []byte   // as it was before this command
	lock    *os.File // the directory, so that no concurrent run fills the file meanwhile
}

// openSettingsFile locks the directory of a file, and reads the file if it exists. The caller closes the lock.
func openSettingsFile(ctx context.Context, name string) (*settingsFile, error) {
	path, err := outfile.StoredPath(name)
	if err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	f := &settingsFile{path: path, lock: dir}
	err = retryConflicts(ctx, func() error {
		err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return errDirectoryLocked
		}
		return err
	})
	if err == nil {
		err = f.read()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(err, dir.Close())
	}
	return f, nil
}

func (f *settingsFile) read() error {
	file, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer file.Close()
	f.content, err = io.ReadAll(io.LimitReader(file, maxSettingsBytes))
	return err
}

// checkEmpty returns an error if writing the file would destroy its content. f may be nil.
func (f *settingsFile) checkEmpty() error {
	if f == nil || len(f.content) == 0 {
		return nil
	}
	return fmt.Errorf("%s exists, and may hold the only copy of a secret; nothing was changed. Remove the file, or "+
		"pass another --out", f.path)
}

// hasValue reports whether one of the file's variables has a value.
func (f *settingsFile) hasValue(value string) bool {
	return bytes.Contains(f.content, []byte("="+value+"\n"))
}

func (f *settingsFile) write(settings func(io.Writer)) error {
	var text bytes.Buffer
	settings(&text)
	defer clear(text.Bytes())
	return outfile.WriteSecret(f.path, text.Bytes())
}
