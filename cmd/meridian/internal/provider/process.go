package provider

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"
)

// runInProcessGroup runs a command in a new process group. If the command is cancelled or fails, it kills the whole
// group, so that retries do not pile up the children of a script.
func runInProcessGroup(cmd *exec.Cmd, sources []string) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := dropRoot(cmd, sources); err != nil {
		return err
	}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		return err
	}
	err := cmd.Wait()
	if err != nil {
		_ = cmd.Cancel() // usually the group is already empty
	}
	return err
}

// dropRoot makes a command that root starts run as the user who has configured it.
func dropRoot(cmd *exec.Cmd, sources []string) error {
	author, err := unprivilegedAuthor(sources)
	if author != nil {
		runAs(cmd, author.Uid)
	}
	return err
}

// unprivilegedAuthor returns the owner of the first of sources that does not belong to root. It returns nil if there is
// none, or if this process is not root.
func unprivilegedAuthor(sources []string) (*syscall.Stat_t, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	for _, path := range sources {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 0 {
			return owner, nil
		}
	}
	return nil, nil
}

// checkAuthorMayRead fails if root would read a file on behalf of a user who cannot read it.
func checkAuthorMayRead(path string, info fs.FileInfo, sources []string) error {
	author, err := unprivilegedAuthor(sources)
	if author == nil {
		return err
	}
	file := info.Sys().(*syscall.Stat_t)
	const groupMayRead = 0o040
	if file.Uid == author.Uid || file.Gid == author.Gid && file.Gid != 0 && info.Mode()&groupMayRead != 0 {
		return nil
	}
	return fmt.Errorf("%s does not belong to the owner of the configuration (uid %d): give it to that user",
		path, author.Uid)
}

// runAs gives a command a user's id, groups and home directory. A user without an account gets the group of that id.
func runAs(cmd *exec.Cmd, uid uint32) {
	credential := &syscall.Credential{Uid: uid, Gid: uid}
	cmd.SysProcAttr.Credential = credential
	account, err := user.LookupId(strconv.FormatUint(uint64(uid), 10))
	if err != nil {
		return
	}
	cmd.Env = append(cmd.Env, "HOME="+account.HomeDir)
	groups, _ := account.GroupIds() // without its groups, the program reports the access that it lacks
	for _, group := range groups {
		if gid, err := strconv.ParseUint(group, 10, 32); err == nil {
			credential.Groups = append(credential.Groups, uint32(gid))
		}
	}
	if gid, err := strconv.ParseUint(account.Gid, 10, 32); err == nil {
		credential.Gid = uint32(gid)
	}
}
