package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/internal/config"
)

// CheckBackupDir returns an error if the service's account cannot read and write backups.to, or create it. That account
// is the caller's or, for root, the owner of the node's data. The check changes nothing.
func CheckBackupDir(cfg *config.Config) error {
	dir := cfg.Backups.To
	if dir == "" {
		return nil
	}
	uid := os.Geteuid()
	if uid == 0 {
		uid = ownerOf(cfg.Node.Data)
		if strings.HasPrefix(dir+"/", SystemDataDir+"/") && ownerOf(SystemDataDir) == 0 {
			uid = 0 // systemd gives that whole tree to the service at its first start
		}
	}
	existing := nearestExisting(dir)
	if err := checkAccess(uid, existing+"/."); err != nil {
		return fmt.Errorf("backups to %s will fail, because the service's account (uid %d) cannot read and write %s: "+
			"%w. Give it access, or change backups.to", dir, uid, existing, err)
	}
	return nil
}

// nearestExisting returns path or, if that is missing, its nearest parent that is not.
func nearestExisting(path string) string {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) && filepath.Dir(path) != path {
		return nearestExisting(filepath.Dir(path))
	}
	return path
}

// ownerOf returns the owner of path or its nearest parent, or root if that is unknown.
func ownerOf(path string) int {
	var info unix.Stat_t
	if unix.Stat(nearestExisting(path), &info) != nil {
		return 0
	}
	return int(info.Uid)
}

// checkAccess asks the kernel whether a user has full access to dir, so that ACLs and file servers count too.
func checkAccess(uid int, dir string) error {
	if uid == os.Geteuid() {
		return unix.Access(dir, unix.R_OK|unix.W_OK|unix.X_OK)
	}
	groups, err := groupsOf(uid)
	if err != nil {
		return err
	}
	test := exec.Command("test", "-r", dir, "-a", "-w", dir)
	test.Env = []string{} // the caller's may hold secrets
	credential := &syscall.Credential{Uid: uint32(uid), Gid: groups[0], Groups: groups}
	test.SysProcAttr = &syscall.SysProcAttr{Credential: credential}
	err = test.Run()
	if errors.As(err, new(*exec.ExitError)) {
		return fs.ErrPermission
	}
	return err
}

// groupsOf returns a user's groups, the primary one first. A user without a name gets the group with the same id.
func groupsOf(uid int) (groups []uint32, _ error) {
	account, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return []uint32{uint32(uid)}, nil
	}
	ids, err := account.GroupIds()
	for _, id := range append([]string{account.Gid}, ids...) {
		gid, parseErr := strconv.ParseUint(id, 10, 32)
		err = errors.Join(err, parseErr)
		groups = append(groups, uint32(gid))
	}
	return groups, err
}
