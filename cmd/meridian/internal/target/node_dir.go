package target

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

const (
	// DirVariable is the environment variable that names the directory of this host's node.
	DirVariable = "MERIDIAN_DIR"
	// SystemDir is the default node directory for root and for the systemd unit.
	SystemDir = "/etc/meridian"
)

// NodeDirs returns the directories in which to look for this host's node. The commands init and join use the first.
func NodeDirs() []string {
	if dir := firstEnv(DirVariable); dir != "" {
		return []string{dir}
	}
	if userDir, err := os.UserConfigDir(); err == nil && os.Geteuid() != 0 {
		return []string{filepath.Join(userDir, "meridian"), SystemDir}
	}
	return []string{SystemDir}
}

// FindConfig returns the path of the node configuration in dir. It prefers a file named NODE.yaml after its node id,
// and otherwise accepts any YAML file that has a node id. The error matches fs.ErrNotExist if there is none. Several
// candidates are a usage error.
func FindConfig(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var found, named []string
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".yaml" {
			continue
		}
		path := filepath.Join(dir, e.Name())
		text, err := textfile.ReadFileIndented(path, bounded.MaxConfigBytes)
		if err != nil {
			return "", err
		}
		// A file that does not parse counts as a candidate, so that loading it reports the syntax error.
		id, err := config.NodeID(text)
		if err != nil || id != "" {
			found = append(found, path)
		}
		if e.Name() == id+".yaml" {
			named = append(named, path)
		}
	}
	if len(named) > 0 {
		found = named
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%s contains no node: its NODE.yaml %w", dir, fs.ErrNotExist)
	case 1:
		return found[0], nil
	}
	return "", clierr.UsageError("%s contains several nodes: %s", dir, strings.Join(found, ", "))
}
