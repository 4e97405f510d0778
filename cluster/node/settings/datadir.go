package settings

import (
	"os"
	"path/filepath"
)

// HasData reports whether a node has ever started on a data directory: it has a state file or a snapshots directory. It
// returns false if the directory cannot be accessed.
func HasData(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, StateFile))
	_, errSnapshots := os.Lstat(filepath.Join(dir, "snapshots"))
	return err == nil || errSnapshots == nil
}

const (
	StateFile = "state.db"
)
