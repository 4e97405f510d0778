// Package filemeta copies the owner, permissions and extended attributes of a file to the file that replaces it.
package filemeta

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrOwner means that the owner or group cannot be kept.
var ErrOwner = errors.New("cannot preserve the file's owner and group")

// modeBits are the mode bits that are copied.
const modeBits = fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky

// posixACL is the extended attribute in which Linux stores a file's ACL.
const posixACL = "system.posix_acl_access"

// systemManaged lists the extended attributes that the operating system derives for each file. They are not copied.
var systemManaged = []string{"security.ima", "security.evm", "com.apple.provenance", "com.apple.macl"}

// Copy gives dst the owner, group, mode, ACL and other extended attributes of src, or returns an error that names the
// first that cannot be kept. It removes an ACL that dst has inherited and src lacks. It copies no timestamps, and no
// ACL of macOS, which is not an extended attribute.
//
// Call Copy after the last write to dst, because a write can clear the setuid bit.
func Copy(dst, src *os.File) error {
	if err := copyOwner(dst, src); err != nil {
		return fmt.Errorf("%w: %w", ErrOwner, err)
	}
	return CopyExceptOwner(dst, src)
}

// CopyExceptOwner is Copy for a file that may have another owner and group.
func CopyExceptOwner(dst, src *os.File) error {
	// The mode comes last: its group bits are the mask of the ACL, and grant too much without that ACL.
	if err := copyAttributes(dst, src); err != nil {
		return err
	}
	if err := copyMode(dst, src); err != nil {
		return fmt.Errorf("cannot preserve the file's mode: %w", err)
	}
	return nil
}

// HasACL reports whether a file is known to have a POSIX ACL.
func HasACL(file *os.File) bool {
	_, err := unix.Fgetxattr(int(file.Fd()), posixACL, nil)
	return err == nil
}

// NextModTime returns the modification time for a file's replacement: the present, but in a later second than old. A
// new ciphertext rarely changes the size, and rsync compares whole seconds.
func NextModTime(old time.Time) time.Time {
	if now := time.Now(); now.Unix() > old.Unix() {
		return now
	}
	return old.Truncate(time.Second).Add(time.Second)
}

func statBoth(dst, src *os.File) (dstInfo, srcInfo fs.FileInfo, _ error) {
	dstInfo, dstErr := dst.Stat()
	srcInfo, srcErr := src.Stat()
	return dstInfo, srcInfo, errors.Join(dstErr, srcErr)
}

func copyOwner(dst, src *os.File) error {
	dstInfo, srcInfo, err := statBoth(dst, src)
	if err != nil {
		return err
	}
	got := dstInfo.Sys().(*syscall.Stat_t)
	want := srcInfo.Sys().(*syscall.Stat_t)
	if got.Uid == want.Uid && got.Gid == want.Gid {
		return nil
	}
	return unix.Fchown(int(dst.Fd()), int(want.Uid), int(want.Gid))
}

func copyMode(dst, src *os.File) error {
	got, want, err := statBoth(dst, src)
	if err != nil || got.Mode() == want.Mode() { // a needless chmod would rewrite an NFSv4 ACL
		return err
	}
	if err := dst.Chmod(want.Mode() & modeBits); err != nil {
		return err
	}
	got, err = dst.Stat()
	if err == nil && got.Mode() != want.Mode() { // chmod can drop the setgid bit without an error
		return fmt.Errorf("the file system set %v instead of %v", got.Mode(), want.Mode())
	}
	return err
}

func copyAttributes(dst, src *os.File) error {
	got, dstErr := readAttributes(dst)
	want, srcErr := readAttributes(src)
	if err := errors.Join(dstErr, srcErr); err != nil {
		return fmt.Errorf("cannot read the file's ACL and extended attributes: %w", err)
	}
	if got[posixACL] != nil && want[posixACL] == nil {
		if err := unix.Fremovexattr(int(dst.Fd()), posixACL); err != nil {
			return fmt.Errorf("cannot remove the ACL that the new file inherits from its directory: %w", err)
		}
	}
	// In descending order, "user." precedes the ACL, which can take away the permission to write those attributes.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(want))) {
		if value, exists := got[name]; exists && bytes.Equal(value, want[name]) {
			continue
		}
		switch err := unix.Fsetxattr(int(dst.Fd()), name, want[name], 0); {
		case err != nil && name == posixACL:
			return fmt.Errorf("cannot preserve the file's ACL: %w", err)
		case err != nil:
			return fmt.Errorf("cannot preserve the file's extended attribute %q: %w", name, err)
		}
	}
	return nil
}

// readAttributes returns the extended attributes of a file by name, except those of systemManaged.
func readAttributes(file *os.File) (map[string][]byte, error) {
	names, err := readSized(func(p []byte) (int, error) { return unix.Flistxattr(int(file.Fd()), p) })
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, err
	}
	attributes := map[string][]byte{}
	for name := range strings.SplitSeq(string(names), "\x00") {
		if name == "" || slices.Contains(systemManaged, name) {
			continue
		}
		attributes[name], err = readSized(func(p []byte) (int, error) {
			return unix.Fgetxattr(int(file.Fd()), name, p)
		})
		if err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
	}
	return attributes, nil
}

// readSized returns the output of a system call that reports the size of that output if it gets no buffer.
func readSized(call func([]byte) (int, error)) ([]byte, error) {
	size, err := call(nil)
	if err != nil || size == 0 {
		return nil, err
	}
	buffer := make([]byte, size)
	size, err = call(buffer)
	if err != nil {
		return nil, err
	}
	return buffer[:size], nil
}
