package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

const (
	// DirVariable names the folder of this host's node to every verb.
	DirVariable = "MERIDIAN_DIR"
	// SystemDir is that folder for root and for the systemd unit.
	SystemDir = "/etc/meridian"
)

// NodeDirs are the folders in which this host's node may have its files; init and join take the first.
func NodeDirs() []string {
	if dir := firstEnv(DirVariable); dir != "" {
		return []string{dir}
	}
	if own, err := os.UserConfigDir(); err == nil && os.Geteuid() != 0 {
		return []string{filepath.Join(own, "meridian"), SystemDir}
	}
	return []string{SystemDir}
}

// ConfigIn returns the configuration of the node in a folder: NODE.yaml, or else the one under another name. Error: fs.ErrNotExist.
func ConfigIn(dir string) (string, error) {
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
		text, err := textfile.ReadFileIndented(path, bounded.Settings)
		if err != nil {
			return "", err
		}
		var file struct{ Node struct{ ID string } }
		if yaml.Unmarshal(text, &file) != nil || file.Node.ID != "" { // whoever reads a broken one says what is wrong with it
			found = append(found, path)
		}
		if e.Name() == file.Node.ID+".yaml" {
			named = append(named, path)
		}
	}
	if len(named) > 0 {
		found = named
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%s has no node: its NODE.yaml %w", dir, fs.ErrNotExist)
	case 1:
		return found[0], nil
	}
	return "", UsageError("%s has several nodes: %s", dir, strings.Join(found, ", "))
}
