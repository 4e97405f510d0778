package rowdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/undo"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

// pairsByName maps a file's name to its old and new ciphertext.
type pairsByName map[string][2]string

// readPairs collects the old and new ciphertext of each migrated file, and skips files that cannot be compared.
func readPairs(ctx context.Context, t *testing.T, pairs migrate.Pairs) (pairsByName, error) {
	t.Helper()
	found := pairsByName{}
	for {
		before, after, err := pairs.Next(ctx)
		switch {
		case err == io.EOF:
			return found, nil
		case err != nil:
			return found, err
		case before == nil || before.Err == nil && after.Err != nil:
			continue
		case before.ID != after.ID || before.Number == 0 || !before.Context.Equal(after.Context):
			t.Errorf("%+v is paired with %+v, want the same id and context", after, before)
		}
		found[before.ID] = [2]string{string(before.Blob), string(after.Blob)}
	}
}

// runPairs migrates a.dek, b.dek, raw.dek and sub/c.dek in place, and opens the directory for verification.
func runPairs(t *testing.T, base string) *Dir {
	t.Helper()
	migratetest.WriteFiles(t, filepath.Join(base, "keys"), map[string]string{
		"a.dek":             encoded("blob a") + "\n",
		"b.dek":             encoded("blob b"),
		"raw.dek":           "blob \x00 raw",
		"sub/c.dek":         encoded("blob c"),
		"sub/c.dek.context": `{"a":"b"}`,
		"kept.dek":          encoded("k"),
		"x.dek":             encoded("x fails"),
	})
	cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 2}})
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts != (journal.Counts{Moved: 4, Kept: 1, Failed: 1}) {
		t.Fatalf("Run returned %+v, %v; want 4 moved rows, 1 kept and 1 failed",
			last, err)
	}
	_, f := dirConfig(t, base, nil)
	if err := f.Open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() }) // nothing was written, so the error does not matter
	return f
}

// undoPairs matches each old ciphertext in a migration's undo log with the file's current ciphertext. It also counts
// the files by their state.
func undoPairs(t *testing.T, base string, f *Dir) (found pairsByName, counts undo.Counts, err error) {
	t.Helper()
	pairs, err := f.Pairs(undo.File{Path: undo.Path(filepath.Join(base, "journal")), Input: testHeader.Input})
	if err != nil {
		t.Fatal(err)
	}
	found, err = readPairs(t.Context(), t, pairs)
	return found, pairs.Counts, errors.Join(err, pairs.Close())
}

// To verify an in-place migration, each old ciphertext in the undo log is paired with the file's current one, so that
// their data keys can be compared. A file that has since been replaced, reverted or deleted yields no such pair. It is
// only counted as replaced, reverted or deleted.
func TestPairsOfARunInPlace(t *testing.T) {
	base := t.TempDir()
	f := runPairs(t, base)
	all := pairsByName{
		"a.dek":     {"blob a", "kblob a"},
		"b.dek":     {"blob b", "kblob b"},
		"raw.dek":   {"blob \x00 raw", "kblob \x00 raw"},
		"sub/c.dek": {"blob c", "kblob c"},
	}
	found, counts, err := undoPairs(t, base, f)
	if err != nil || counts != (undo.Counts{Intact: 4}) || len(found) != len(all) {
		t.Fatalf("got %v, %+v, %v; want 4 intact pairs", found, counts, err)
	}
	for name, want := range all {
		if found[name] != want {
			t.Errorf("%s: %q, want %q", name, found[name], want)
		}
	}

	at := func(name string) string { return filepath.Join(base, "keys", name) }
	migratetest.WriteFiles(t, filepath.Join(base, "keys"), map[string]string{
		"a.dek":             encoded("of another"), // replaced
		"b.dek":             encoded("blob b"),     // reverted
		"sub/c.dek.context": "[]",                  // an invalid encryption context for the unchanged sub/c.dek
	})
	// A file that has become a symlink counts as replaced.
	if err := errors.Join(os.Remove(at("raw.dek")), os.Symlink("b.dek", at("raw.dek"))); err != nil {
		t.Fatal(err)
	}
	found, counts, err = undoPairs(t, base, f)
	if err != nil || len(found) != 0 || counts != (undo.Counts{Intact: 1, Replaced: 2, Reverted: 1}) {
		t.Errorf("got %v, %+v, %v; want no pairs, and two replaced files", found, counts, err)
	}
	// Next, raw.dek is replaced by an oversized file, a.dek is deleted, and sub/c.dek becomes readable again.
	must.OK(t, os.Remove(at("raw.dek")))
	must.OK(t, os.WriteFile(at("raw.dek"), make([]byte, maxReplacedBytes+1), 0o600))
	must.OK(t, os.Remove(at("a.dek")))
	must.OK(t, os.Remove(at("sub/c.dek.context")))
	found, counts, err = undoPairs(t, base, f)
	if err != nil || len(found) != 1 || found["sub/c.dek"] != all["sub/c.dek"] ||
		counts != (undo.Counts{Intact: 1, Replaced: 1, Reverted: 1, Deleted: 1}) {
		t.Errorf("got %v, %+v, %v; want only the pair of sub/c.dek, and one file in each state", found, counts, err)
	}
}

// A resumed migration may record a file twice in its undo log, but the file must yield only one pair of old and new
// ciphertext. These are errors: a path outside the directory, an undo log that is missing or belongs to another
// migration, and a cancelled context.
func TestPairsAfterAResumedRun(t *testing.T) {
	base := t.TempDir()
	f := runPairs(t, base)
	path := filepath.Join(base, "undo")
	undoLog, err := undo.Create(path, "table")
	if err != nil {
		t.Fatal(err)
	}
	// Each record of the undo log has a file's name, its old content and its new content.
	for i, c := range [][3]string{
		{"a.dek", encoded("blob a") + "\n", encoded("1") + "\n"},
		{"b.dek", encoded("blob b"), encoded("kblob b")},
		{"a.dek", encoded("blob a") + "\n", encoded("kblob a") + "\n"},
		{"../journal", "x", "y"},
	} {
		change := undo.Change{Row: int64(i + 1), Key: c[0], Before: []byte(c[1]), After: []byte(c[2])}
		if err := errors.Join(undoLog.Append(change), undoLog.Sync()); err != nil {
			t.Fatal(err)
		}
	}
	if err := undoLog.Close(); err != nil {
		t.Fatal(err)
	}
	pairs, err := f.Pairs(undo.File{Path: path, Input: "table"})
	if err != nil {
		t.Fatal(err)
	}
	found, err := readPairs(t.Context(), t, pairs)
	if err == nil {
		t.Error("a path outside the directory was accepted")
	}
	if len(found) != 2 || found["a.dek"] != [2]string{"blob a", "kblob a"} || pairs.Replaced != 0 {
		t.Errorf("got %v and %d replaced files; want 2 pairs, a.dek with its second change, and none replaced",
			found, pairs.Replaced)
	}
	if err := pairs.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Pairs(undo.File{Path: path, Input: "another"}); !errors.Is(err, journal.ErrOtherRun) {
		t.Errorf("another run: %v; want journal.ErrOtherRun", err)
	}
	if _, err := f.Pairs(undo.File{Path: path + ".none", Input: "table"}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no undo file: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	pairs, err = f.Pairs(undo.File{Path: path, Input: "table"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := readPairs(ended, t, pairs); !errors.Is(err, context.Canceled) {
		t.Errorf("ended: %v; want context.Canceled", err)
	}
	if err := pairs.Close(); err != nil {
		t.Fatal(err)
	}
}

// The files of an input and an output directory are paired by name. Both must have the same files.
func TestPairsOfTwoDirectories(t *testing.T) {
	base := t.TempDir()
	dir, out := filepath.Join(base, "keys"), filepath.Join(base, "moved")
	largest := strings.Repeat("\x00", maxFileBytes-1)
	migratetest.WriteFiles(t, dir, map[string]string{
		"a.dek":         encoded("blob a"),
		"bad.dek":       "AAA=AAA",
		"most.dek":      largest,
		"long.dek":      strings.Repeat("\x00", maxFileBytes+1),
		"s/b.dek":       encoded("x fails"),
		"s.dek":         encoded("blob s"),
		"s.dek.context": `{"a":"b"}`,
		"ctx.dek":       encoded("blob ctx"), // its .context file is a symlink, which the migration does not copy
	})
	must.OK(t, os.Symlink("a.dek", filepath.Join(dir, "link.dek")))
	must.OK(t, os.Symlink("s.dek.context", filepath.Join(dir, "ctx.dek.context")))
	cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 2}})
	cfg.Store = New(Config{Dir: dir, Glob: "*.dek", Out: out, Journal: cfg.Journal, Input: testHeader.Input})
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts != (journal.Counts{Moved: 3, Failed: 5}) {
		t.Fatalf("Run returned %+v, %v; want 3 moved and 5 failed rows", last, err)
	}
	var shard migrate.Shard
	read := func() (pairsByName, error) {
		before, after := New(Config{Dir: dir, Glob: "*.dek", Context: crypto.Context{}}), New(Config{Dir: out, Glob: "*.dek"})
		if err := errors.Join(before.Open(), after.Open()); err != nil {
			t.Fatal(err)
		}
		found, err := readPairs(t.Context(), t, Pair(before, after, shard))
		if err := errors.Join(before.Close(), after.Close()); err != nil {
			t.Fatal(err)
		}
		return found, err
	}
	found, err := read()
	if err != nil || len(found) != 8 {
		t.Errorf("got %d pairs, %v; want 8", len(found), err)
	}
	for name, want := range (pairsByName{
		"a.dek":    {"blob a", "kblob a"},
		"most.dek": {largest, "k" + largest},
		"s/b.dek":  {"x fails", "x fails"},
		"link.dek": {},
	}) {
		if found[name] != want {
			t.Errorf("the pair of %s is %.40q, want %.40q", name, found[name], want)
		}
	}
	for _, bad := range []struct{ what, name, content, says string }{
		{"an extra first output file", "moved/0.dek", encoded("0"), `the input has "a.dek" where the output has "0.dek"`},
		{"an extra last output file", "moved/z.dek", encoded("0"), `only the output has "z.dek"`},
		{"an extra input file", "keys/z.dek", encoded("0"), `only the input has "z.dek"`},
		{"a corrupt output file", "moved/a.dek", "AAA=AAA", `"a.dek" is readable in the input but not in the output: it is neither`},
	} {
		was, readErr := os.ReadFile(filepath.Join(base, bad.name))
		migratetest.WriteFiles(t, base, map[string]string{bad.name: bad.content})
		if _, err := read(); !errors.Is(err, migrate.ErrRowMismatch) || !strings.Contains(err.Error(), bad.says) {
			t.Errorf("%s: read() returned %v; want migrate.ErrRowMismatch that contains %q", bad.what, err, bad.says)
		}
		if readErr == nil {
			migratetest.WriteFiles(t, base, map[string]string{bad.name: string(was)})
		} else if err := os.Remove(filepath.Join(base, bad.name)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := read(); err != nil {
		t.Errorf("as before: %v", err)
	}
	// Migrate the directory in two shards. Each shard's output has only part of the files, so comparing it with the
	// input succeeds only if the input is limited to the same shard.
	files := 0
	for i := 1; i <= 2; i++ {
		cfg.Shard, out = migrate.Shard{Index: i, Count: 2}, filepath.Join(base, fmt.Sprint("half", i))
		cfg.Journal = out + ".journal"
		cfg.Store = New(Config{Dir: dir, Glob: "*.dek", Out: out, Journal: cfg.Journal, Input: testHeader.Input})
		if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts.Others == 0 {
			t.Fatalf("Run returned %+v, %v; want some rows in the other shard", last, err)
		}
		if _, err := read(); !errors.Is(err, migrate.ErrRowMismatch) {
			t.Errorf("shard %d against the whole input: %v; want migrate.ErrRowMismatch", i, err)
		}
		shard = cfg.Shard
		found, err := read()
		if err != nil {
			t.Errorf("half %d: %v", i, err)
		}
		files += len(found)
		shard = migrate.Shard{}
	}
	if files != 8 {
		t.Errorf("%d files in both halves; want 8", files)
	}
}
