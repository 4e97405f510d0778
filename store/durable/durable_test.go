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
