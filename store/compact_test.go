package store

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"meridian/store/boltfile"
	"meridian/store/storetest/tier"
)

func (r *testRegion) space() Space {
	r.t.Helper()
	space, err := r.store.Space()
	if err != nil {
		r.t.Fatal(err)
	}
	return space
}

func (r *testRegion) createKeys(from, to int) {
	r.t.Helper()
	for n := from; n < to; n++ {
		r.mustApply(createKey(n))
	}
}

// swollenKeys is the number of keys that swollenRegion creates.
const swollenKeys = 700

// swollenRegion returns a region whose file is mostly free pages. It creates its keys while a view is open, which keeps
// bbolt from reusing pages.
func swollenRegion(t *testing.T) *testRegion {
	r := newRegion(t)
	r.read(func(*View) { r.createKeys(0, swollenKeys) })
	if space := r.space(); !space.IsSwollen() {
		t.Fatalf("space %+v; want a swollen file", space)
	}
	return r
}

// bytesPerWrite creates keys, and returns how many bytes of pages each commit has written on average.
func (r *testRegion) bytesPerWrite(from, to int) int64 {
	before := r.store.db.Stats().TxStats
	r.createKeys(from, to)
	after := r.store.db.Stats().TxStats
	return (after.GetPageAlloc() - before.GetPageAlloc()) / int64(to-from)
}

// An open read transaction (a view) keeps bbolt from reusing pages. That must not make each commit write more, and
// after the view is closed, the file must stop growing.
func TestWritesStayCheapDuringAndAfterALongView(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	r.createKeys(0, 500)
	limit := 2 * r.bytesPerWrite(500, 600)
	r.read(func(*View) {
		for from := 600; from < 2100; from += 300 {
			if got := r.bytesPerWrite(from, from+300); got > limit {
				t.Fatalf("after %d writes during a view, a write takes %d bytes; want at most %d", from-600, got, limit)
			}
		}
	})
	before, _ := r.store.Size()
	if got := r.bytesPerWrite(2100, 2200); got > limit {
		t.Errorf("after the view, a write takes %d bytes; want at most %d", got, limit)
	}
	if after, _ := r.store.Size(); after != before {
		t.Errorf("after the view, the file grew from %d to %d bytes; want its free pages to be reused", before, after)
	}
	r.check()
}

func storesFreelist(t *testing.T, path string) (stored bool) {
	t.Helper()
	err := boltfile.Inspect(path, func(_ *bbolt.Tx, pages *boltfile.Pages) error {
		stored = pages.HasFreelist()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return stored
}

// afterCrash copies the state file while the store is open, as a crash would leave it, and returns the copy's path.
func (r *testRegion) afterCrash() string {
	r.t.Helper()
	path := r.path + ".crashed"
	file, err := os.ReadFile(r.path)
	if err := errors.Join(err, os.WriteFile(path, file, 0o600)); err != nil {
		r.t.Fatal(err)
	}
	return path
}

// Each commit normally stores bbolt's list of free pages, because Open would otherwise have to read every leaf. If the
// file is mostly free pages ("swollen"), the list is too large to write that often, so only Close stores it. After a
// crash, such a file has no list, and must still open with the same state.
func TestFreelistIsStoredUnlessASwollenStoreCrashes(t *testing.T) {
	tier.Slow(t)
	normal := newRegion(t)
	normal.createKeys(0, 100)
	if !storesFreelist(t, normal.afterCrash()) {
		t.Error("a normal file has no free list after a crash")
	}
	r := swollenRegion(t)
	hash := r.hash()
	crashed := r.afterCrash()
	if storesFreelist(t, crashed) {
		t.Error("a swollen file stores its free list in each commit")
	}
	for _, path := range []string{r.path, crashed} {
		r.path = path
		r.reopen()
		r.check()
		if r.hash() != hash || !r.space().IsSwollen() {
			t.Errorf("%s: hash %x and space %+v; want %x and a swollen file", path, r.hash(), r.space(), hash)
		}
		if err := r.store.Close(); err != nil || !storesFreelist(t, path) {
			t.Errorf("%s: no free list after Close, which returned %v", path, err)
		}
	}
}

// A file is swollen, and so worth compacting, if its unused space exceeds both its used space and 16 MiB.
func TestIsSwollen(t *testing.T) {
	const mib = 1 << 20
	for space, want := range map[Space]bool{
		{UsedBytes: mib, UnusedBytes: 16 * mib}:        false,
		{UsedBytes: mib, UnusedBytes: 16*mib + 1}:      true,
		{UsedBytes: 90 * mib, UnusedBytes: 90 * mib}:   false,
		{UsedBytes: 90 * mib, UnusedBytes: 90*mib + 1}: true,
	} {
		if got := space.IsSwollen(); got != want {
			t.Errorf("%+v: IsSwollen() = %v; want %v", space, got, want)
		}
	}
}

// Compact runs twice: first with a canceled context, and then normally. Neither run may change a record or leave a
// temporary file, and the second must shrink the file.
func TestCompactKeepsEveryRecord(t *testing.T) {
	r := swollenRegion(t)
	want := r.dump()
	used := r.space().UsedBytes
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ctx := range []context.Context{canceled, t.Context()} {
		if err := r.store.Compact(ctx); !errors.Is(err, ctx.Err()) {
			t.Fatalf("Compact returned %v; want %v", err, ctx.Err())
		}
		if !bytes.Equal(r.dump(), want) {
			t.Errorf("after Compact returned %v, the records differ", ctx.Err())
		}
		if leftovers, _ := filepath.Glob(r.path + "?*"); len(leftovers) > 0 {
			t.Errorf("Compact left the files %q, want none", leftovers)
		}
	}
	if size, _ := r.store.Size(); size > used {
		t.Errorf("the compacted file has %d bytes; want at most the %d that were in use", size, used)
	}
	r.mustApply(createKey(swollenKeys))
	r.reopen()
	r.check()
}

// The test simulates crashes by copying the directory whenever Compact opens a file: before it creates the new file,
// while that file is empty, and after the rename.
func TestCrashDuringCompactLosesNothing(t *testing.T) {
	tier.Slow(t)
	r := swollenRegion(t)
	want := r.dump()
	var crashes []string
	r.store.cfg.OpenFile = func(name string, flag int, perm os.FileMode) (*os.File, error) {
		f, err := os.OpenFile(name, flag, perm)
		dir := t.TempDir()
		crashes = append(crashes, filepath.Join(dir, "state.db"))
		return f, errors.Join(err, os.CopyFS(dir, os.DirFS(filepath.Dir(r.path))))
	}
	if err := r.store.Compact(t.Context()); err != nil || len(crashes) < 3 {
		t.Fatalf("Compact returned %v after %d steps; want no error and at least 3 steps", err, len(crashes))
	}
	for step, path := range crashes {
		r.path = path
		r.reopen()
		if leftovers, _ := filepath.Glob(path + "?*"); len(leftovers) > 0 {
			t.Errorf("a crash at step %d left the files %q, want none", step, leftovers)
		}
		if !bytes.Equal(r.dump(), want) {
			t.Errorf("a crash at step %d changed the records", step)
		}
	}
}
