package target

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A CA file may be a pipe, which can be read only once. readCAFile must remember its content for a second call.
func TestCAFromAPipeCanBeUsedTwice(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(path, []byte("certificate"), 0o600) }()
	first, err := readCAFile(path)
	if err != nil || <-written != nil {
		t.Fatalf("the first read fails: %v", err)
	}
	// Remove the pipe, so that a second open fails instead of blocking forever.
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if second, err := readCAFile(path); err != nil || string(second) != string(first) {
		t.Errorf("the second read returns %q, %v; want %q", second, err, first)
	}
}
