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

	"meridian/cluster/api/protocol"
)

func TestPruneLeavesWhatIsNotItsOwn(t *testing.T) {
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
	r.now = r.now.AddDate(-1, 0, 0) // the clock is set
	want = append([]string{put(backupSuffix)}, want...)
	r.ok(f.prune(r.manifest().Origin, Schedule{Keep: 2}))
	if got := must(filepath.Glob(f.path("*"))); !slices.Equal(got, want) {
		t.Errorf("left %v, want %v", got, want)
	}
}

func TestPruneRemovesEarlyBackupsFirst(t *testing.T) {
	r, f := newRegion(t), Dir(t.TempDir())
	var files []string
	for _, after := range []time.Duration{0, time.Hour, time.Minute, time.Minute, time.Minute} {
		r.now = r.now.Add(after)
		files = append(files, f.backupPath(r.manifest().Origin))
		r.ok(os.WriteFile(files[len(files)-1], r.backup(), 0o600))
	}
	r.ok(f.prune(r.manifest().Origin, Schedule{Every: time.Hour, Keep: 3}))
	if got, want := must(filepath.Glob(f.path("*"))), []string{files[0], files[1], files[4]}; !slices.Equal(got, want) {
		t.Errorf("left %v, want %v", got, want)
	}
}

func TestListInASharedFolderGoesForward(t *testing.T) {
	r, f := newRegion(t), Dir(t.TempDir())
	key := r.key(1, "r1")
	backup, lagging := r.backup(), r.list()
	r.disable(key)
	r.ok(f.PutList(r.list(), "a", r.ring))
	r.ok(f.PutList(lagging, "b", r.ring))
	restored := *lagging
	restored.DataEpoch, restored.Began, restored.Time = "next", r.now, r.now.Add(time.Hour)
	r.ok(f.PutList(&restored, "c", r.ring))
	r.ok(f.PutList(&restored, "d", r.ring))
	if f.PutList(r.list(), "a", r.ring) == nil {
		t.Error("the former region writes over the list of its successor")
	}
	// The restore was made without the list, and is made again with it.
	file := must(os.ReadFile(f.ListPath("r1")))
	if c := must(r.check(backup, file)); len(c.Changes.Disabled) != 1 || !c.Sequel.Known.Equal(r.now) || c.Sequel.Restored.IsZero() || c.Sequel.listCount != 2 {
		t.Errorf("c.Changes, c.Sequel = %+v, %+v; "+
			"want len(c.Changes.Disabled) = 1, c.Sequel.Known = %v, a non-zero c.Sequel.Restored and "+
			"c.Sequel.listCount = 2", c.Changes, c.Sequel, r.now)
	}
	if _, err := r.check(backup, file[:bytes.LastIndex(file, []byte(`{"format"`))]); !isInvalidFile(err, "truncated") {
		t.Errorf("cut between two lists: %v", err)
	}
}

func TestWhatASavedBackupReplaces(t *testing.T) {
	r, path := newRegion(t), filepath.Join(t.TempDir(), "file")
	earlier := r.backup()
	r.key(1, "r1")
	by := r.manifest().Origin
	r.key(2, "r1")
	for content, want := range map[string]string{
		"": "<nil>", string(earlier): "<nil>", "a root key": "not a backup", string(r.backup()): "newer", string(newRegion(t).backup()): "another region",
	} {
		r.ok(os.WriteFile(path, []byte(content), 0o600))
		if err := CheckReplaceable(path, by); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	first := must(CreatePartial(path))
	if _, err := CreatePartial(path); err == nil {
		t.Error("two write one file")
	}
	r.ok(first.Close())
}

func TestWhoseTurn(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	const every = time.Hour
	for name, test := range map[string]struct {
		a    protocol.BackupStatus
		want string
	}{
		"has never tried":            {protocol.BackupStatus{Every: every}, "a"},
		"tried later than the other": {protocol.BackupStatus{Every: every, Tried: ago(every)}, "b"},
		"makes none":                 {protocol.BackupStatus{}, "b"},
		"knows one that is not due":  {protocol.BackupStatus{Newest: protocol.BackupInfo{Index: 7, Time: ago(every - 1)}}, ""},
		"knows one that is due":      {protocol.BackupStatus{Newest: protocol.BackupInfo{Index: 7, Time: ago(every)}}, "b"},
		"knows one from the future":  {protocol.BackupStatus{Newest: protocol.BackupInfo{Index: 7, Time: ago(-every)}}, "b"},
		"wants them less often":      {protocol.BackupStatus{Every: 2 * every, Newest: protocol.BackupInfo{Index: 7, Time: ago(every)}}, "b"},
		"knows one of other members": {protocol.BackupStatus{Newest: protocol.BackupInfo{Index: 6, Time: now}}, "b"},
		"has new key material":       {protocol.BackupStatus{Every: every, Unbacked: 1, Tried: ago(minNewMaterialInterval), Newest: protocol.BackupInfo{Index: 7, Time: ago(minNewMaterialInterval)}}, "a"},
		"has just backed some up":    {protocol.BackupStatus{Every: every, Unbacked: 1, Newest: protocol.BackupInfo{Index: 7, Time: ago(minNewMaterialInterval - 1)}}, ""},
		"may wait with new material": {protocol.BackupStatus{Every: every, Unbacked: 1, UnbackedInterval: every / 2, Newest: protocol.BackupInfo{Index: 7, Time: ago(every/2 - 1)}}, ""},
		"has waited with it":         {protocol.BackupStatus{Every: every, Unbacked: 1, UnbackedInterval: every / 2, Newest: protocol.BackupInfo{Index: 7, Time: ago(every / 2)}}, "a"},
		"may wait beyond the period": {protocol.BackupStatus{Every: every, Unbacked: 1, UnbackedInterval: 2 * every, Newest: protocol.BackupInfo{Index: 7, Time: ago(every)}}, "a"},
		"is at work":                 {protocol.BackupStatus{Every: every, Busy: ago(stallTimeout - 1)}, ""},
		"hangs":                      {protocol.BackupStatus{Every: every, Busy: ago(stallTimeout)}, "b"},
	} {
		if got := nextBackupNode(map[string]protocol.BackupStatus{"a": test.a, "b": {Every: every, Tried: ago(2 * every)}}, 7, now); got != test.want {
			t.Errorf("a %s: %q, want %q", name, got, test.want)
		}
	}
}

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
