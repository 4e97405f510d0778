package outfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/must"
)

func wantContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s holds %q, %v, want %q", path, got, err, want)
	}
}

func wantType(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Lstat(path)
	must.OK(t, err)
	if info.Mode().Type() != want {
		t.Errorf("%s has mode %v, want the type %v", path, info.Mode(), want)
	}
}

// Writing to a symlink, or through a chain of them, writes the final target with mode 0600, even if it does not exist
// yet. The links themselves remain.
func TestLinksAreFollowed(t *testing.T) {
	for name, target := range map[string]string{
		"to-file":          "a/b/file",
		"chain":            "a/b/file",
		"absolute":         "a/b/file",
		"dangling":         "a/new",
		"to-dir/up":        "a/new",
		"to-dir/../beside": "a/beside",
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			must.OK(t, os.MkdirAll("a/b", 0o700))
			must.OK(t, os.WriteFile("a/b/file", []byte("old"), 0o644))
			links := map[string]string{
				"to-file": "a/b/file", "chain": "to-file", "absolute": dir + "/chain", "dangling": "a/new",
				"to-dir": "a/b/", "a/b/up": "../new",
			}
			for link, text := range links {
				must.OK(t, os.Symlink(text, link))
			}
			must.OK(t, WriteSecret(name, []byte("new")))
			wantContent(t, target, "new")
			if info, err := os.Stat(target); err != nil || info.Mode() != 0o600 {
				t.Errorf("the target is %v, %v, want mode 0600", info, err)
			}
			for link := range links {
				wantType(t, link, fs.ModeSymlink)
			}
		})
	}
}

func TestChainOfLinksHasAMaximumLength(t *testing.T) {
	t.Chdir(t.TempDir())
	for i := 1; i <= maxLinks+1; i++ {
		must.OK(t, os.Symlink(fmt.Sprint(i-1), fmt.Sprint(i)))
	}
	must.OK(t, os.Symlink("loop", "loop"))
	must.OK(t, WriteSecret(fmt.Sprint(maxLinks), nil))
	for _, name := range []string{fmt.Sprint(maxLinks + 1), "loop"} {
		if err := WriteSecret(name, nil); !errors.Is(err, syscall.ELOOP) {
			t.Errorf("%s: got %v, want ELOOP", name, err)
		}
	}
}

// An output path must not lead through another user's symlink, because that user could redirect a secret with it. The
// test poses as a different user by passing owner+1 as the caller's user id to the function resolve. For that caller,
// the link named "foreign" belongs to another user.
func TestLinksOfOtherUsersAreRejected(t *testing.T) {
	t.Chdir(t.TempDir())
	must.OK(t, os.Symlink(".", "foreign"))
	must.OK(t, os.Symlink("foreign", "own"))
	owner := os.Geteuid()
	if owner == 0 {
		owner = 12345
		if err := os.Lchown("foreign", owner, owner); err != nil {
			t.Skipf("cannot give a link to another user: %v", err)
		}
	}
	for _, name := range []string{"foreign", "foreign/file", "own", "own/file"} {
		if _, err := resolve(name, owner+1); err == nil || !strings.Contains(err.Error(), "belongs to another user") {
			t.Errorf("%s: got %v, want an error about the link's owner", name, err)
		}
		if _, err := resolve(name, owner); err != nil {
			t.Errorf("%s, for the link's owner: %v", name, err)
		}
	}
}

func TestFailedWriteKeepsTheFile(t *testing.T) {
	t.Chdir(t.TempDir())
	must.OK(t, os.WriteFile("file", []byte("old"), 0o600))
	must.OK(t, os.Symlink("file", "link"))
	out, err := Resolve("link")
	must.OK(t, err)
	err = out.StreamSecret(func(w io.Writer) error {
		fmt.Fprint(w, "half")
		return io.ErrUnexpectedEOF
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want the error of the producer", err)
	}
	wantContent(t, "file", "old")
}

func TestWriteFileKeepsTheMode(t *testing.T) {
	t.Chdir(t.TempDir())
	must.OK(t, os.WriteFile("file", nil, 0o600))
	must.OK(t, os.Chmod("file", 0o644))
	must.OK(t, os.Symlink("file", "link"))
	must.OK(t, WriteFile("link", []byte("new")))
	wantContent(t, "file", "new")
	if info, err := os.Stat("file"); err != nil || info.Mode() != 0o644 {
		t.Errorf("the file is %v, %v, want mode 0644", info, err)
	}
}

func TestErrorsNameTheOutput(t *testing.T) {
	t.Chdir(t.TempDir())
	must.OK(t, os.Symlink("missing/file", "link"))
	for _, name := range []string{"link", "missing/file", "."} {
		if err := WriteSecret(name, nil); err == nil || !strings.HasPrefix(err.Error(), "cannot write "+name+": ") {
			t.Errorf("%s: got %v; want an error that starts with %q", name, err, "cannot write "+name+": ")
		}
	}
}

func TestPipeIsWrittenInPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	must.OK(t, syscall.Mkfifo("pipe", 0o600))
	must.OK(t, os.Symlink("pipe", "link"))
	reader, err := os.OpenFile("pipe", os.O_RDONLY|syscall.O_NONBLOCK, 0)
	must.OK(t, err)
	defer reader.Close()
	must.OK(t, WriteSecret("link", []byte("new")))
	if got, err := io.ReadAll(reader); err != nil || string(got) != "new" {
		t.Errorf(`the pipe delivers %q, %v; want "new" and no error`, got, err)
	}
	wantType(t, "pipe", fs.ModeNamedPipe)
	if _, err := StoredPath("link"); !errors.Is(err, ErrStream) {
		t.Errorf("StoredPath: got %v, want ErrStream", err)
	}
}

// A path such as /dev/stdout leads to an open file descriptor. If the descriptor was inherited, the output is written
// at its current offset, and the file keeps its other contents. A descriptor that the program opened itself is
// rejected.
func TestDescriptorIsWrittenInPlace(t *testing.T) {
	if _, err := os.Stat("/proc/self/fd"); err != nil {
		t.Skip(err)
	}
	for flags, want := range map[int]string{os.O_TRUNC: "before new after", os.O_APPEND: "old before new after"} {
		t.Chdir(t.TempDir())
		must.OK(t, os.WriteFile("file", []byte("old "), 0o600))
		file, err := os.OpenFile("file", os.O_WRONLY|flags, 0)
		must.OK(t, err)
		defer file.Close()
		must.OK(t, os.Symlink(fmt.Sprint("/proc/self/fd/", file.Fd()), "private"))
		if err := WriteSecret("private", []byte("lost")); err == nil {
			t.Error("a descriptor that the program opened itself was written to")
		}
		inherited, err := syscall.Dup(int(file.Fd())) // not closed on exec, like a shell's redirection
		must.OK(t, err)
		defer syscall.Close(inherited)
		must.OK(t, os.Symlink(fmt.Sprint("/proc/self/fd/", inherited), "link"))
		fmt.Fprint(file, "before ")
		must.OK(t, WriteSecret("link", []byte("new")))
		fmt.Fprint(file, " after")
		wantContent(t, "file", want)
		wantType(t, "link", fs.ModeSymlink)
	}
}

// Three operations must each sync what they changed. Replacing a file syncs its directory. Writing in place syncs the
// file; that is how a path to another process's file descriptor is written. MkdirAll syncs the parent of each new
// directory.
func TestOutputsAreSynced(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	must.OK(t, err)
	file := filepath.Join(dir, "file")
	syncs := durabletest.Syncs(t, dir, func() error {
		return errors.Join(
			WriteSecret(file, nil),
			Output{path: file, kind: otherDescriptor}.WriteSecret(nil),
			MkdirAll(filepath.Join(dir, "a", "b"), 0o700),
		)
	})
	// Each entry is "PATH with NAMES": the path that was synced, and the names in the temporary directory at that moment.
	// For example, ". with a file" means that the directory was synced while it held the entries "a" and "file".
	const want = ". with file, file with file, . with a file, a with a file"
	if got := strings.Join(syncs, ", "); got != want {
		t.Errorf("got the syncs %q; want %q", got, want)
	}
}
