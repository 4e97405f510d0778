package rowdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// A run in place replaces each ciphertext, and preserves the file's encoding, mode and owner. It reports symlinks,
// FIFOs and invalid files, and leaves them unchanged.
func TestFolderInPlace(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "keys")
	migratetest.WriteFiles(t, dir, map[string]string{
		// These are migrated.
		"a.dek":         encoded("blob a") + "\n",
		"a.dek.context": `{"app":"pay"}`,
		"raw.dek":       "blob \x00 raw",
		"sub/b.dek":     encoded("blob b"),
		"most.dek":      strings.Repeat("\x00", maxFileBytes),
		// This one needs no migration, and is left unchanged.
		"sub/deep/c.dek": encoded("kept c"),
		// These fail.
		"x.dek":              encoded("x fails"),
		"empty.dek":          "\n",
		"long.dek":           strings.Repeat("A", maxFileBytes+1),
		"bad.dek":            "AAA=AAA",
		"badctx.dek":         encoded("blob"),
		"badctx.dek.context": "[]",
		// These are ignored: a file that does not match the pattern, and a temporary file of a killed run.
		"other":          "not meant",
		".meridian-0123": "a start that was killed",
	})
	migratetest.WriteFiles(t, base, map[string]string{"outside.dek": encoded("blob out")})
	for name, target := range map[string]string{"link.dek": "../outside.dek", "inner.dek": "a.dek", "linked": ".."} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe.dek"), 0o600); err != nil {
		t.Fatal(err)
	}
	owned := os.Geteuid() == 0
	if owned {
		if err := os.Chown(filepath.Join(dir, "a.dek"), 12345, 23456); err != nil {
			t.Fatal(err)
		}
	}
	before := migratetest.ReadFiles(t, base)
	contexts := map[string]int{}
	method := &markingMethod{migratetest.Mirror{Size: 3}}
	cfg, _ := dirConfig(t, base, &watchedMethod{method, func(rows []*rowfile.Row) {
		for _, row := range rows {
			contexts[row.ID] = len(row.Context.Pairs())
		}
	}})
	cfg.Parallel = 1
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts != (journal.Counts{Moved: 4, Kept: 1, Failed: 8}) {
		t.Fatalf("Run returned %+v, %v; want 4 moved rows, 1 kept and 8 failed",
			last, err)
	}
	if contexts["a.dek"] != 1 || contexts["raw.dek"] != 0 {
		t.Errorf(`the context sizes are %v, want one pair for a.dek and none for raw.dek`, contexts)
	}
	checkMovedFiles(t, base, before)
	info, err := os.Stat(filepath.Join(dir, "a.dek"))
	if err != nil || info.Mode() != 0o640 || !info.ModTime().After(migratetest.Past) {
		t.Errorf("Stat returned %v, %v; want mode 0640 and a new modification time",
			info, err)
	}
	if s := info.Sys().(*syscall.Stat_t); owned && (s.Uid != 12345 || s.Gid != 23456) {
		t.Errorf("the file has the owner %d and the group %d; want 12345 and 23456", s.Uid, s.Gid)
	}
	_, history, err := journal.Read(cfg.Journal)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range history.Failures {
		got = append(got, f.ID+" "+f.Code)
	}
	want := []string{
		"bad.dek NotABlob", "badctx.dek Context", "empty.dek NotABlob", "inner.dek File", "link.dek File",
		"long.dek NotABlob", "pipe.dek File", "x.dek Rejected.Disabled",
	}
	if !slices.Equal(got, want) {
		t.Errorf("failures %q, want %q", got, want)
	}
	checkRollback(t, base, before)
}

// checkMovedFiles checks that the migration in TestFolderInPlace has changed the four expected files, and no others.
func checkMovedFiles(t *testing.T, base string, before map[string]string) {
	t.Helper()
	after := migratetest.ReadFiles(t, base)
	for name, content := range map[string]string{
		"keys/a.dek":     encoded("kblob a") + "\n",
		"keys/raw.dek":   "kblob \x00 raw",
		"keys/sub/b.dek": encoded("kblob b"),
		"keys/most.dek":  "k" + strings.Repeat("\x00", maxFileBytes),
	} {
		if after[name] != content {
			t.Errorf("%s is %.60q, want %.60q", name, after[name], content)
		}
		delete(after, name)
	}
	for name, content := range after {
		if was, there := before[name]; (!there || was != content) && !strings.HasPrefix(name, "journal") {
			t.Errorf("%s is %.60q, and was %.60q", name, content, was)
		}
	}
}

// checkRollback lets another writer change one file, and then rolls back three times: as a dry run, for real, and
// once more. Every other file must be restored.
func checkRollback(t *testing.T, base string, before map[string]string) {
	t.Helper()
	journalPath := filepath.Join(base, "journal")
	migratetest.WriteFiles(t, filepath.Join(base, "keys"), map[string]string{"raw.dek": "of another writer"})
	for i, want := range []undo.Result{{Restored: 3, Left: 1}, {Restored: 3, Left: 1}, {AsBefore: 3, Left: 1}} {
		_, f := dirConfig(t, base, nil)
		r, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(journalPath), Input: testHeader.Input}, f, i == 0, nil)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if r.Changes != 4 || r.Restored != want.Restored || r.Left != want.Left || r.AsBefore != want.AsBefore {
			t.Errorf("rollback %d: %+v, want %+v", i, r, want)
		}
	}
	cfg, _ := dirConfig(t, base, &markingMethod{})
	// A run that was rolled back no longer counts as done.
	if last, err := migrate.Run(t.Context(), cfg); !errors.Is(err, undo.ErrRolledBack) || last.Done {
		t.Errorf("Run returned %+v, %v; want undo.ErrRolledBack and Done = false", last, err)
	}
	after := migratetest.ReadFiles(t, base)
	for name, was := range before {
		if name != "keys/raw.dek" && after[name] != was {
			t.Errorf("%s is %.60q, and was %.60q", name, after[name], was)
		}
	}
	info, err := os.Stat(filepath.Join(base, "keys/a.dek"))
	if err != nil || info.Mode() != 0o640 || !info.ModTime().After(migratetest.Past) {
		t.Errorf("Stat returned %v, %v; want mode 0640 and a new modification time",
			info, err)
	}
}

// A report shows whether its run was rolled back, in both Markdown and JSON.
func TestReportOfARollback(t *testing.T) {
	base := t.TempDir()
	migratetest.WriteFiles(t, filepath.Join(base, "keys"), map[string]string{"a.dek": encoded("blob a")})
	cfg, _ := dirConfig(t, base, &markingMethod{})
	cfg.Header.Output = ""
	if _, err := migrate.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	check := func(back bool, state string) {
		t.Helper()
		header, h, err := journal.Read(cfg.Journal)
		if err != nil {
			t.Fatal(err)
		}
		r, err := report.New(t.Context(), cfg.Journal, header, h, 10)
		if err != nil || r.Begun != back || r.Output.Problem != "" || r.Output.Digest == "" {
			t.Errorf(`the report is %+v, %v; want an intact undo log with a digest, and a begun rollback: %t`,
				r, err, back)
		}
		var page strings.Builder
		if err := r.Markdown(&page); err != nil || !strings.Contains(page.String(), "| state | "+state+" |") {
			t.Errorf("the page is %s, %v; want it to contain %q and no error",
				page.String(), err, "| state | "+state+" |")
		}
		if text, err := json.Marshal(r); err != nil || !strings.Contains(string(text), fmt.Sprintf(`"rolled_back":%v`, back)) {
			t.Errorf("Marshal returned %s, %v; want it to contain %q and no error",
				text, err, fmt.Sprintf(`"rolled_back":%v`, back))
		}
	}
	check(false, "done")
	_, f := dirConfig(t, base, nil)
	if _, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(cfg.Journal), Input: cfg.Header.Input}, f, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	check(true, "done, and rolled back")
}

// A file is not replaced unless its old content is in the undo log.
func TestNoFileIsReplacedIfTheUndoLogFails(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "keys")
	files := map[string]string{}
	for i := range 6 {
		files[fmt.Sprint(i, ".dek")] = encoded(fmt.Sprint("blob ", i))
	}
	migratetest.WriteFiles(t, dir, files)
	method := &markingMethod{migratetest.Mirror{Size: 2}}
	cfg, f := dirConfig(t, base, method)
	method.Before = func(call int64) error {
		if call == 1 {
			return f.undo.Close() // makes every later write to the undo log fail
		}
		return nil
	}
	if last, err := migrate.Run(t.Context(), cfg); !errors.Is(err, os.ErrClosed) || last.Rows != 0 {
		t.Errorf("Run returned %+v, %v; want os.ErrClosed and Rows = 0", last, err)
	}
	if got := migratetest.ReadFiles(t, dir); !maps.Equal(got, files) {
		t.Errorf("the files hold %q; want %q", got, files)
	}
}
