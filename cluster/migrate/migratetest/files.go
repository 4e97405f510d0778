package migratetest

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Past is the modification time that WriteFiles sets.
var Past = time.Date(2020, 1, 2, 3, 4, 5, 678, time.UTC)

// WriteFiles creates files below dir with a distinctive mode and modification time.
func WriteFiles(t testing.TB, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		at := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(at), 0o750)
		if err == nil {
			err = os.WriteFile(at, []byte(content), 0o640)
		}
		if err == nil {
			err = os.Chtimes(at, Past, Past)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// ReadFiles returns the content of every regular file below dir, by relative path.
func ReadFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(at string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(at)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, at)
		files[name] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
