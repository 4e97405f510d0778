//go:build unix

package seal

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"meridian/crypto"
)

// foreignOwner returns a file's owner, and whether the owner is neither root nor the user of this process.
func foreignOwner(info fs.FileInfo) (uid uint32, foreign bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return stat.Uid, stat.Uid != 0 && int64(stat.Uid) != int64(os.Geteuid())
}

// nodeUser returns the owner of a node key's directory if this process runs as root, as the commands do that restore or
// recover the node of a service user. It returns nil otherwise.
func nodeUser(path string) *syscall.Stat_t {
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil || os.Geteuid() != 0 {
		return nil
	}
	owner, _ := dir.Sys().(*syscall.Stat_t) // os.Stat always returns this type on Unix
	return owner
}

// openNodeKey is like openPrivate, but lets root open a key that belongs to the owner of its directory.
func openNodeKey(path string) (*os.File, error) {
	user := nodeUser(path)
	info, err := os.Lstat(path)
	if user == nil || err != nil || !info.Mode().IsRegular() || !crypto.IsPrivateFile(info) {
		return openPrivate(path)
	}
	if uid, _ := foreignOwner(info); uid != user.Uid {
		return openPrivate(path)
	}
	return os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
}

// giveToNodeUser makes a node key that root has written readable for the owner of its directory.
func giveToNodeUser(path string) error {
	if user := nodeUser(path); user != nil && user.Uid != 0 {
		return os.Lchown(path, int(user.Uid), int(user.Gid))
	}
	return nil
}
