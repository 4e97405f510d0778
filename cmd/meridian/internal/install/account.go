package install

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"meridian/cluster/node/raftlog"
)

// BecomeNodeUser makes a process of root continue permanently as the user that runs the node with this data directory,
// and returns that user's id. That is the owner of the Raft log or, before the first start, of the nearest directory.
// It returns 0 if the process stays as it is.
func BecomeNodeUser(dataDir string) (uid int, err error) {
	uid = ownerOf(filepath.Join(dataDir, raftlog.File))
	if os.Geteuid() != 0 || uid == 0 {
		return 0, nil
	}
	groups, err := groupsOf(uid)
	if account, unknown := user.LookupId(strconv.Itoa(uid)); unknown == nil {
		err = cmp.Or(err, os.Setenv("HOME", account.HomeDir)) // for the provider's commands
	}
	var ids []int
	for _, id := range groups {
		ids = append(ids, int(id))
	}
	return uid, cmp.Or(err, syscall.Setgroups(ids), syscall.Setgid(ids[0]), syscall.Setuid(uid))
}

// CheckDataAccess returns an error for each of a node's databases and directories that this process cannot read and
// write, as after root has copied one into place.
func CheckDataAccess(dataDir string) (err error) {
	for _, name := range []string{".", "state.db", "usage.db", "audit", "snapshots"} {
		path := filepath.Join(dataDir, name)
		if denied := unix.Access(path, unix.R_OK|unix.W_OK); errors.Is(denied, fs.ErrPermission) {
			err = errors.Join(err, fmt.Errorf("%s: %w", path, denied))
		}
	}
	return err
}
