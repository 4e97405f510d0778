package setup

import (
	"cmp"
	"path/filepath"
	"strings"

	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
)

// defaultBackups turns on the backups of a new region, in the standard directory.
const defaultBackups = "backups.to=" + config.BackupDirName

// systemBackupDir is the standard backup directory of a node in target.SystemDir. The systemd unit may write there.
const systemBackupDir = install.SystemDataDir + "/" + config.BackupDirName

// ownBackupDir returns the setting that gives the new node id its own standard backup directory, if the region's
// settings name a standard one. The sender's may be out of this node's reach, or belong to another node of the machine.
// It returns nil for any other directory.
func (h *host) ownBackupDir(id string, regionSettings []string) []string {
	if dir := lastValue(regionSettings, "backups.to"); dir != config.BackupDirName && dir != systemBackupDir {
		return nil
	}
	dir := filepath.Join(h.dir, config.BackupDirName)
	if h.dir == target.SystemDir {
		dir = systemBackupDir
	}
	data := cmp.Or(lastValue(h.set, "node.data"), h.dataDir(id))
	if !filepath.IsAbs(data) {
		data = filepath.Join(h.dir, data)
	}
	switch data = filepath.Clean(data); {
	case h.node != nil && h.node.Backups.To != "":
		dir = h.node.Backups.To
	case strings.HasPrefix(dir+"/", data+"/"): // the backups must outlive the data directory
		dir = data + "-" + config.BackupDirName
	}
	return []string{"backups.to=" + dir}
}
