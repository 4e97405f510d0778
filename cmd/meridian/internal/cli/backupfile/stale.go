package backupfile

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cluster/backup"
	"meridian/cluster/protocol"
)

// CheckNotStale fails if the backup was chosen from a directory, and a newer one is in a subdirectory or in dirs, is
// recorded in a revocation list, or may be on another host. A file that the user has named always passes. destroyed is
// the value of --destroyed.
func (b *Backup) CheckNotStale(destroyed string, dirs []string) error {
	if b.inDir == nil {
		return nil
	}
	chosen := b.inDir[0]
	dir := filepath.Dir(chosen.Path)
	skipped := func(err error) { b.printer.WarnAlways("the search for a newer backup has skipped a file: %v", err) }
	gathered := backup.Dir(dir).Search(chosen.Origin, skipped)
	all := slices.Clone(gathered)
	for _, other := range slices.Compact(slices.Sorted(slices.Values(dirs))) {
		all = append(all, backup.Dir(other).Search(chosen.Origin, skipped)...)
	}
	newest := chosen
	for _, f := range all {
		if newest.Before(f.Origin) {
			newest = f
		}
	}
	if newest != chosen {
		return fmt.Errorf("%s is newer than %s: name that file, or copy it into %s", newest.Path, chosen.Path, dir)
	}

	// --destroyed selects the revocations to apply. The other lists still show how far the region got.
	paths := b.listPaths(chosen.Origin, dirs)
	if destroyed != "" && destroyed != "none" {
		paths = append(paths, destroyed)
	}
	var recorded protocol.BackupInfo
	var lists []*backup.RevocationList
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		file, _ := backup.FindRevocations(chosen.Origin, path) // Check has failed, unless --destroyed overrides this file
		if known := file.NewestBackup(chosen.DataEpoch); known.Index > recorded.Index {
			recorded = known
		}
		lists = append(lists, file.ListsAfter(chosen.Origin)...)
	}
	if recorded.Index > chosen.Index {
		return fmt.Errorf("the revocation list shows that node %s has taken a newer backup, %s: copy it into %s",
			recorded.Node, recorded.File, dir)
	}
	others := hostsAhead(chosen.Manifest, lists)
	if len(others) == 0 || slices.ContainsFunc(gathered, func(f backup.File) bool { return others[f.Node] != "" }) {
		return nil
	}
	return fmt.Errorf("%s has only the backups of node %s, and the revocation list shows later writes, so a newer "+
		"backup may be on %s: copy their backups into that directory",
		dir, chosen.Node, strings.Join(slices.Sorted(maps.Values(others)), " or "))
}

// hostsAhead describes the region's other members by their ids, if one of the lists, which are later than the backup,
// does not record the newest backup of the backup's data epoch. The members of that list count too, because they may
// have joined after the backup.
func hostsAhead(m *backup.Manifest, lists []*backup.RevocationList) map[string]string {
	hosts := map[string]string{}
	for _, list := range lists {
		if list.DataEpoch == m.DataEpoch && list.NewestBackup.Index > 0 {
			continue
		}
		members := m.Members
		if len(list.Members) > 1 { // a sole member with another id comes from an earlier restore
			members = slices.Concat(members, list.Members)
		}
		for _, peer := range members {
			hosts[peer.ID] = fmt.Sprintf("%s (%s)", peer.ID, peer.Address)
		}
	}
	delete(hosts, m.Node)
	return hosts
}
