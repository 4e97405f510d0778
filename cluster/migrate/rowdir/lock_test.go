package rowdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
)

// blockedRun is a run that blocks at its first batch, and so holds its locks, until the test calls end.
type blockedRun struct {
	release chan struct{}
	ended   chan error
}

func startBlockedRun(t *testing.T, cfg migrate.Config) blockedRun {
	t.Helper()
	w := blockedRun{make(chan struct{}), make(chan error, 1)}
	begun := make(chan struct{}, 100)
	cfg.Method = &watchedMethod{cfg.Method, func([]*rowfile.Row) {
		begun <- struct{}{}
		<-w.release
	}}
	go func() {
		_, err := migrate.Run(t.Context(), cfg)
		w.ended <- err
	}()
	select {
	case <-begun:
	case err := <-w.ended:
		t.Fatalf("the run ended with %v; want it to wait", err)
	}
	return w
}

func (w blockedRun) end(t *testing.T) {
	t.Helper()
	close(w.release)
	if err := <-w.ended; err != nil {
		t.Error(err)
	}
}

// A migration or rollback locks the directory that it writes to. Only the shards of a migration, which each move a part
// of the files, may share the directory. A run that does not get the lock leaves no files behind.
func TestDirectoryIsLockedAgainstOtherRuns(t *testing.T) {
	base := t.TempDir()
	dir, out := filepath.Join(base, "keys"), filepath.Join(base, "moved")
	files := map[string]string{}
	for i := range 20 {
		files[fmt.Sprint(i, ".dek")] = encoded(fmt.Sprint("blob ", i))
	}
	migratetest.WriteFiles(t, dir, files)
	// The function config configures a migration with the named journal. An empty output directory means that it rewrites
	// the files in place.
	config := func(journalPath, out string, shard migrate.Shard) migrate.Config {
		cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 3}})
		cfg.Journal, cfg.Shard = filepath.Join(base, journalPath), shard
		cfg.Store = New(Config{Dir: dir, Glob: "*.dek", Out: out, Journal: cfg.Journal, Input: testHeader.Input, Shared: shard.Count > 1})
		return cfg
	}
	rollBack := func(journalPath string, shared bool) (*undo.Result, error) {
		f := New(Config{Dir: dir, Glob: "*.dek", Journal: journalPath, Shared: shared})
		r, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(filepath.Join(base, journalPath)), Input: testHeader.Input}, f, false, nil)
		return r, errors.Join(err, f.Close())
	}
	wantLocked := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, runfile.ErrDirInUse) {
			t.Errorf("%s: got %v, want runfile.ErrDirInUse", what, err)
		}
	}
	// Run and roll back one migration first. A check below needs the undo log that this leaves behind.
	cfg := config("first", "", migrate.Shard{})
	if _, err := migrate.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if _, err := rollBack("first", false); err != nil {
		t.Fatal(err)
	}

	// While a migration without shards runs, no other migration or rollback can lock the directory.
	whole := startBlockedRun(t, config("whole", "", migrate.Shard{}))
	_, err := migrate.Run(t.Context(), config("other", "", migrate.Shard{}))
	wantLocked("another run", err)
	_, err = migrate.Run(t.Context(), config("other", "", migrate.Shard{Index: 1, Count: 2}))
	wantLocked("a shard during an unsharded run", err)
	into := config("other", "", migrate.Shard{})
	into.Store = New(Config{Dir: t.TempDir(), Glob: "*.dek", Out: dir, Journal: into.Journal})
	_, err = migrate.Run(t.Context(), into)
	wantLocked("a run with the directory as its output", err)
	_, err = rollBack("first", false)
	wantLocked("a rollback", err)
	whole.end(t)
	if got := migratetest.ReadFiles(t, base); got["other"] != "" || got["other.undo"] != "" || got["keys/7.dek"] != encoded("kblob 7") {
		t.Errorf(`the files are %q; want keys/7.dek moved, and no journal or undo log named "other"`, got)
	}
	if r, err := rollBack("whole", false); err != nil || r.Restored != 20 {
		t.Errorf("rollBack() returned %+v, %v; want Restored = 20 and no error", r, err)
	}

	// While one shard runs, the other shard can run and be rolled back. A run or rollback without shards cannot.
	half := startBlockedRun(t, config("half1", "", migrate.Shard{Index: 1, Count: 2}))
	if _, err := migrate.Run(t.Context(), config("half2", "", migrate.Shard{Index: 2, Count: 2})); err != nil {
		t.Errorf("the other half: %v", err)
	}
	_, err = migrate.Run(t.Context(), config("other", "", migrate.Shard{}))
	wantLocked("an unsharded run during a shard's run", err)
	_, err = rollBack("whole", false)
	wantLocked("an unsharded rollback during a shard's run", err)
	if r, err := rollBack("half2", true); err != nil || r.Restored == 0 || r.Left > 0 {
		t.Errorf("the rollback of the other half: %+v, %v; want some rows restored and none left", r, err)
	}
	half.end(t)
	if r, err := rollBack("half1", true); err != nil || r.Restored == 0 || r.Left > 0 {
		t.Errorf("rollBack() returned %+v, %v; want some rows restored and none left", r, err)
	}
	for name, content := range migratetest.ReadFiles(t, dir) {
		if files[name] != content {
			t.Errorf("%s is %q, want %q", name, content, files[name])
		}
	}

	// A run that writes its results to a separate output directory locks that output directory.
	written := startBlockedRun(t, config("out", out, migrate.Shard{}))
	_, err = migrate.Run(t.Context(), config("other", out, migrate.Shard{}))
	wantLocked("another run with the same output", err)
	_, err = migrate.ArchiveRun(filepath.Join(base, "other"), out)
	wantLocked("archiving the output", err)
	written.end(t)
}

// If a file is replaced by a FIFO between the stat and the read, the row fails instead of blocking.
func TestFileReplacedByAFIFODoesNotBlock(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "f")
	if err := os.WriteFile(name, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	info, err := root.Lstat("f")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Remove(name), syscall.Mkfifo(name, 0o600)); err != nil {
		t.Fatal(err)
	}
	done := make(chan *rowfile.RowError, 1)
	go func() {
		_, rowErr := readSmall(root, "f", info, 100)
		done <- rowErr
	}()
	select {
	case rowErr := <-done:
		if rowErr == nil || rowErr.Code != rowfile.CodeChanged {
			t.Errorf("got %v, want CodeChanged", rowErr)
		}
	case <-time.After(20 * time.Second):
		t.Error("the read is still blocked on the FIFO")
	}
}
