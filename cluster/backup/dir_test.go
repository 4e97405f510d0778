package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// Pruning to two backups must keep the two that were written last. It must also leave alone a backup that the operator
// has renamed, and a backup from before the region was restored (recognized by its different DataEpoch).
func TestPruneKeepsRenamedBackupsAndThoseOfOtherEpochs(t *testing.T) {
	r, f := newRegion(t), Dir(t.TempDir())
	put := func(suffix string, edits ...func(*Manifest)) string {
		r.now = r.now.Add(time.Hour)
		path := strings.TrimSuffix(f.backupPath(r.manifest().Origin), backupSuffix) + suffix
		r.ok(os.WriteFile(path, r.backup(edits...), 0o600))
		return path
	}
	want := []string{put(backupSuffix, func(m *Manifest) { m.DataEpoch = "before a restore" }), put("-keep" + backupSuffix)}
	put(backupSuffix)
	put(backupSuffix)
	want = append(want, put(backupSuffix))
	r.now = r.now.AddDate(-1, 0, 0) // The clock is set back, so the newest backup has the oldest name.
	want = append([]string{put(backupSuffix)}, want...)
	r.ok(f.prune(r.manifest().Origin, Schedule{Keep: 2}))
	if got := must.Get(filepath.Glob(f.path("*"))); !slices.Equal(got, want) {
		t.Errorf("left %v, want %v", got, want)
	}
}

// Two backups are taken on the hourly schedule, and then three extra ones, a minute apart. When only three may remain,
// pruning must keep both scheduled backups and the newest extra one.
func TestPruneRemovesEarlyBackupsFirst(t *testing.T) {
	r, f := newRegion(t), Dir(t.TempDir())
	var files []string
	for _, after := range []time.Duration{0, time.Hour, time.Minute, time.Minute, time.Minute} {
		r.now = r.now.Add(after)
		files = append(files, f.backupPath(r.manifest().Origin))
		r.ok(os.WriteFile(files[len(files)-1], r.backup(), 0o600))
	}
	r.ok(f.prune(r.manifest().Origin, Schedule{Every: time.Hour, Keep: 3}))
	if got, want := must.Get(filepath.Glob(f.path("*"))), []string{files[0], files[1], files[4]}; !slices.Equal(got, want) {
		t.Errorf("left %v, want %v", got, want)
	}
}

// Several nodes write their revocation lists (the disables and deletions that a restore must reapply) to one directory.
// A newer list must not be overwritten by a lagging node, nor by a node that still runs from before a restore.
func TestListInASharedDirectoryNeverGoesBack(t *testing.T) {
	r, f := newRegion(t), Dir(t.TempDir())
	key := r.key(1, "r1")
	backup, lagging := r.backup(), r.list()
	r.disable(key)
	r.ok(f.PutList(r.list(), "a", r.ring))
	r.ok(f.PutList(lagging, "b", r.ring))

	// A restore gives the region a new DataEpoch, an id that tells its data apart from that before the restore. Once
	// the restored region has written its revocation list, a node from before the restore must fail to write its own.
	restored := *lagging
	restored.DataEpoch = "next"
	restored.Began = r.now
	restored.Time = r.now.Add(time.Hour)
	r.ok(f.PutList(&restored, "c", r.ring))
	r.ok(f.PutList(&restored, "d", r.ring))
	if f.PutList(r.list(), "a", r.ring) == nil {
		t.Error("the former region writes over the list of its successor")
	}
	// The file also keeps the revocation list from before the restore, so the operator can repeat the restore with it.
	file := must.Get(os.ReadFile(f.ListPath("r1")))
	c := must.Get(r.check(backup, file))
	if len(c.Changes.Disabled) != 1 {
		t.Errorf("the disabled keys are %v; want one", c.Changes.Disabled)
	}
	if !c.Sequel.Known.Equal(r.now) {
		t.Errorf("revocations are known until %v; want %v", c.Sequel.Known, r.now)
	}
	if c.Sequel.Restored.IsZero() {
		t.Error("the file does not show the earlier restore")
	}
	if c.Sequel.listCount != 2 {
		t.Errorf("the file has %d lists; want 2", c.Sequel.listCount)
	}
	_, err := r.check(backup, file[:bytes.LastIndex(file, []byte(`{"format"`))]) // truncated after the first of the two lists
	wantInvalidFile(t, err, "truncated")
}

// Each step writes a list over that of the previous step, with the newest backup that its writer knows of.
func TestListNeverLowersItsNewestBackupWithinADataEpoch(t *testing.T) {
	r, dir := newRegion(t), Dir(t.TempDir())
	path := dir.ListPath("r1")
	put := func(epoch string, index uint64) {
		list := r.list()
		list.DataEpoch = epoch
		list.NewestBackup.Index = index
		r.ok(dir.PutList(list, "a", r.ring))
	}
	want := func(when, epoch string, index uint64) {
		t.Helper()
		if got := must.Get(ReadRevocationFile(path)).NewestBackup(epoch).Index; got != index {
			t.Errorf("%s, the %s epoch's newest backup has index %d, want %d", when, epoch, got, index)
		}
	}
	put("first", 7)
	put("first", 0)
	want("after a restart", "first", 7)
	put("first", 5)
	want("after the node has found its own older backup", "first", 7)
	put("first", 9)
	want("after another backup", "first", 9)

	put("second", 3)
	want("after a restore", "second", 3)
	want("after a restore", "first", 9)

	damaged := bytes.Replace(must.Get(os.ReadFile(path)), []byte(`"file":"","index":3`), []byte(`"file":"","index":8`), 1)
	r.ok(os.WriteFile(path, damaged, 0o600))
	want("in the damaged list", "second", 8)
	put("second", 4)
	want("after a damaged list", "second", 4)
}

func TestSavedBackupReplacesOnlyAnEmptyFileOrAnOlderBackup(t *testing.T) {
	r, path := newRegion(t), filepath.Join(t.TempDir(), "file")
	earlier := r.backup()
	r.key(1, "r1")
	by := r.manifest().Origin
	r.key(2, "r1")
	for name, test := range map[string]struct{ content, wantErr string }{
		"an empty file":           {"", ""},
		"an older backup":         {string(earlier), ""},
		"another kind of file":    {"a root key", "not a backup"},
		"a newer backup":          {string(r.backup()), "newer"},
		"another region's backup": {string(newRegion(t).backup()), "another region"},
	} {
		r.ok(os.WriteFile(path, []byte(test.content), 0o600))
		err := CheckReplaceable(path, by)
		if test.wantErr == "" && err != nil {
			t.Errorf("%s: got the error %v, want none", name, err)
		}
		if test.wantErr != "" && !strings.Contains(fmt.Sprint(err), test.wantErr) {
			t.Errorf("%s: got the error %v, want one that contains %q", name, err, test.wantErr)
		}
	}
	first := must.Get(CreatePartial(path))
	if _, err := CreatePartial(path); err == nil {
		t.Error("CreatePartial succeeded while another writer has the file open")
	}
	r.ok(first.Close())
}

// nextBackupNode picks which of two nodes takes the next backup. Each case gives the backup status of node a, and the
// expected choice. Node b always takes hourly backups, and last tried two hours ago. The region's membership last
// changed at Raft index 7, so a backup from before that index is outdated.
func TestWhichNodeTakesTheNextBackup(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	const every = time.Hour
	type status = protocol.BackupStatus
	aged := func(d time.Duration) protocol.BackupInfo { return protocol.BackupInfo{Index: 7, Time: ago(d)} }
	for name, test := range map[string]struct {
		a    status
		want string // empty if no node should take a backup now
	}{
		"has never tried":                 {status{Every: every}, "a"},
		"tried more recently than b":      {status{Every: every, Tried: ago(every)}, "b"},
		"takes no backups":                {status{}, "b"},
		"knows a recent backup":           {status{Newest: aged(every - 1)}, ""},
		"knows an hour-old backup":        {status{Newest: aged(every)}, "b"},
		"knows a backup from the future":  {status{Newest: aged(-every)}, "b"},
		"has a longer interval":           {status{Every: 2 * every, Newest: aged(every)}, "b"},
		"knows a backup of older members": {status{Newest: protocol.BackupInfo{Index: 6, Time: now}}, "b"},
		"has new key material": {
			status{Every: every, Unbacked: 1, Tried: ago(minNewMaterialInterval), Newest: aged(minNewMaterialInterval)}, "a",
		},
		"has new material right after a backup": {
			status{Every: every, Unbacked: 1, Newest: aged(minNewMaterialInterval - 1)}, "",
		},
		"has new material that may still wait": {
			status{Every: every, Unbacked: 1, UnbackedInterval: every / 2, Newest: aged(every/2 - 1)}, "",
		},
		"has new material that has waited long enough": {
			status{Every: every, Unbacked: 1, UnbackedInterval: every / 2, Newest: aged(every / 2)}, "a",
		},
		"has new material that may wait, but a scheduled backup is due": {
			status{Every: every, Unbacked: 1, UnbackedInterval: 2 * every, Newest: aged(every)}, "a",
		},
		"is taking a backup": {status{Every: every, Busy: ago(stallTimeout - 1)}, ""},
		"hangs in a backup":  {status{Every: every, Busy: ago(stallTimeout)}, "b"},
	} {
		nodes := map[string]status{"a": test.a, "b": {Every: every, Tried: ago(2 * every)}}
		if got := nextBackupNode(nodes, 7, now); got != test.want {
			t.Errorf("if node a %s, the choice is %q; want %q", name, got, test.want)
		}
	}
}

// Each case gives the files in a directory, the region to look for ("" for any), and the file that FindBackup must
// return. That is the newest backup or, if there is none, the region's revocation list (the file ending in .destroyed).
func TestFindBackup(t *testing.T) {
	for _, tc := range []struct{ files, region, want string }{
		{"", "", ""},
		{"notes.txt r1.n1.backup.partial", "", ""},
		{"r1-20260101T000000Z.backup r1-20260102T000000Z.backup r1.destroyed", "r1", "r1-20260102T000000Z.backup"},
		{"r1-20260101T000000Z.backup r1.destroyed", "r2", ""},
		{"r1-20260101T000000Z.backup", "", "r1-20260101T000000Z.backup"},
		{"r1.destroyed r2.destroyed", "r1", "r1.destroyed"},
	} {
		dir := filepath.Join(t.TempDir(), "backups")
		for _, name := range strings.Fields(tc.files) {
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		path, err := Dir(dir).FindBackup(tc.region)
		if got := strings.TrimPrefix(path, dir+"/"); got != tc.want || err != nil {
			t.Errorf("region %q in %q: got %q, %v; want %q", tc.region, tc.files, got, err, tc.want)
		}
	}
}

func TestFindBackupPrefersTheHigherIndexToTheLaterName(t *testing.T) {
	r, dir := newRegion(t), Dir(t.TempDir())
	older := dir.path("r1-29990101T000000Z.backup")
	newer := dir.path("r1-20260101T000000Z.backup")
	r.ok(os.WriteFile(older, r.backup(), 0o600))
	r.ok(os.WriteFile(newer, r.backup(func(m *Manifest) { m.Index++ }), 0o600))
	if got, err := dir.FindBackup(r.manifest().Region); got != newer || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, newer)
	}
}
