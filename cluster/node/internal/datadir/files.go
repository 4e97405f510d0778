package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
)

// Exists reports whether the file at the joined path may exist. Any error other than "not found" counts as existing,
// and is left for the code that opens the file.
func Exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return !errors.Is(err, fs.ErrNotExist)
}

// CheckUnused returns an error if a node has ever started on a data directory.
func CheckUnused(dir string) error {
	if settings.HasData(dir) {
		return fmt.Errorf(
			"%s already contains a node's data: move it away if it is no longer needed, or choose another directory "+
				"with --set node.data=DIR",
			dir,
		)
	}
	return nil
}

// InUse reports whether a node is running on a data directory. It returns false if the Raft log cannot be opened.
func InUse(dir string) bool {
	f, err := os.Open(filepath.Join(dir, raftlog.File))
	if err != nil {
		return false
	}
	locked, err := disk.TryLock(f, disk.Shared) // conflicts with bbolt's lock
	if err != nil {
		return true
	}
	_ = locked.Close() // it was only open for reading
	return false
}

// RequireLog returns ErrNoLog if a data directory has neither a Raft log nor staged files. Only a node that is to form
// a region may start on such a directory.
func RequireLog(dir string) error {
	if Exists(dir, raftlog.File) || Exists(dir, StagedDir) {
		return nil
	}
	return fmt.Errorf(
		"%w: %s contains none, and bootstrap.voters is not set to form a new region. Mount the node's disk; if the disk is lost, %s",
		raftlog.ErrNoLog, dir, raftlog.RecoveryAdvice,
	)
}
