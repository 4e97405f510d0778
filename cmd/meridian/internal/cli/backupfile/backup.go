package backupfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"meridian/cluster/backup"
	"meridian/cluster/disk"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// Backup is an open backup file together with the key that decrypts it.
type Backup struct {
	Name    string
	File    *os.File
	RootKey RootKey
	header  bytes.Buffer // the bytes that OpenBackup has read from File
}

// OpenFile opens a backup file to be read from the device, or stdin if path is "-". name is its name for messages.
func OpenFile(path string) (name string, f *os.File, err error) {
	if path == "-" {
		return "stdin", os.Stdin, nil
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return "", nil, clierr.UsageError(
			"%s is a directory: specify a backup file in it (the last one by name is the newest)", path)
	}
	f, err = os.Open(path)
	if err == nil {
		_ = disk.SyncAndDropCache(f) // a pipe or a read-only medium cannot be synced, but can be read
	}
	return path, f, BackupError(path, err)
}

// OpenBackup opens a backup file and the key for it. The caller must close the result.
func OpenBackup(ctx context.Context, path string, source KeySource) (b *Backup, err error) {
	if path == "-" && source.Flag == "-" {
		return nil, clierr.UsageError("the backup and --root-key cannot both come from stdin: name a file for one")
	}
	b = new(Backup)
	b.Name, b.File, err = OpenFile(path)
	if err != nil {
		return nil, err
	}
	if source.Flag == "" {
		b.RootKey, err = b.findKey(ctx, source)
	} else {
		b.RootKey, err = ReadKey("--root-key", source.Flag, source.Stdin)
	}
	if err != nil {
		return nil, errors.Join(err, b.File.Close())
	}
	return b, nil
}

// Close closes the file and the root key. It ignores errors, because nothing was written.
func (b *Backup) Close() {
	_ = b.File.Close()
	if !b.RootKey.borrowed {
		_ = b.RootKey.Close()
	}
}

// Check reads and verifies the whole backup from the file's current position, so a second read needs Rewind. destroyed
// is the optional path from --destroyed. The caller must close the result.
func (b *Backup) Check(ctx context.Context, destroyed string) (c *backup.Checked, err error) {
	var list *backup.RevocationFile
	if destroyed != "" {
		list, err = backup.ReadRevocationFile(destroyed)
	}
	if err == nil {
		c, err = backup.Check(ctx, io.MultiReader(&b.header, b.File), b.RootKey.Provider, list)
	}
	return c, BackupError(b.Name, err)
}

// Rewind seeks to the start of the file. It fails if the backup comes from a pipe.
func (b *Backup) Rewind() error {
	b.header.Reset()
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
