package rowdir

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/undo"
)

// asUser reports whether file permissions apply to this process. They do not apply to root, so as root it runs the
// test again as an ordinary user, and returns false.
func asUser(t *testing.T) bool {
	t.Helper()
	if os.Geteuid() != 0 {
		return true
	}
	// Run /proc/self/exe, because the ordinary user may have no access to the test binary's real path.
	c := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.v", "-test.run=^"+t.Name()+"$")
	c.Dir, c.Env = "/", []string{"TMPDIR=/tmp"}
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	output, err := c.CombinedOutput()
	var ended *exec.ExitError
	if err != nil && !errors.As(err, &ended) {
		t.Skipf("cannot run as another user: %v", err)
	}
	if err != nil || !strings.Contains(string(output), "--- PASS: "+t.Name()) {
		t.Errorf("as another user: %v\n%s", err, output)
	}
	return false
}

// restrict sets the modes of files and directories. The returned function restores access, and also runs when the
// test ends, so that they can be deleted.
func restrict(t *testing.T, dir string, modes map[string]os.FileMode) (open func()) {
	t.Helper()
	open = func() {
		for name := range modes {
			if err := os.Chmod(filepath.Join(dir, name), 0o700); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(open)
	for name, mode := range modes {
		if err := os.Chmod(filepath.Join(dir, name), mode); err != nil {
			t.Fatal(err)
		}
	}
	return open
}

// A file that cannot be read or replaced counts as one failed row, and so does a directory that cannot be listed. All
// other files are migrated, no matter at which point the run is killed and resumed.
func TestInaccessibleFilesFailAlone(t *testing.T) {
	if !asUser(t) {
		return
	}
	files := map[string]string{
		"a.dek":      encoded("blob a"),
		"z.dek":      encoded("blob z"),
		"secret.dek": encoded("s"),
		"kept/c.dek": encoded("kept"),
		"s/y.dek":    encoded("blob y"),
	}
	for _, dir := range []string{"closed", "hidden", "listed", "s/hidden"} {
		files[dir+"/1.dek"], files[dir+"/2.dek"] = encoded("1"), encoded("2")
	}
	killed := errors.New("killed")
	// The loop variable is the number of the batch at which the run is killed, in up to three successive starts. With
	// 0, the run is never killed.
	for limit := range int64(7) {
		base := t.TempDir()
		dir := filepath.Join(base, "keys")
		migratetest.WriteFiles(t, dir, files)
		open := restrict(t, dir, map[string]os.FileMode{
			// The directories "closed" and "kept" are read-only, but the file in "kept" needs no rewrite. The directory
			// "listed" can be listed, but not entered.
			"closed": 0o500, "hidden": 0, "listed": 0o400, "s/hidden": 0, "secret.dek": 0, "kept": 0o500,
		})
		var last journal.Checkpoint
		var err error
		for starts := 0; starts == 0 || errors.Is(err, killed); starts++ {
			cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 1, Before: func(call int64) error {
				if starts < 3 && limit > 0 && call >= limit {
					return killed
				}
				return nil
			}}})
			cfg.Parallel = 1
			last, err = migrate.Run(t.Context(), cfg)
		}
		if err != nil || last.Counts != (journal.Counts{Moved: 3, Kept: 1, Failed: 6}) {
			t.Fatalf("limit %d: Run returned %+v, %v; want 3 moved rows, 1 kept and 6 failed", limit, last, err)
		}
		_, history, err := journal.Read(filepath.Join(base, "journal"))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range history.Failures {
			got = append(got, f.ID)
			if f.Code != CodeFile || !strings.Contains(f.Reason, "permission denied") {
				t.Errorf(`limit %d: the failure is %+v, want CodeFile and "permission denied"`, limit, f)
			}
		}
		if want := []string{"closed/1.dek", "closed/2.dek", "hidden", "listed", "s/hidden", "secret.dek"}; !slices.Equal(got, want) {
			t.Errorf("limit %d: failures %q, want %q", limit, got, want)
		}
		open()
		after := migratetest.ReadFiles(t, dir)
		for name, was := range files {
			want := was
			if moved := map[string]string{"a.dek": "kblob a", "z.dek": "kblob z", "s/y.dek": "kblob y"}[name]; moved != "" {
				want = encoded(moved)
			}
			if after[name] != want || len(after) != len(files) {
				t.Errorf("limit %d: %s is %q of %d files, want %q", limit, name, after[name], len(after), want)
			}
		}
	}
}

// A rollback reports the files that it cannot access. A second rollback restores them once access is granted.
func TestRollbackReportsInaccessibleFiles(t *testing.T) {
	if !asUser(t) {
		return
	}
	base := t.TempDir()
	dir := filepath.Join(base, "keys")
	files := map[string]string{
		"a.dek":        encoded("a"),
		"closed/b.dek": encoded("b"),
		"hidden/c.dek": encoded("c"),
		"secret.dek":   encoded("s"),
		"z.dek":        encoded("z"),
	}
	migratetest.WriteFiles(t, dir, files)
	cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 2}})
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts.Moved != 5 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 5 and no error", last, err)
	}
	rollBack := func(dry bool) (*undo.Result, error) {
		_, f := dirConfig(t, base, nil)
		r, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(cfg.Journal), Input: testHeader.Input}, f, dry, nil)
		return r, errors.Join(err, f.Close())
	}
	open := restrict(t, dir, map[string]os.FileMode{"closed": 0o500, "hidden": 0, "secret.dek": 0})
	// A rollback must write to its undo log, so it fails while that is read-only.
	openLog := restrict(t, "", map[string]os.FileMode{undo.Path(cfg.Journal): 0o400})
	for _, dry := range []bool{true, false} {
		if _, err := rollBack(dry); !errors.Is(err, os.ErrPermission) {
			t.Fatalf("with a read-only undo file, rollBack(%t) returned %v; want a denial", dry, err)
		}
	}
	openLog()
	// Only a.dek and z.dek are accessible.
	if r, err := rollBack(true); err != nil || r.Restored != 2 || r.Left != 3 {
		t.Fatalf("the dry run returned %+v, %v; want Restored = 2, Left = 3 and no error", r, err)
	}
	r, err := rollBack(false)
	if err != nil || r.Restored != 2 || r.Left != 3 {
		t.Fatalf("rollBack() returned %+v, %v; want Restored = 2, Left = 3 and no error", r, err)
	}
	for _, f := range r.Failures {
		if f.Code != undo.CodeRejected || !strings.Contains(f.Reason, "access was denied") {
			t.Errorf(`the failure is %+v, want CodeRejected and "access was denied"`, f)
		}
	}
	open()
	if r, err := rollBack(false); err != nil || r.Restored != 3 || r.AsBefore != 2 || r.Left != 0 {
		t.Errorf("rollBack() returned %+v, %v; want Restored = 3, AsBefore = 2, Left = 0 and no error", r, err)
	}
	for name, content := range migratetest.ReadFiles(t, dir) {
		if files[name] != content {
			t.Errorf("%s is %q, want %q", name, content, files[name])
		}
	}
}

// An I/O error stops the run, whereas a permission error fails only one file. A read-only file system counts as a
// permission error.
func TestIOErrorStopsTheRun(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "keys")
	migratetest.WriteFiles(t, dir, map[string]string{"a.dek": encoded("a"), "b.dek": encoded("b")})
	cfg, f := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 1}})
	// A non-empty directory takes the name of b.dek's temporary file, which causes an I/O error.
	migratetest.WriteFiles(t, filepath.Join(dir, f.tempName("b.dek")), map[string]string{"in the way": ""})
	if last, err := migrate.Run(t.Context(), cfg); !errors.Is(err, syscall.ENOTEMPTY) || last.Done {
		t.Errorf("Run returned %+v, %v; want syscall.ENOTEMPTY and Done = false", last, err)
	}
	for err, want := range map[error]bool{
		syscall.EACCES: true, syscall.EPERM: true, syscall.EROFS: true,
		syscall.ENOSPC: false, syscall.EIO: false, os.ErrNotExist: false,
	} {
		if got := isDenied(fmt.Errorf("x: %w", err)); got != want {
			t.Errorf("%v: isDenied() returned %v; want %v", err, got, want)
		}
	}
}
