package provider

import (
	"errors"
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

// dropRoot makes a command that root starts run as the first other user who owns one of sources.
func dropRoot(cmd *exec.Cmd, sources []string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	for _, path := range sources {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 0 {
			runAs(cmd, owner.Uid)
			break
		}
	}
	return nil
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
