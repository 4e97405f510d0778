package durable

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

func TestModeOfAReplacedFile(t *testing.T) {
	for name, test := range map[string]struct {
		write func(path string) error
		want  os.FileMode
	}{
		"WriteFile keeps it":     {func(path string) error { return WriteFile(path, []byte("new"), 0o600) }, 0o644},
		"WriteSecret narrows it": {func(path string) error { return WriteSecret(path, []byte("new")) }, 0o600},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			if err := WriteFile(path, []byte("old"), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := test.write(path); err != nil {
				t.Fatal(err)
			}
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			if content, _ := os.ReadFile(path); string(content) != "new" || info.Mode() != test.want {
				t.Errorf("the file holds %q with mode %v, want %q with %v", content, info.Mode(), "new", test.want)
			}
		})
	}
}

func wantFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	if got, err := fs.Glob(os.DirFS(dir), "*"); err != nil || !slices.Equal(got, want) {
		t.Errorf("the directory has %q, %v; want %q", got, err, want)
	}
}

// A write fails halfway. Its temporary file must be in the target's directory, where RemoveTempFiles would find it
// after a crash. Afterwards only the old file may be left.
func TestFailedWriteLeavesOnlyTheOldFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := os.WriteFile(path, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	errSource := errors.New("the source has failed")
	var tempNames []string
	for range 3 { // The random number in a name is too short for tempFileName about once in 90,000 writes.
		err := StreamSecret(path, func(w io.Writer) error {
			entries, errRead := os.ReadDir(dir)
			if errRead != nil || len(entries) != 2 {
				t.Fatalf("during the write, the directory has %v, %v; want a temporary file too", entries, errRead)
			}
			tempNames = append(tempNames, entries[0].Name())
			_, errWrite := io.WriteString(w, "half")
			return errors.Join(errSource, errWrite)
		})
		if !errors.Is(err, errSource) {
			t.Errorf("got the error %v, want %v", err, errSource)
		}
	}
	if !slices.ContainsFunc(tempNames, tempFileName.MatchString) {
		t.Errorf("the temporary files are %q, want names that match %v", tempNames, tempFileName)
	}
	if content, err := os.ReadFile(path); string(content) != "old" {
		t.Errorf("the file holds %q, %v; want the old content", content, err)
	}
	wantFiles(t, dir, "file")
}

func TestNewFileGetsItsModeDespiteTheUmask(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	defer syscall.Umask(syscall.Umask(0o077))
	if err := WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o644 {
		t.Errorf("the file is %v, %v; want the mode 0644", info, err)
	}
}

func TestOnlyTemporaryFilesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	const random = "123456789012345"
	for _, name := range []string{".a" + random, ".b" + random, ".c20270101", "d" + random} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := RemoveTempFilesOf(filepath.Join(dir, "a")); err != nil {
		t.Fatal(err)
	}
	wantFiles(t, dir, ".b"+random, ".c20270101", "d"+random)
	if err := RemoveTempFiles(dir); err != nil {
		t.Fatal(err)
	}
	wantFiles(t, dir, ".c20270101", "d"+random)
}

// MkdirAll must sync the parent of each directory that it creates, once the parent contains that directory.
func TestEachNewDirectoryIsSyncedIntoItsParent(t *testing.T) {
	t.Chdir(t.TempDir())
	var synced []string
	original := Sync
	t.Cleanup(func() { Sync = original })
	Sync = func(dir *os.File) error {
		names, err := dir.Readdirnames(0)
		synced = append(synced, fmt.Sprint(dir.Name(), " with ", names))
		return err
	}
	if err := MkdirAll("a/b/c", 0o700); err != nil {
		t.Fatal(err)
	}
	if want := []string{". with [a]", "a with [b]", "a/b with [c]"}; !slices.Equal(synced, want) {
		t.Errorf("synced %q, want %q", synced, want)
	}
}
