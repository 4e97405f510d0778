package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"
	"time"

	"meridian/store"
	"meridian/store/durable"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// atEOF is an empty reader that calls the function when it is read.
type atEOF func()

func (f atEOF) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// In the damaged case, the test flips a bit in the backup's file just after the last byte was written. The scheduler
// must notice that when it reads the file back, and delete the file.
func TestScheduledBackupIsKeptOnlyIfItReadsBackIntact(t *testing.T) {
	for name, flip := range map[string]byte{"intact": 0, "damaged": 1} {
		t.Run(name, func(t *testing.T) {
			r := newRegion(t)
			r.key(1, "r1")
			dir := t.TempDir()
			changeFile := func() {
				path := must.Get(filepath.Glob(filepath.Join(dir, ".*.partial")))[0]
				content := must.Get(os.ReadFile(path))
				content[len(content)-1] ^= flip
				r.ok(os.WriteFile(path, content, 0o600))
			}
			s := NewScheduler(Config{
				Node:       "a",
				Logger:     slog.New(slog.DiscardHandler),
				Now:        r.manifest().Time.UTC,
				SpaceCheck: unlimitedSpace,
				State:      func() *store.Store { return r.state },
				Open: func(ctx context.Context) (*Stream, error) {
					content := io.MultiReader(bytes.NewReader(r.backup()), atEOF(changeFile))
					keyring, err := r.manifest().OpenKeyring(ctx, r.root)
					return &Stream{ReadCloser: io.NopCloser(content), Keyring: keyring}, err
				},
			})
			err := s.createBackup(t.Context(), Schedule{To: dir, Keep: 1}, "r1")
			files := must.Get(os.ReadDir(dir))
			if flip == 0 && (err != nil || len(files) != 1) {
				t.Errorf("got %v and the files %v; want one backup", err, files)
			}
			if flip != 0 && (!isInvalidFile(err, "the backup") || len(files) != 0) {
				t.Errorf("got %v and the files %v; want an invalid backup, and no file", err, files)
			}
		})
	}
}

// The directory holds one backup, and the schedule keeps only one. Each run fails a later step of the next backup, until
// none is left to fail. A failed run must report the error, keep the old backup, and leave no partial file.
func TestFailedStepOfAScheduledBackupDeletesNothing(t *testing.T) {
	r := newRegion(t)
	errInjected := errors.New("injected fault")
	var steps, failing int
	step := func() error {
		steps++
		if steps == failing {
			return errInjected
		}
		return nil
	}
	realSync := durable.Sync
	t.Cleanup(func() { durable.Sync = realSync })
	durable.Sync = func(*os.File) error { return step() }
	s := NewScheduler(Config{
		Node:       "a",
		Logger:     slog.New(slog.DiscardHandler),
		Now:        r.manifest().Time.UTC,
		SpaceCheck: func(string) SpaceCheck { return func(uint64) error { return step() } },
		State:      func() *store.Store { return r.state },
		Open: func(ctx context.Context) (*Stream, error) {
			if err := step(); err != nil {
				return nil, err
			}
			content := io.Reader(bytes.NewReader(r.backup()))
			if err := step(); err != nil {
				content = io.MultiReader(content, iotest.ErrReader(err))
			}
			keyring, err := r.manifest().OpenKeyring(ctx, r.root)
			return &Stream{ReadCloser: io.NopCloser(content), Keyring: keyring}, err
		},
	})
	schedule := Schedule{To: memdir.New(t), Keep: 1}
	r.ok(s.createBackup(t.Context(), schedule, "r1"))
	old := Dir(schedule.To).backupPath(r.manifest().Origin)
	r.now = r.now.Add(time.Hour)
	stepCount := steps
	for failing = 1; failing <= stepCount+1; failing++ {
		steps = 0
		err := s.createBackup(t.Context(), schedule, "r1")
		_, errOld := os.Stat(old)
		switch partial := must.Get(filepath.Glob(filepath.Join(schedule.To, ".*"))); {
		case len(partial) > 0:
			t.Errorf("step %d failed and left %v", failing, partial)
		case failing > stepCount && (err != nil || errOld == nil):
			t.Errorf("without a fault, got %v, and %v for the old backup; want it replaced", err, errOld)
		case failing <= stepCount && (!errors.Is(err, errInjected) || errOld != nil):
			t.Errorf("step %d: got %v, and %v for the old backup; want the fault, and nil", failing, err, errOld)
		}
	}
}
