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

	"meridian/cluster/api/protocol"
	"meridian/cluster/keys"
	"meridian/store"
)

const (
	backupSuffix = ".backup"
	listSuffix   = ".destroyed"
)

// CoverageOf returns the coverage of a backup that is made after the view.
func CoverageOf(v *store.View) (protocol.BackupCoverage, error) {
	versions, err := v.CountVersionsSince(v.LastStamp())
	return protocol.BackupCoverage{Timestamp: v.LastStamp(), Versions: versions}, err
}

// Lacks counts the key versions of a state that the backup does not have.
func Lacks(m protocol.BackupInfo, v *store.View) (int, error) {
	versions, err := v.CountVersionsSince(cmp.Or(m.Covers.Timestamp, m.Time))
	return max(0, versions-m.Covers.Versions), err
}

// Folder is where scheduled backups go. Nodes and regions may share one.
type Folder string

func (f Folder) path(name string) string { return filepath.Join(string(f), name) }

// dated is the name of a backup.
func (f Folder) dated(o Origin) string {
	return f.path(o.Region + o.Time.UTC().Format("-20060102T150405Z") + backupSuffix)
}

// Backups returns those of a data epoch that still have the name which they were given, the oldest first.
func (f Folder) Backups(of Origin) (all []protocol.BackupInfo, err error) {
	entries, err := os.ReadDir(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || !strings.HasPrefix(e.Name(), of.Region+"-") || !strings.HasSuffix(e.Name(), backupSuffix) {
			continue
		}
		path := f.path(e.Name())
		// What can't be read is not known to be ours.
		if m, unread := ManifestIn(path); unread == nil && m.DataEpoch == of.DataEpoch && path == f.dated(m.Origin) {
			all = append(all, protocol.BackupInfo{Node: m.Node, File: path, Index: m.Index, Time: m.Time})
		}
	}
	slices.SortFunc(all, func(a, b protocol.BackupInfo) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), a.Time.Compare(b.Time))
	})
	return all, err
}

// prune removes backups until keep are left, and never the one that was just made. It first removes those that were
// made ahead of schedule, so that a burst of new keys does not shorten the history. Backups from before a restore stay:
// it may have been a restore of the wrong one.
func (f Folder) prune(made Origin, schedule Schedule) error {
	others, err := f.Backups(made)
	var early, regular []protocol.BackupInfo
	for _, m := range others {
		switch {
		case m.File == f.dated(made):
		case len(regular) > 0 && m.Time.Sub(regular[len(regular)-1].Time) < schedule.Every*9/10:
			early = append(early, m)
		default:
			regular = append(regular, m)
		}
	}
	others = append(early, regular...)
	for _, old := range others[:max(0, len(others)+1-schedule.Keep)] {
		if failed := os.Remove(old.File); !errors.Is(failed, fs.ErrNotExist) {
			err = cmp.Or(err, failed)
		}
	}
	return err
}

// begin makes a partial file that is one node's.
func (f Folder) begin(region, node, suffix string) (*Partial, error) {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return nil, err
	}
	return Begin(f.path(region + "." + node + suffix))
}

// Lists is where a region's are.
func (f Folder) Lists(region string) string { return f.path(region + listSuffix) }

var errOtherRegion = errors.New("is of a region of this name that began later: stop the one that is not to serve, or give each a folder of its own")

// putList writes a list, unless another node has written a later one.
func (f Folder) putList(l *List, node string, ring keys.Ring) (err error) {
	p, err := f.begin(l.Region, node, listSuffix)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, p.Close()) }()
	path := f.Lists(l.Region)
	old, err := ReadLists(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.As(err, new(Flaw)):
		old = new(Lists)
	case err != nil:
		return err
	case !l.Before(old.all[0].Origin):
	case l.DataEpoch == old.all[0].DataEpoch:
		return nil
	default:
		return fmt.Errorf("%s %w", path, errOtherRegion)
	}
	if err := old.write(p, l, ring); err != nil {
		return err
	}
	return p.Commit(path)
}
