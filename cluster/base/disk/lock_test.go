package disk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func openTestFile(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Between fork and exec, a child process has a copy of every descriptor. That must not keep a closed file locked.
func TestCloseUnlocksDespiteCopyOfDescriptor(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	first, err := TryLock(openTestFile(t, path), Exclusive)
	if err != nil {
		t.Fatal(err)
	}
	first.Advertise()
	duplicate, err := syscall.Dup(int(first.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(duplicate)
	if _, err := TryLock(openTestFile(t, path), Shared); !errors.Is(err, ErrLocked) {
		t.Fatalf("locking a locked file: %v, want ErrLocked", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, err := TryLock(openTestFile(t, path), Exclusive)
	if err != nil {
		t.Fatalf("locking after Close: %v", err)
	}
	defer second.Close()
	if advertised, _ := IsLockAdvertised(second.File); advertised {
		t.Error("the lock is still advertised after Close")
	}
}

func TestTryLockRejectsFileThatHasMoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for name, change := range map[string]func() error{
		"renamed":  func() error { return os.Rename(path, path+".1") },
		"replaced": func() error { return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, nil, 0o600)) },
	} {
		f := openTestFile(t, path)
		if err := change(); err != nil {
			t.Fatal(err)
		}
		if _, err := TryLock(f, Exclusive); !errors.Is(err, ErrLocked) {
			t.Errorf("%s: %v, want ErrLocked", name, err)
		}
	}
}
