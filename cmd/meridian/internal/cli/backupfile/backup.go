package backupfile

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto/seal"
	"meridian/store/textfile"
)

// RootKey is a root key that was read from a file. The caller must close it.
type RootKey struct {
	seal.Provider
	Text []byte // the contents of the file
}

// ReadRootKey reads the file that --root-key names.
func ReadRootKey(path string) (k RootKey, err error) {
	const maxKeyFileBytes = 64 << 10 // the path may name the backup by mistake
	k.Text, err = textfile.ReadFile(path, maxKeyFileBytes)
	if err == nil {
		k.Provider, err = seal.OpenCopy(path, k.Text)
	}
	if err != nil {
		return k, clierr.UsageError("--root-key: %w", err)
	}
	return k, nil
}

// Backup is an open backup file together with the root key that decrypts it.
type Backup struct {
	Name    string
	File    *os.File
	RootKey RootKey
}

// OpenFile opens a backup file, or stdin if path is "-". name is the file's name for messages.
func OpenFile(path string) (name string, f *os.File, err error) {
	if path == "-" {
		return "stdin", os.Stdin, nil
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return "", nil, clierr.UsageError(
			"%s is a directory: specify a backup file in it (the last one by name is the newest)", path)
	}
	f, err = os.Open(path)
	return path, f, BackupError(path, err)
}

// OpenBackup opens a backup file and the root key in the file rootKey. If rootKey is empty, it uses the root key of
// this host's node. The caller must close the result.
func OpenBackup(ctx context.Context, path, rootKey string) (b *Backup, err error) {
	b = new(Backup)
	b.Name, b.File, err = OpenFile(path)
	if err != nil {
		return nil, err
	}
	if rootKey == "" {
		rootKey, err = b.hostRootKeyPath(ctx)
	}
	if err == nil {
		b.RootKey, err = ReadRootKey(rootKey)
	}
	if err != nil {
		return nil, errors.Join(err, b.File.Close())
	}
	return b, nil
}

// hostRootKeyPath returns the path of the root key of this host's node, without checking that the key fits the backup.
// If the host has no usable node configuration, it reads the backup's header to return an error that says which root
// key is needed.
func (b *Backup) hostRootKeyPath(ctx context.Context) (string, error) {
	if cfg, _, err := cli.LoadHostConfig(); err == nil && cfg != nil {
		return cfg.Seal.Path, nil
	}
	r, err := backup.NewReader(ctx, b.File)
	if err != nil {
		return "", BackupError(b.Name, err)
	}
	return "", clierr.UsageError(
		"%s is a backup of region %s from %s; pass --root-key FILE with the root key that has the id %s",
		b.Name, r.Region, cliout.FormatTime(r.Time), r.RootKeys())
}

// Close closes the file and the root key. It ignores errors, because nothing was written.
func (b *Backup) Close() {
	_ = b.File.Close()
	_ = b.RootKey.Close()
}

// Check reads and verifies the whole backup from the file's current position, so a second read needs Rewind. destroyed
// is the optional path from --destroyed. The caller must close the result.
func (b *Backup) Check(ctx context.Context, destroyed string) (c *backup.Checked, err error) {
	var list *backup.RevocationFile
	if destroyed != "" {
		list, err = backup.ReadRevocationFile(destroyed)
	}
	if err == nil {
		c, err = backup.Check(ctx, b.File, b.RootKey.Provider, list)
	}
	return c, BackupError(b.Name, err)
}

// Rewind seeks to the start of the file. It fails if the backup comes from a pipe.
func (b *Backup) Rewind() error {
	if _, err := b.File.Seek(0, io.SeekStart); err != nil {
		return clierr.UsageError("%s cannot be read twice: save the backup to a file first", b.Name)
	}
	return nil
}

// BackupError adds an exit code to the error for a corrupt backup, a missing file or a canceled context, and the file's
// name if the backup is corrupt. It returns nil and any other error unchanged.
func BackupError(name string, err error) error {
	switch {
	case errors.As(err, new(backup.InvalidFileError)):
		return clierr.Fail(clierr.ExitVerification, backup.WithFileName(name, err))
	case errors.Is(err, fs.ErrNotExist):
		return clierr.Fail(clierr.ExitNotFound, err)
	case errors.Is(err, context.Canceled):
		return clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted"))
	}
	return err
}
