package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/durable"
)

const (
	backupSuffix = ".backup"
	listSuffix   = ".destroyed"
)

// CoverageOf returns the key versions that a backup is sure to contain if it is taken after the view.
func CoverageOf(v *store.View) (protocol.BackupCoverage, error) {
	versions, err := v.CountVersionsSince(v.LastTimestamp())
	return protocol.BackupCoverage{Timestamp: v.LastTimestamp(), Versions: versions}, err
}

// CountMissingVersions returns the number of key versions in the state that backup m does not contain.
func CountMissingVersions(m protocol.BackupInfo, v *store.View) (int, error) {
	versions, err := v.CountVersionsSince(m.CoveredUntil())
	return max(0, versions-m.Covers.Versions), err
}

// Dir is the directory for scheduled backups and revocation files. Several nodes and regions may share it.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// backupPath returns the path of a scheduled backup, which has the region and the time in its name.
func (d Dir) backupPath(o Origin) string {
	return d.path(o.Region + o.Time.UTC().Format("-20060102T150405Z") + backupSuffix)
}

// Backups returns the scheduled backups of origin's data epoch, oldest first. It ignores files that were renamed or
// cannot be read, so that they are never pruned.
func (d Dir) Backups(origin Origin) (all []protocol.BackupInfo, err error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		isBackup := strings.HasPrefix(e.Name(), origin.Region+"-") && strings.HasSuffix(e.Name(), backupSuffix)
		if !e.Type().IsRegular() || !isBackup {
			continue
		}
		path := d.path(e.Name())
		m, readErr := ReadManifest(path)
		info, infoErr := e.Info()
		if readErr == nil && infoErr == nil && m.DataEpoch == origin.DataEpoch && path == d.backupPath(m.Origin) {
			found := protocol.BackupInfo{Node: m.Node, File: path, Index: m.Index, Time: m.Time, Bytes: info.Size()}
			all = append(all, found)
		}
	}
	slices.SortFunc(all, func(a, b protocol.BackupInfo) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), a.Time.Compare(b.Time))
	})
	return all, err
}

// prune removes backups until schedule.Keep are left, and never removes the one that was just created. Backups from
// before a restore are kept, because the wrong backup may have been restored.
func (d Dir) prune(created Origin, schedule Schedule) error {
	all, err := d.Backups(created)
	others := pruningOrder(all, d.backupPath(created), schedule)
	return cmp.Or(err, removeBackups(others[:max(0, len(others)+1-schedule.Keep)]))
}

// pruningOrder returns all backups but the file spared, in the order of their removal. Those that were taken ahead of
// schedule come first, so that a burst of new keys does not shorten the history.
func pruningOrder(all []protocol.BackupInfo, spared string, schedule Schedule) []protocol.BackupInfo {
	var early, regular []protocol.BackupInfo
	for _, m := range all {
		switch {
		case m.File == spared:
		case len(regular) > 0 && m.Time.Sub(regular[len(regular)-1].Time) < schedule.Every*9/10:
			early = append(early, m)
		default:
			regular = append(regular, m)
		}
	}
	return append(early, regular...)
}

func removeBackups(backups []protocol.BackupInfo) (err error) {
	for _, old := range backups {
		if removeErr := os.Remove(old.File); !errors.Is(removeErr, fs.ErrNotExist) {
			err = cmp.Or(err, removeErr)
		}
	}
	return err
}

// createPartial creates the directory if necessary, and a partial file whose name is unique to the node.
func (d Dir) createPartial(region, node, suffix string) (*PartialFile, error) {
	if err := durable.MkdirAll(string(d), 0o700); err != nil {
		return nil, err
	}
	return CreatePartial(d.path(region + "." + node + suffix))
}

// ListPath returns the path of a region's [RevocationFile].
func (d Dir) ListPath(region string) string { return d.path(region + listSuffix) }

var errOtherRegion = errors.New("belongs to a newer region with the same name: stop the region that should not be " +
	"serving, or give each region its own directory")

// PutList writes l into the region's revocation file, replacing a file that is invalid. It does nothing if another node
// has already written a later list of the same data epoch, and fails if the file is of a later epoch.
func (d Dir) PutList(l *RevocationList, node string, ring keys.Ring) (err error) {
	p, err := d.createPartial(l.Region, node, listSuffix)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, p.Close()) }()
	path := d.ListPath(l.Region)
	old, err := ReadRevocationFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.As(err, new(InvalidFileError)):
		old = new(RevocationFile)
	case err != nil:
		return err
	case !l.Before(old.lists[0].Origin):
		// The normal case: l is at least as new as the file.
	case l.DataEpoch == old.lists[0].DataEpoch:
		return nil
	default:
		return fmt.Errorf("%s %w", path, errOtherRegion)
	}
	if err := old.write(p, l, ring); err != nil {
		return err
	}
	return p.Commit(path)
}

// FindBackup returns the path of a file that shows that a region has existed: its newest backup, or else its list of
// destroyed keys. It considers all regions if region is empty, and returns "" if there is no such file. A backup counts
// even if only its name is intact.
func (d Dir) FindBackup(region string) (string, error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	var list, newest string
	var origin Origin // of newest
	for _, e := range slices.Backward(entries) {
		path := d.path(e.Name())
		if name, isList := strings.CutSuffix(e.Name(), listSuffix); isList && (region == "" || name == region) {
			list = path
		}
		if !strings.HasSuffix(e.Name(), backupSuffix) {
			continue
		}
		m, errManifest := ReadManifest(path)
		switch {
		case errManifest != nil && (region == "" || strings.HasPrefix(e.Name(), region+"-")):
			newest = cmp.Or(newest, path)
		case errManifest == nil && (region == "" || m.Region == region) && origin.Before(m.Origin):
			newest = path // by index, because the name depends on a node's clock
			origin = m.Origin
		}
	}
	return cmp.Or(newest, list), err
}
