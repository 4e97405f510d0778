package filemeta

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"meridian/store/storetest/must"
)

// readerACL is an ACL in the kernel's format.
const readerACL = "\x02\x00\x00\x00" +
	"\x01\x00\x04\x00\xff\xff\xff\xff" + // user::r--
	"\x02\x00\x04\x00\x00\x00\x00\x00" + // user:0:r--
	"\x04\x00\x00\x00\xff\xff\xff\xff" + // group::---
	"\x10\x00\x04\x00\xff\xff\xff\xff" + // mask::r--
	"\x20\x00\x00\x00\xff\xff\xff\xff" // other::---

func newFile(t *testing.T, dir string) *os.File {
	t.Helper()
	file, err := os.CreateTemp(dir, "")
	must.OK(t, err)
	t.Cleanup(func() { file.Close() })
	return file
}

func setAttribute(t *testing.T, path, name, value string) {
	t.Helper()
	err := unix.Setxattr(path, name, []byte(value), 0)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skipf("the file system does not support %s", name)
	}
	must.OK(t, err)
}

func TestCopyKeepsOwnerAndMode(t *testing.T) {
	src := newFile(t, t.TempDir())
	dst := newFile(t, t.TempDir())
	if os.Geteuid() == 0 {
		must.OK(t, src.Chown(1234, 5678))
	}
	const mode = 0o750 | fs.ModeSetuid
	must.OK(t, src.Chmod(mode))
	must.OK(t, Copy(dst, src))
	dstInfo, srcInfo, err := statBoth(dst, src)
	must.OK(t, err)
	got := dstInfo.Sys().(*syscall.Stat_t)
	want := srcInfo.Sys().(*syscall.Stat_t)
	if dstInfo.Mode() != mode || got.Uid != want.Uid || got.Gid != want.Gid {
		t.Errorf("got %v %d:%d, want %v %d:%d", dstInfo.Mode(), got.Uid, got.Gid, mode, want.Uid, want.Gid)
	}
}

func TestCopyKeepsACLAndAttributes(t *testing.T) {
	src := newFile(t, t.TempDir())
	dst := newFile(t, t.TempDir())
	setAttribute(t, src.Name(), "user.team", "orders")
	setAttribute(t, src.Name(), "user.empty", "")
	setAttribute(t, src.Name(), posixACL, readerACL)
	must.OK(t, Copy(dst, src))
	got, err := readAttributes(dst)
	must.OK(t, err)
	delete(got, "security.selinux")
	want := map[string][]byte{"user.team": []byte("orders"), "user.empty": nil, posixACL: []byte(readerACL)}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("attributes (-want +got):\n%s", diff)
	}
}

func TestCopyRemovesInheritedACL(t *testing.T) {
	dir := t.TempDir()
	src := newFile(t, dir)
	setAttribute(t, dir, "system.posix_acl_default", readerACL)
	dst := newFile(t, dir)
	must.OK(t, Copy(dst, src))
	if _, err := unix.Getxattr(dst.Name(), posixACL, nil); !errors.Is(err, unix.ENODATA) {
		t.Errorf("reading the copy's ACL: got %v, want ENODATA", err)
	}
}

func TestCopyFailsIfACLCannotBeKept(t *testing.T) {
	src := newFile(t, t.TempDir())
	setAttribute(t, src.Name(), posixACL, readerACL)
	reader, dst, err := os.Pipe() // a pipe has no ACL
	must.OK(t, err)
	defer reader.Close()
	defer dst.Close()
	const want = "cannot preserve the file's ACL"
	if err := Copy(dst, src); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
