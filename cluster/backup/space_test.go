package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/store"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

func unlimitedSpace(string) SpaceCheck { return func(uint64) error { return nil } }

// usedBytes returns the disk space of the files that match pattern.
func usedBytes(t *testing.T, pattern string) (used uint64) {
	for _, path := range must.Get(filepath.Glob(pattern)) {
		var stat syscall.Stat_t
		must.OK(t, syscall.Stat(path, &stat))
		used += uint64(stat.Blocks) * 512
	}
	return used
}

// The directory has a renamed backup, one of another data epoch, and six scheduled ones, of which numbers 2 and 5 were
// taken ahead of schedule. Sizes are counted in old backups.
func TestOldBackupsMakeRoomForANewOne(t *testing.T) {
	const large = 5 << 20 // its space is also checked while it is written
	for name, test := range map[string]struct {
		missing  float64 // the lack of space before the backup starts
		oldBytes int     // added to each old backup
		newBytes int     // added to the new backup
		linked   bool    // number 2 has a hard link
		deleted  []int
		fails    bool
	}{
		"enough space":                 {},
		"an early backup goes first":   {missing: 0.5, deleted: []int{2}},
		"the newest stays":             {missing: 2.5, deleted: []int{0, 1, 2}},
		"three must remain":            {missing: 3.5, fails: true},
		"a hard link frees nothing":    {missing: 0.5, linked: true, deleted: []int{0}},
		"space ends during the backup": {missing: -0.5, oldBytes: large / 2, newBytes: large, deleted: []int{0, 2}},
		"the state has outgrown them":  {missing: 0.5, newBytes: large, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRegion(t)
			dir := Dir(memdir.New(t))
			put := func(after time.Duration, edits ...func(*Manifest)) string {
				r.now = r.now.Add(after)
				path := dir.backupPath(r.manifest().Origin)
				r.ok(os.WriteFile(path, append(r.backup(edits...), make([]byte, test.oldBytes)...), 0o600))
				return path
			}
			put(0, func(m *Manifest) { m.DataEpoch = "before a restore" })
			r.ok(os.Rename(put(time.Hour), dir.path("r1-renamed.backup")))
			var old []string
			for _, after := range []time.Duration{time.Hour, time.Hour, time.Minute, time.Hour, time.Hour, time.Minute} {
				old = append(old, put(after))
			}
			if test.linked {
				r.ok(os.Link(old[2], dir.path("link")))
			}
			r.now = r.now.Add(time.Hour)
			for n := byte(1); len(r.backup()) < test.newBytes; n++ {
				r.keyWithDescription(n, strings.Repeat("x", 256<<10))
			}
			want := must.Get(filepath.Glob(dir.path("*")))
			for _, i := range test.deleted {
				want = slices.DeleteFunc(want, func(path string) bool { return path == old[i] })
			}
			if !test.fails {
				want = append(want, dir.backupPath(r.manifest().Origin))
				slices.Sort(want)
			}

			const margin = 1 << 30
			capacity := margin + usedBytes(t, dir.path("*")) - uint64(int64(test.missing*float64(usedBytes(t, old[0]))))
			s := NewScheduler(Config{
				Node:   "a",
				Logger: slog.New(slog.DiscardHandler),
				Now:    r.manifest().Time.UTC,
				State:  func() *store.Store { return r.state },
				Origin: func(context.Context) (Origin, error) { return r.manifest().Origin, nil },
				Open: func(ctx context.Context) (*Stream, error) {
					keyring, err := r.manifest().OpenKeyring(ctx, r.root)
					return &Stream{ReadCloser: io.NopCloser(bytes.NewReader(r.backup())), Keyring: keyring}, err
				},
				SpaceCheck: func(string) SpaceCheck {
					return func(size uint64) error {
						if free := capacity - usedBytes(t, dir.path("*")); free < margin+size {
							return &SpaceError{Free: free, Needed: margin + size}
						}
						return nil
					}
				},
			})
			schedule := Schedule{Every: time.Hour, Keep: 48, To: string(dir)}
			err := s.createBackup(t.Context(), schedule, "r1")
			if test.fails && !errors.As(err, new(*SpaceError)) || !test.fails && err != nil {
				t.Errorf("got the error %v; want a lack of space: %v", err, test.fails)
			}
			if got := must.Get(filepath.Glob(dir.path("*"))); !slices.Equal(got, want) {
				t.Errorf("left %v, want %v", got, want)
			}
			if len(test.deleted) == 0 {
				if got := s.Status().Kept; got != 0 {
					t.Errorf("the status reports %d kept backups; want no report", got)
				}
				return
			}
			schedule.Keep = len(old) - len(test.deleted) + 1
			if got := s.Status().Kept; got != schedule.Keep {
				t.Errorf("the status reports %d kept backups; want %d", got, schedule.Keep)
			}
			capacity *= 2
			r.ok(s.createBackup(t.Context(), schedule, "r1"))
			if got := s.Status().Kept; got != 0 {
				t.Errorf("with as many backups as configured, the status reports %d; want no report", got)
			}
		})
	}
}
