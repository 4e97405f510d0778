//go:build unix

package crypto

import (
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// isSharedByRoot reports whether root owns a file and shares it only with one of this process's groups, for reading.
func isSharedByRoot(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	groups, err := os.Getgroups()
	if err != nil {
		return false
	}
	return isRootOwnedGroupReadable(info.Mode().Perm(), stat.Uid, stat.Gid, os.Geteuid(), append(groups, os.Getegid()))
}

// isRootOwnedGroupReadable is the check of isSharedByRoot for a process with the given user and groups. It is false if
// the process itself runs as root.
func isRootOwnedGroupReadable(mode fs.FileMode, owner, group uint32, user int, groups []int) bool {
	return mode&0o037 == 0 && owner == 0 && user != 0 && slices.Contains(groups, int(group))
}
