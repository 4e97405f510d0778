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

	"meridian/cluster/protocol"
)

// File is a backup in a directory, with its header.
type File struct {
	*Manifest
	Path string
}

// compare orders origins as Before does, and those of the same state by time.
func (o Origin) compare(other Origin) int {
	return cmp.Or(o.Began.Compare(other.Began), cmp.Compare(o.Index, other.Index), o.Time.Compare(other.Time))
}

// isBackupName reports whether a file's name is that of a complete backup.
func isBackupName(name string) bool {
	return !strings.HasPrefix(name, ".") && strings.HasSuffix(name, backupSuffix)
}

// NewestFirst returns the directory's backups, at least one, in the order of their headers, because a name depends on
// a node's clock. It fails if they are of several regions, or if a file whose header is unreadable may be the newest.
func (d Dir) NewestFirst() (all []File, err error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	unreadable := map[string]error{}
	for _, e := range entries {
		if e.IsDir() || !isBackupName(e.Name()) {
			continue
		}
		path := d.path(e.Name())
		m, err := ReadManifest(path)
		if err != nil {
			unreadable[path] = WithFileName(path, err)
			continue
		}
		if len(all) > 0 && m.ClusterID != all[0].ClusterID {
			return nil, fmt.Errorf("%s has backups of several regions, such as %s and %s: name a file, or give each "+
				"region its own directory", d, all[0].Path, path)
		}
		all = append(all, File{Manifest: m, Path: path})
	}
	slices.SortFunc(all, func(a, b File) int { return b.compare(a.Origin) })
	for path, err := range unreadable {
		if len(all) == 0 {
			return nil, err
		}
		isScheduled, _ := filepath.Match(all[0].Region+"-????????T??????Z"+backupSuffix, filepath.Base(path))
		if !isScheduled || path >= d.backupPath(all[0].Origin) {
			return nil, fmt.Errorf("%w. It may be the newest backup; the next is %s", err, all[0].Path)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no backup: *%s: %w", d, backupSuffix, fs.ErrNotExist)
	}
	return all, nil
}

// Search returns the backups of state's region and data epoch in the directory and all its subdirectories, including
// linked ones. It passes the error of each file or directory that it cannot read to skipped.
func (d Dir) Search(state Origin, skipped func(error)) (found []File) {
	visited := map[string]bool{}
	var search func(path string) error
	search = func(path string) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if info.Mode().IsRegular() && isBackupName(filepath.Base(path)) {
			m, err := ReadManifest(path)
			if err == nil && m.ClusterID == state.ClusterID && m.DataEpoch == state.DataEpoch {
				found = append(found, File{Manifest: m, Path: path})
			}
			return WithFileName(path, err)
		}
		if !info.IsDir() || info.Name() == "lost+found" {
			return nil
		}
		target, err := filepath.EvalSymlinks(path)
		if err != nil || visited[target] {
			return err
		}
		visited[target] = true
		entries, err := os.ReadDir(path)
		for _, e := range entries {
			if err := search(filepath.Join(path, e.Name())); err != nil {
				skipped(err)
			}
		}
		return err
	}
	if err := search(string(d)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		skipped(err)
	}
	return found
}

// ListsAfter returns the file's lists that are later than state, without authenticating them. f may be nil.
func (f *RevocationFile) ListsAfter(state Origin) []*RevocationList {
	if f == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(f.lists), func(l *RevocationList) bool { return !state.Before(l.Origin) })
}

// NewestBackup returns the backup that the list of a data epoch records, without authenticating that list. The result
// is zero if there is no such record. f may be nil.
func (f *RevocationFile) NewestBackup(epoch string) protocol.BackupInfo {
	if f == nil {
		return protocol.BackupInfo{}
	}
	for _, l := range f.lists {
		if l.DataEpoch == epoch {
			return l.NewestBackup
		}
	}
	return protocol.BackupInfo{}
}

// FindRevocations reads the revocation files that exist among paths, and keeps the newest list of each data epoch of
// the state's cluster, because any copy may be stale. It returns nil if there is no such list.
func FindRevocations(state Origin, paths ...string) (*RevocationFile, error) {
	var names []string
	var lists []*RevocationList
	for _, path := range paths {
		f, err := ReadRevocationFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		own := slices.DeleteFunc(f.lists, func(l *RevocationList) bool { return l.ClusterID != state.ClusterID })
		if len(own) > 0 && !slices.Contains(names, path) {
			names = append(names, path)
			lists = append(lists, own...)
		}
	}
	if len(lists) == 0 {
		return nil, nil
	}
	slices.SortFunc(lists, func(a, b *RevocationList) int { return b.compare(a.Origin) })
	lists = slices.CompactFunc(lists, func(a, b *RevocationList) bool { return a.DataEpoch == b.DataEpoch })
	return &RevocationFile{name: strings.Join(names, " or "), lists: lists}, nil
}

// Name returns the path of the file, or the paths of those that FindRevocations has merged.
func (f *RevocationFile) Name() string { return f.name }
