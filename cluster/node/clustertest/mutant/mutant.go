// Package mutant plants known bugs in copies of source files, to show that the tests catch them.
package mutant

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Edit replaces Old with New. Path is relative to the module's root. It names a file, or a directory, which stands for
// its Go files without the tests. Old must occur there exactly once.
type Edit struct{ Path, Old, New string }

// Overlay applies the edits to copies, and returns a file for the go command's -overlay flag. The overlay also hides
// the files named in without.
func Overlay(t testing.TB, edits []Edit, without ...string) string {
	t.Helper()
	return writeOverlay(t, apply(t, edits), without...)
}

// Check requires that the edits still match the source.
func Check(t testing.TB, edits ...Edit) {
	t.Helper()
	apply(t, edits)
}

// apply returns the edited sources, by path.
func apply(t testing.TB, edits []Edit) map[string]string {
	t.Helper()
	sources := map[string]string{}
	for _, edit := range edits {
		matches := 0
		for _, file := range edit.files(t) {
			source, isEdited := sources[file]
			if !isEdited {
				source = read(t, file)
			}
			if count := strings.Count(source, edit.Old); count > 0 {
				matches += count
				sources[file] = strings.Replace(source, edit.Old, edit.New, 1)
			}
		}
		if matches != 1 {
			t.Fatalf("%s contains this %d times, want once: %s", edit.Path, matches, edit.Old)
		}
	}
	return sources
}

func writeOverlay(t testing.TB, sources map[string]string, without ...string) string {
	t.Helper()
	copies := map[string]string{} // by original
	for file, source := range sources {
		copies[file] = filepath.Join(t.TempDir(), filepath.Base(file))
		must(t, os.WriteFile(copies[file], []byte(source), 0o600))
	}
	for _, file := range without {
		copies[file] = ""
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{copies})
	must(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	must(t, os.WriteFile(path, overlay, 0o600))
	return path
}

// files returns the absolute paths of the files that the edit may change.
func (e Edit) files(t testing.TB) []string {
	t.Helper()
	path := filepath.Join(moduleRoot(t), e.Path)
	if filepath.Ext(path) == ".go" {
		return []string{path}
	}
	files, err := filepath.Glob(filepath.Join(path, "*.go"))
	must(t, err)
	return slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
}

// moduleRoot returns the nearest directory at or above the test's that has a go.mod.
func moduleRoot(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	must(t, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			t.Fatal("the test does not run inside a module")
		}
		dir = filepath.Dir(dir)
	}
}

func read(t testing.TB, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
