package durabletest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/store/durable"
)

// Syncs runs f and returns one string for each call of durable.Sync, of the form "PATH with NAMES". PATH is the synced
// file, relative to dir, and NAMES are the entries of dir at that moment. An error from f fails the test, and so
// does a file or directory that f extends after its last sync. Syncs replaces durable.Sync while f runs, so the test
// must not be parallel.
func Syncs(t *testing.T, dir string, f func() error) (seen []string) {
	t.Helper()
	realSync := durable.Sync
	defer func() { durable.Sync = realSync }()
	synced := syncedFiles{t: t}
	durable.Sync = func(file *os.File) error {
		synced.record(file.Name())
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Error(err)
		}
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		path, err := filepath.Rel(dir, file.Name())
		if err != nil {
			t.Error(err)
		}
		seen = append(seen, path+" with "+strings.Join(names, " "))
		return realSync(file)
	}
	if err := f(); err != nil {
		t.Error(err)
	}
	synced.wantNoAdditions()
	return seen
}
