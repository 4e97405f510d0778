//go:build unix

package filegroup

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// IsTrusted reports whether a file is shared with a group in one of the ways that crypto.IsPrivateFile lists.
func IsTrusted(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	groups, err := os.Getgroups()
	if err != nil {
		return false
	}
	p := processIdentity{user: os.Geteuid(), groups: append(groups, os.Getegid())}
	if runtime.GOOS == "linux" {
		p.etc = os.DirFS("/etc")
	}
	return p.trustsGroup(info.Mode().Perm(), stat.Uid, stat.Gid)
}

// processIdentity is the user and the groups of a process, and the accounts of its host.
type processIdentity struct {
	user   int
	groups []int
	etc    fs.FS // holds passwd, group and nsswitch.conf; nil if the system keeps its accounts elsewhere
}

// trustsGroup is the check of IsTrusted for a file with the given mode, owner and group.
func (p processIdentity) trustsGroup(mode fs.FileMode, owner, group uint32) bool {
	if mode&0o007 != 0 || !slices.Contains(p.groups, int(group)) {
		return false
	}
	if mode&0o030 == 0 && owner == 0 && p.user != 0 {
		return true
	}
	ownerAccess := mode >> 6 & 0o7
	groupAccess := mode >> 3 & 0o7
	return groupAccess == ownerAccess && p.isAloneIn(int(group))
}

// isAloneIn reports whether no account other than root and the process's user is in a group. On many hosts people share
// a group such as "users", whereas an image has few accounts or none. It returns false if it cannot see all accounts.
func (p processIdentity) isAloneIn(group int) bool {
	if p.etc == nil {
		return false
	}
	sources, sourcesErr := readColonFile(p.etc, "nsswitch.conf")
	accounts, accountsErr := readColonFile(p.etc, "passwd")
	groups, groupsErr := readColonFile(p.etc, "group")
	if errors.Join(sourcesErr, accountsErr, groupsErr) != nil || slices.ContainsFunc(sources, namesDirectoryService) {
		return false
	}
	gid := strconv.Itoa(group)
	trusted := []string{""}            // the names of this user and of root, and the empty member list
	for _, account := range accounts { // name:password:uid:gid:...
		switch {
		case len(account) < 4 || strings.HasPrefix(account[0], "+"): // "+" includes accounts from NIS
			return false
		case account[2] == "0" || account[2] == strconv.Itoa(p.user):
			trusted = append(trusted, account[0])
		case account[3] == gid:
			return false
		}
	}
	for _, entry := range groups { // name:password:gid:members
		if len(entry) < 4 || entry[2] != gid {
			continue
		}
		for member := range strings.SplitSeq(entry[3], ",") {
			if !slices.Contains(trusted, member) {
				return false
			}
		}
	}
	return true
}

// namesDirectoryService reports whether a line of nsswitch.conf takes accounts or groups from a service such as LDAP.
func namesDirectoryService(line []string) bool {
	if len(line) < 2 || line[0] != "passwd" && line[0] != "group" {
		return false
	}
	return slices.ContainsFunc(strings.Fields(line[1]), func(source string) bool {
		isAction := strings.HasPrefix(source, "[")
		return !isAction && source != "files" && source != "compat" && source != "systemd"
	})
}

// readColonFile returns the colon-separated fields of each line of a file, without comments. A missing file is empty.
func readColonFile(dir fs.FS, name string) (lines [][]string, err error) {
	text, err := fs.ReadFile(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line != "" {
			lines = append(lines, strings.Split(line, ":"))
		}
	}
	return lines, err
}
