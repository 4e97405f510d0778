// Package mutant makes known mistakes in copies of source files, for tests that have to fail with them.
package mutant

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Edit replaces a text that a file has exactly once. The file is named from the test's folder.
type Edit struct{ File, Old, New string }

// Overlay makes the edits in copies, and returns the file for the go command's -overlay, which also leaves some files out.
func Overlay(t testing.TB, edits []Edit, without ...string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	replace := map[string]string{}
	for _, e := range edits {
		from := replace[e.File]
		if from == "" {
			from, replace[e.File] = e.File, filepath.Join(t.TempDir(), filepath.Base(e.File))
		}
		text, err := os.ReadFile(from)
		must(err)
		if n := strings.Count(string(text), e.Old); n != 1 {
			t.Fatalf("%s has %d times, not once: %s", e.File, n, e.Old)
		}
		must(os.WriteFile(replace[e.File], []byte(strings.Replace(string(text), e.Old, e.New, 1)), 0o600))
	}
	for _, file := range without {
		replace[file] = ""
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	must(err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	must(os.WriteFile(path, overlay, 0o600))
	return path
}
