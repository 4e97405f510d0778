package rowdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/must"
)

// If another program changes, deletes or replaces a file while it is being migrated, that change is kept, and the
// file's migration fails.
func TestConcurrentChangesAreNotOverwritten(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "keys")
	migratetest.WriteFiles(t, dir, map[string]string{
		"a.dek": encoded("blob a"), "b.dek": encoded("blob b"), "c.dek": encoded("blob c"), "d.dek": encoded("blob d"),
	})
	cfg, _ := dirConfig(t, base, &watchedMethod{&markingMethod{migratetest.Mirror{Size: 10}}, func([]*rowfile.Row) {
		migratetest.WriteFiles(t, dir, map[string]string{"a.dek": encoded("blob new")})
		err := errors.Join(
			os.Remove(filepath.Join(dir, "b.dek")),
			os.Remove(filepath.Join(dir, "c.dek")),
			os.Symlink("d.dek", filepath.Join(dir, "c.dek")),
		)
		if err != nil {
			t.Error(err)
		}
	}})
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts != (journal.Counts{Moved: 1, Failed: 3}) {
		t.Fatalf("Run returned %+v, %v; want 1 moved and 3 failed rows", last, err)
	}
	want := map[string]string{"a.dek": encoded("blob new"), "d.dek": encoded("kblob d")}
	if diff := cmp.Diff(want, migratetest.ReadFiles(t, dir)); diff != "" {
		t.Errorf("regular files (-want +got):\n%s", diff)
	}
	_, history, err := journal.Read(cfg.Journal)
	for _, f := range history.Failures {
		if f.Code != rowfile.CodeChanged {
			t.Errorf("the failure is %+v, want CodeChanged", f)
		}
	}
	if err != nil {
		t.Error(err)
	}
}

// A migration into a separate output directory must put every matching file there, even a file that it fails to
// re-encrypt, and even if it is killed and resumed. The input stays unchanged.
func TestFolderToAnother(t *testing.T) {
	base := t.TempDir()
	dir, out := filepath.Join(base, "keys"), filepath.Join(base, "moved")
	files := map[string]string{
		"a.dek":           encoded("blob a") + "\n",
		"s/t/b.dek":       encoded("x fails"),
		"s/c.dek":         encoded("blob c"),
		"s/c.dek.context": `{"a":"b"}`,
		"s/d.dek":         "",
		"not.meant":       "",
	}
	migratetest.WriteFiles(t, dir, files)
	killed := errors.New("killed")
	for start := range 4 {
		cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 1, Before: func(call int64) error {
			if call == 2 && start < 3 {
				return killed
			}
			return nil
		}}})
		cfg.Parallel = 1
		cfg.Store = New(Config{Dir: dir, Glob: "*.dek", Out: out, Journal: cfg.Journal, Input: testHeader.Input, KeepModTime: true})
		last, err := migrate.Run(t.Context(), cfg)
		if err != nil && !errors.Is(err, killed) {
			t.Fatalf("start %d: got %v, want no error or %v", start, err, killed)
		}
		if start == 3 && last.Counts != (journal.Counts{Moved: 2, Failed: 2}) {
			t.Fatalf("the final counts are %+v, want 2 moved and 2 failed rows", last.Counts)
		}
	}
	want := map[string]string{
		"a.dek":           encoded("kblob a") + "\n",
		"s/t/b.dek":       files["s/t/b.dek"],
		"s/c.dek":         encoded("kblob c"),
		"s/c.dek.context": `{"a":"b"}`,
		"s/d.dek":         "",
	}
	if diff := cmp.Diff(want, migratetest.ReadFiles(t, out)); diff != "" {
		t.Errorf("output files (-want +got):\n%s", diff)
	}
	for name, content := range migratetest.ReadFiles(t, dir) {
		if files[name] != content {
			t.Errorf("the input file %s was changed to %q", name, content)
		}
	}
	info, err := os.Stat(filepath.Join(out, "s/c.dek"))
	if err != nil || info.Mode() != 0o640 || !info.ModTime().Equal(migratetest.Past) {
		t.Errorf("Stat returned %v, %v; want mode 0640 and the input's modification time",
			info, err)
	}
}

// The name of a temporary file depends only on the migration's journal (its progress file) and on the file to be
// replaced. It must be the same when the migration resumes, even if the journal's path is spelled differently.
func TestTempNameIsUniqueAndStable(t *testing.T) {
	base := t.TempDir()
	t.Chdir(base)
	name := func(journalPath, of string) string { return New(Config{Journal: journalPath}).tempName(of) }
	first := name(filepath.Join(base, "a"), "s/x.dek")
	if !strings.HasPrefix(first, "s/"+tempPrefix) || name("./a", "s/x.dek") != first {
		t.Errorf("the names are %s and %s, want the same temporary name in s/", first, name("./a", "s/x.dek"))
	}
	for _, other := range []string{name("b", "s/x.dek"), name("a", "s/y.dek")} {
		if other == first {
			t.Errorf("another run or file also gets the name %s", other)
		}
	}
}

// Output files, context files and directories get the mode and owner of their originals, regardless of the umask.
func TestFolderToAnotherKeepsModes(t *testing.T) {
	base := t.TempDir()
	dir, out := filepath.Join(base, "keys"), filepath.Join(base, "moved")
	migratetest.WriteFiles(t, dir, map[string]string{"s/t/a.dek": encoded("blob a"), "s/t/a.dek.context": "{}"})
	modes := map[string]fs.FileMode{"s": fs.ModeDir | 0o777, "s/t": fs.ModeDir | 0o570, "s/t/a.dek": 0o600, "s/t/a.dek.context": 0o664}
	for name, mode := range modes {
		at := filepath.Join(dir, name)
		must.OK(t, os.Chmod(at, mode))
		must.OK(t, os.Chtimes(at, migratetest.Past, migratetest.Past.Add(time.Duration(len(name))*time.Hour)))
		if os.Geteuid() == 0 {
			if err := os.Chown(at, 12345, 23456); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Cleanup(func() { _ = os.Chmod(filepath.Join(dir, "s/t"), 0o700) }) // so that it can be deleted
	// The migration gives the owner full access to each directory that it creates, so expect those bits too.
	modes["s/t"] |= 0o700
	cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 1}})
	cfg.Store = New(Config{Dir: dir, Glob: "*.dek", Out: out, Journal: cfg.Journal, Input: testHeader.Input, KeepModTime: true})
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts != (journal.Counts{Moved: 1}) {
		t.Fatalf("Run returned %+v, %v; want one moved row", last, err)
	}
	for name, mode := range modes {
		info, err := os.Stat(filepath.Join(out, name))
		if err != nil || info.Mode() != mode {
			t.Errorf("%s: %v, want %v, %v", name, info.Mode(), mode, err)
		}
		if s := info.Sys().(*syscall.Stat_t); os.Geteuid() == 0 && (s.Uid != 12345 || s.Gid != 23456) {
			t.Errorf("%s has the owner %d and the group %d; want 12345 and 23456", name, s.Uid, s.Gid)
		}
		if want := migratetest.Past.Add(time.Duration(len(name)) * time.Hour); !info.IsDir() && !info.ModTime().Equal(want) {
			t.Errorf("%s: %v, want %v", name, info.ModTime(), want)
		}
	}
}
