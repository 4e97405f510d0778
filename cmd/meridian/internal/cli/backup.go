package cli

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/config"
	"meridian/crypto/seal"
	"meridian/store/textfile"
)

// RootKey is a copy of a root key, which the caller closes.
type RootKey struct {
	seal.Provider
	Text []byte // of its file
}

// ReadRootKey reads the file of --root-key.
func ReadRootKey(path string) (k RootKey, err error) {
	const most = 64 << 10 // it may be the backup, by mistake
	k.Text, err = textfile.ReadFile(path, most)
	if err == nil {
		k.Provider, err = seal.OpenCopy(path, k.Text)
	}
	if err != nil {
		return k, UsageError("--root-key: %w", err)
	}
	return k, nil
}

// Backup is a file that the command line names, and the root key for it.
type Backup struct {
	Name    string
	File    *os.File
	RootKey RootKey
}

// OpenFile opens a backup, or stdin for -.
func OpenFile(path string) (name string, f *os.File, err error) {
	if path == "-" {
		return "stdin", os.Stdin, nil
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return "", nil, UsageError("%s is a folder: name a backup in it; the last by name is the newest", path)
	}
	f, err = os.Open(path)
	return path, f, BackupError(path, err)
}

// OpenBackup opens one with a root key; without a path, with that of this host's node. The caller closes it.
func OpenBackup(ctx context.Context, path, rootKey string) (b *Backup, err error) {
	b = new(Backup)
	b.Name, b.File, err = OpenFile(path)
	if err != nil {
		return nil, err
	}
	if rootKey == "" {
		rootKey, err = b.hostRootKey(ctx)
	}
	if err == nil {
		b.RootKey, err = ReadRootKey(rootKey)
	}
	if err != nil {
		return nil, errors.Join(err, b.File.Close())
	}
	return b, nil
}

func (b *Backup) hostRootKey(ctx context.Context) (string, error) {
	if path, err := HostConfig(); err == nil {
		if l, err := config.Load(config.Options{File: path}); err == nil {
			return l.Config.Seal.Path, nil
		}
	}
	r, err := backup.NewReader(ctx, b.File)
	if err != nil {
		return "", BackupError(b.Name, err)
	}
	return "", UsageError("%s is of region %s at %s, and needs --root-key FILE: the one with the id %s", b.Name, r.Region, Moment(r.Time), r.RootKeys())
}

// Close closes file and key, through which nothing was written.
func (b *Backup) Close() { _, _ = b.File.Close(), b.RootKey.Close() }

// Check reads it to its end, with the list of --destroyed if that names one. The caller closes the result.
func (b *Backup) Check(ctx context.Context, destroyed string) (c *backup.Checked, err error) {
	var list *backup.Lists
	if destroyed != "" {
		list, err = backup.ReadLists(destroyed)
	}
	if err == nil {
		c, err = backup.Check(ctx, b.File, b.RootKey.Provider, list)
	}
	return c, BackupError(b.Name, err)
}

// Rewind goes back to its beginning.
func (b *Backup) Rewind() error {
	if _, err := b.File.Seek(0, io.SeekStart); err != nil {
		return UsageError("%s can't be read twice: put the backup into a file first", b.Name)
	}
	return nil
}

// BackupError gives what is wrong with a backup its name and its exit code.
func BackupError(name string, err error) error {
	switch {
	case errors.As(err, new(backup.Flaw)):
		return Fail(ExitVerification, backup.Named(name, err))
	case errors.Is(err, fs.ErrNotExist):
		return Fail(ExitNotFound, err)
	case errors.Is(err, context.Canceled):
		return Fail(ExitInterrupted, errors.New("interrupted"))
	}
	return err
}
