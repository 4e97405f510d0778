package install

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/config"
	"meridian/store/durable"
)

// IsMountPoint reports whether dir is on another device than its parent directory. It returns false if either cannot be
// examined.
func IsMountPoint(dir string) bool {
	var self, parent syscall.Stat_t
	return syscall.Stat(dir, &self) == nil && syscall.Stat(filepath.Dir(dir), &parent) == nil && self.Dev != parent.Dev
}

// ArchiveData moves the data of a stopped node into the subdirectory removed-NODE of its data directory, and returns
// that path, or "" if there is no data directory. If that subdirectory already exists, nothing is moved. The directory
// itself is not renamed, because it may be a mount point. Earlier archives stay in place, and so does the audit log,
// for the next node to search and retain.
func ArchiveData(node *config.Config) (string, error) {
	const prefix = "removed-"
	dir := node.Node.Data
	archive := filepath.Join(dir, prefix+node.Node.ID)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || Exists(archive) {
		return archive, err
	}
	partial := archive + ".partial"
	if err := os.MkdirAll(partial, 0o700); err != nil {
		return "", err
	}
	for _, e := range entries {
		name := e.Name()
		path := filepath.Join(dir, name)
		if name == "lost+found" || path == node.AuditDir() || strings.HasPrefix(name, prefix) {
			continue
		}
		if err := os.Rename(path, filepath.Join(partial, name)); err != nil {
			return "", err
		}
	}
	return archive, errors.Join(durable.SyncDir(partial), os.Rename(partial, archive), durable.SyncDir(dir))
}

// MoveAuditLog renames the audit directory of the old node to that of the next node, if the two differ. If a rename
// is not possible, for example across file systems, the log stays where it is and stranded is true.
func MoveAuditLog(old, next *config.Config) (stranded bool, err error) {
	from := old.AuditDir()
	to := next.AuditDir()
	if from == to || !Exists(from) {
		return false, nil
	}
	err = os.Rename(from, to)
	if errors.Is(err, syscall.EXDEV) || errors.Is(err, syscall.EBUSY) ||
		errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, cmp.Or(err, durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
}
