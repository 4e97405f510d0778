package backupfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/base/disk"
	"meridian/cluster/membership/join"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// Backup is an open backup file together with the key that decrypts it.
type Backup struct {
	Name    string
	File    *os.File
	RootKey RootKey
	// HasList reports whether Check has read a revocation list.
	HasList bool

	printer *cliout.Printer
	header  bytes.Buffer  // the bytes that OpenBackup has read from File
	inDir   []backup.File // if a directory was named, its backups, starting with this one
}

// OpenFile opens a backup file to be read from the device, or stdin if path is "-". name is its name for messages.
func OpenFile(path string) (name string, f *os.File, err error) {
	if path == "-" {
		return "stdin", os.Stdin, nil
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return "", nil, clierr.UsageError("%s is a directory: specify a backup file in it", path)
	}
	f, err = os.Open(path)
	if err == nil {
		_ = disk.SyncAndDropCache(f) // a pipe or a read-only medium cannot be synced, but can be read
	}
	return path, f, BackupError(path, err)
}

// OpenBackup opens a backup file, or the newest backup of a directory, and the key for it. The caller must close the
// result.
func OpenBackup(ctx context.Context, p *cliout.Printer, path string, source KeySource) (b *Backup, err error) {
	if path == "-" && source.Flag == "-" {
		return nil, clierr.UsageError("the backup and --root-key cannot both come from stdin: name a file for one")
	}
	b = &Backup{printer: p}
	if info, err := os.Stat(path); err == nil && info.IsDir() && path != "-" {
		b.inDir, err = backup.Dir(path).NewestFirst()
		if err != nil {
			return nil, BackupError(path, err)
		}
		newest := b.inDir[0]
		path = newest.Path
		p.Warn("The newest backup is %s, taken %v ago.", path, max(0, time.Since(newest.Time)).Round(time.Second))
	}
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

// Check reads and verifies the whole backup from the file's current position, so a second read needs Rewind. The caller
// must close the result.
//
// destroyed is the value of --destroyed. If it is empty, Check uses the revocation lists beside the backup and in the
// directories that moreDirs returns. If moreDirs is nil, it looks only in a directory that was named as the backup.
func (b *Backup) Check(
	ctx context.Context, destroyed string, moreDirs func(join.Settings) []string,
) (*backup.Checked, error) {
	find := func(state backup.Origin, saved join.Settings) (list *backup.RevocationFile, err error) {
		switch {
		case destroyed == "none":
		case destroyed != "":
			list, err = backup.ReadRevocationFile(destroyed)
		case moreDirs != nil:
			list, err = b.findList(state, moreDirs(saved))
		case b.inDir != nil:
			list, err = b.findList(state, nil)
		}
		b.HasList = list != nil
		return list, err
	}
	c, err := backup.CheckFinding(ctx, io.MultiReader(&b.header, b.File), b.RootKey.Provider, find)
	_, isInvalid := err.(backup.InvalidFileError) // the error about a list is wrapped
	if isInvalid && len(b.inDir) > 1 && b.inDir[0].HasHolder(b.RootKey.ID) {
		err = fmt.Errorf("%s %w. The next is %s", b.Name, err, b.inDir[1].Path)
	}
	return c, BackupError(b.Name, err)
}

// listPaths returns the places for a revocation list beside the backup and in dirs.
func (b *Backup) listPaths(state backup.Origin, dirs []string) []string {
	paths := []string{strings.TrimSuffix(b.Name, filepath.Ext(b.Name)) + ".destroyed"}
	for _, dir := range append(dirs, filepath.Dir(b.Name)) {
		paths = append(paths, backup.Dir(dir).ListPath(state.Region))
	}
	return paths
}

// findList reads the revocation lists beside the backup and in dirs. A list that is unreadable is an error, because a
// restore without it would revive keys.
func (b *Backup) findList(state backup.Origin, dirs []string) (*backup.RevocationFile, error) {
	list, err := backup.FindRevocations(state, b.listPaths(state, dirs)...)
	if err != nil {
		return nil, fmt.Errorf("%w; name an intact revocation list with --destroyed, or pass --destroyed none", err)
	}
	if list != nil {
		b.printer.Warn("The revocation list is %s.", list.Name())
	}
	return list, nil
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
