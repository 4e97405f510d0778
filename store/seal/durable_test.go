package seal

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/store/durable/durabletest"
)

// GenerateFile syncs the key under a temporary name, and then the directory once the file has its final name. If a
// crash lost the root key, everything wrapped under it would be lost too.
func TestKeyFileIsSynced(t *testing.T) {
	dir := t.TempDir()
	// Each sync is recorded in the form "SYNCED-PATH with FILES-IN-DIR".
	seen := durabletest.Syncs(t, dir, func() error { return GenerateFile(filepath.Join(dir, "root.key")) })
	if len(seen) != 2 {
		t.Fatalf("synced %q, want a file and then its directory", seen)
	}
	if !strings.HasPrefix(seen[0], ".root-key-") || strings.Contains(seen[0], " root.key") {
		t.Errorf("the first sync is %q, want the temporary file before root.key exists", seen[0])
	}
	if !strings.HasPrefix(seen[1], ". with ") || !strings.HasSuffix(seen[1], " root.key") {
		t.Errorf("the second sync is %q, want the directory with root.key in it", seen[1])
	}
}

// Commit must sync the new key under its final name while the successor's file still exists, so that a crash leaves
// the key in one of them. It must then sync the deletion of that file.
func TestCommitSyncsTheNewKeyBeforeItDeletesTheSuccessor(t *testing.T) {
	n, _ := installedNodeKey(t, nil)
	if _, err := n.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := []string{". with node.key node.key.new", ". with node.key"}
	if got := durabletest.Syncs(t, filepath.Dir(n.Path()), n.Commit); !slices.Equal(got, want) {
		t.Errorf("synced %q, want %q", got, want)
	}
}
