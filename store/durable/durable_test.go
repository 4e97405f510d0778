package durable

import (
	"os"
	"path/filepath"
	"testing"
)

func TestModeOfAReplacedFile(t *testing.T) {
	for name, test := range map[string]struct {
		write func(path string) error
		want  os.FileMode
	}{
		"WriteFile keeps it":     {func(path string) error { return WriteFile(path, []byte("new"), 0o600) }, 0o644},
		"WriteSecret narrows it": {func(path string) error { return WriteSecret(path, []byte("new")) }, 0o600},
		"StreamLargeSecret narrows it": {
			func(path string) error { return StreamLargeSecret(path, writing([]byte("new"))) }, 0o600,
		},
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

func TestLargeFileIsSyncedOnlyIfItReplacesAnother(t *testing.T) {
	syncs := 0
	original := Sync
	t.Cleanup(func() { Sync = original })
	Sync = func(f *os.File) error {
		syncs++
		return original(f)
	}
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	for wantSyncs, content := range []string{"first", "second"} {
		if err := StreamLargeSecret(path, writing([]byte(content))); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(path)
		if err != nil || string(got) != content || syncs != wantSyncs {
			t.Errorf("got %q, %v after %d syncs; want %q after %d", got, err, syncs, content, wantSyncs)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("the directory has %v, %v; want only the file", entries, err)
		}
	}
}
