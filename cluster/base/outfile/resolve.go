package outfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
)

// maxLinks is the number of symbolic links that one name may lead through, as on Linux.
const maxLinks = 40

var (
	// processFile matches the paths in a process's directory of /proc. The links there refer to open files, and their
	// text is only a description, so the kernel has to follow them.
	processFile = regexp.MustCompile(`^/proc/[0-9]+/`)
	// descriptorFile matches the name of a file descriptor. The groups are the process, if named, and the descriptor.
	descriptorFile = regexp.MustCompile(`^(?:/proc/([0-9]+)(?:/task/[0-9]+)?|/dev)/fd/([0-9]+)$`)
)

// Resolve finds the file that name refers to, which need not exist. It fails if the way there has a loop, or a symbolic
// link that neither the caller nor root owns.
func Resolve(name string) (Output, error) { return resolve(name, os.Geteuid()) }

func resolve(name string, caller int) (Output, error) {
	path, err := followLinks(name, caller)
	if err != nil {
		return Output{}, writeError(name, err)
	}
	o := Output{name: name, path: path}
	if match := descriptorFile.FindStringSubmatch(absolute(path)); match != nil {
		o.kind = otherDescriptor
		if self, _ := os.Readlink("/proc/self"); match[1] == "" || match[1] == self {
			o.kind = ownDescriptor
			o.descriptor, err = strconv.Atoi(match[2])
		}
		return o, writeError(name, err)
	}
	switch info, err := os.Stat(path); {
	case err != nil, info.Mode().IsRegular(): // writing reports any problem other than a missing file
	case info.IsDir():
		o.kind = directory
	default:
		o.kind = deviceOrPipe
	}
	return o, nil
}

// followLinks returns name with each symbolic link replaced by its target, up to the first element that does not exist.
func followLinks(name string, caller int) (string, error) {
	done := "." // the part that has no links
	rest := name
	links := 0
	for rest != "" {
		if filepath.IsAbs(rest) {
			done = "/"
		}
		element, after, _ := strings.Cut(strings.TrimLeft(rest, "/"), "/")
		path := filepath.Join(done, element)
		info, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		if err != nil {
			return "", err
		}
		isLink := info.Mode()&fs.ModeSymlink != 0
		if isLink {
			if err := checkOwner(path, info, caller); err != nil {
				return "", err
			}
		}
		after = strings.TrimLeft(after, "/")
		if !isLink || processFile.MatchString(absolute(path)) {
			done = path
			rest = after
			continue
		}
		links++
		if links > maxLinks {
			return "", syscall.ELOOP
		}
		rest, err = os.Readlink(path)
		if err != nil {
			return "", err
		}
		if after != "" {
			rest += "/" + after
		}
	}
	switch {
	case links == 0:
		return name, nil
	case rest == "":
		return done, nil
	}
	// filepath.Join would drop a missing directory before "..", and so lead to links that were not checked.
	return strings.TrimSuffix(done, "/") + "/" + strings.TrimLeft(rest, "/"), nil
}

// checkOwner rejects a symbolic link of another user. The kernel's /proc/self is exempt, because it has no known owner
// in a user namespace.
func checkOwner(path string, link fs.FileInfo, caller int) error {
	owner := int(link.Sys().(*syscall.Stat_t).Uid)
	if owner == caller || owner == 0 || path == "/proc/self" {
		return nil
	}
	return fmt.Errorf("the symbolic link %s belongs to another user (uid %d), who could point it at any file; "+
		"name the link's target instead", path, owner)
}

// absolute returns the absolute form of a path, to compare with the kernel's names. Unlike filepath.Abs, it ignores
// $PWD, which may contain links. A path in a working directory that has no name is returned as it is.
func absolute(path string) string {
	dir, err := syscall.Getwd()
	if err != nil || filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// SameFile reports whether writing to one name would replace what was written to the other. It is false for an empty
// name and for one that cannot be resolved, which writing reports.
func SameFile(a, b string) bool {
	first, errFirst := Resolve(a)
	second, errSecond := Resolve(b)
	isResolved := a != "" && b != "" && errFirst == nil && errSecond == nil
	return isResolved && !first.IsStream() && absolute(first.path) == absolute(second.path)
}
