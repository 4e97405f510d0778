package backup

import (
	"os"
	"path/filepath"
	"testing"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// The command must not report a backup as saved unless both its content and its name are on the disk.
func TestSaveStopsAtAFailedSync(t *testing.T) {
	tier.Slow(t)
	content, err := os.ReadFile("../../../../../cluster/backup/testdata/first.backup")
	if err != nil {
		t.Fatal(err)
	}
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		dir := memdir.New(t)
		partial := filepath.Join(dir, ".a.backup.partial")
		s := serveBackup(t, content, partial, 0)
		fault.Run(func() error { return save(t.Context(), s, []string{filepath.Join(dir, "a.backup")}) })
		files, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if fault.Path() == partial && len(files) > 0 {
			t.Errorf("the backup could not be synced, but the directory holds %v; want no file", files)
		}
	})
}
