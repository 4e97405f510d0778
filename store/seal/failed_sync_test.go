package seal

import (
	"os"
	"path/filepath"
	"testing"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
)

// A key that could not be synced must not get its final name, where a later command would find it and use it.
func TestGenerateFileStopsAtAFailedSync(t *testing.T) {
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		dir := memdir.New(t)
		fault.Run(func() error { return GenerateFile(filepath.Join(dir, "root.key")) })
		files, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Dir(fault.Path()) == dir && len(files) > 0 {
			t.Errorf("the key could not be synced, but the directory holds %v; want no file", files)
		}
	})
}
