package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// BackupDirName is the name of a node's standard backup directory. As a shared setting, it stands for the standard
// directory of the node that receives it.
const BackupDirName = "backups"

// PrivateBackupDir returns the standard backup directory within the configuration's own directory.
func (l *Loaded) PrivateBackupDir() string { return filepath.Join(l.dir, BackupDirName) }

var urlScheme = regexp.MustCompile(`^\s*[A-Za-z][A-Za-z0-9+.-]+:/+`)

// CheckPath rejects a URL, and a path that begins with a ~ that no shell has expanded. Both are valid relative paths,
// so a directory called "s3:" or "~" would be created silently.
func CheckPath(path string) error {
	switch scheme := urlScheme.FindString(path); {
	case scheme != "": // the rest may hold a password
		return fmt.Errorf("%s... is a URL, but a path on this host is needed; mount a bucket or share first", scheme)
	case strings.HasPrefix(path, "~"):
		return fmt.Errorf("%q begins with a ~ that was not expanded; write the full path", path)
	}
	return nil
}

// relativeTo returns a path relative to dir if it lies within dir. It returns path as it is otherwise, or if CheckPath
// would reject the relative form.
func relativeTo(dir, path string) string {
	relative, err := filepath.Rel(dir, path)
	if err != nil || !filepath.IsLocal(relative) || CheckPath(relative) != nil {
		return path
	}
	return relative
}

// checkCopy rejects the configuration in a copy of a node's directory if it still names the original's data. Earlier
// releases wrote absolute paths. Which of the two is meant cannot be guessed: the node may have run on the original's
// data for a long time.
func (l *Loaded) checkCopy(file string) error {
	original := filepath.Dir(l.Config.Seal.Path)
	data := relativeTo(original, l.Config.Node.Data)
	if filepath.IsAbs(data) || !strings.HasPrefix(l.Origin("node.data"), file+":") {
		return nil
	}
	copied, err := os.Stat(filepath.Join(l.dir, data, "raft.db"))
	if err != nil { // only the configuration was copied
		return nil
	}
	if named, err := os.Stat(filepath.Join(l.Config.Node.Data, "raft.db")); err == nil && os.SameFile(copied, named) {
		return nil
	}
	return fmt.Errorf("%s is in a copy of %s, but refers to the original's data. To use the copy's own files: sed -i "+
		"'s,%[2]s/,,' %[1]s. To keep using the original's, remove %[3]s", file, original, filepath.Join(l.dir, data))
}
