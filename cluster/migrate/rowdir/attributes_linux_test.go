package rowdir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/store/storetest/must"
)

// eachRewrite runs a subtest for each way in which a file is rewritten: a migration in place, a migration to another
// directory, and a rollback. It calls prepare with the original file, and then check with the rewritten one.
func eachRewrite(t *testing.T, keepModTime bool, prepare, check func(t *testing.T, path string)) {
	for _, how := range []string{"in place", "out", "rollback"} {
		t.Run(how, func(t *testing.T) {
			base := t.TempDir()
			cfg, dir := dirConfig(t, base, &markingMethod{})
			dir.cfg.KeepModTime = keepModTime
			migratetest.WriteFiles(t, dir.cfg.Dir, map[string]string{"sub/a.dek": encoded("abc")})
			path := filepath.Join(dir.cfg.Dir, "sub/a.dek")
			prepare(t, path)
			if how == "out" {
				dir.cfg.Out = filepath.Join(base, "out")
				path = filepath.Join(dir.cfg.Out, "sub/a.dek")
			}
			if how == "rollback" {
				change := undo.Change{Key: "sub/a.dek", Before: []byte(encoded("kabc")), After: []byte(encoded("abc"))}
				_, err := dir.Restore(t.Context(), []undo.Change{change}, false)
				must.OK(t, errors.Join(err, dir.Close()))
			} else {
				_, err := migrate.Run(t.Context(), cfg)
				must.OK(t, err)
			}
			if content, err := os.ReadFile(path); string(content) != encoded("kabc") {
				t.Fatalf("the file was not rewritten: %q, %v", content, err)
			}
			check(t, path)
		})
	}
}

// A rewritten file's modification time, in whole seconds, must be later than before, even if the old time was the
// current second or in the future. With KeepModTime, the time stays exactly the same.
func TestRewrittenFileGetsALaterSecondUnlessItKeepsItsTime(t *testing.T) {
	for _, keeps := range []bool{false, true} {
		for _, age := range []time.Duration{48 * time.Hour, 0, -time.Hour} {
			old := time.Now().Add(-age).Truncate(time.Second)
			eachRewrite(t, keeps, func(t *testing.T, path string) {
				must.OK(t, os.Chtimes(path, old, old))
			}, func(t *testing.T, path string) {
				info, err := os.Stat(path)
				must.OK(t, err)
				got := info.ModTime()
				isNew := got.Unix() > old.Unix() && time.Since(got) < time.Hour
				if keeps && !got.Equal(old) || !keeps && !isNew {
					t.Errorf("with KeepModTime = %t, the time changes from %v to %v", keeps, old, got)
				}
			})
		}
	}
}

func TestRewrittenFileAndItsDirectoryKeepTheirACL(t *testing.T) {
	const name = "system.posix_acl_access"
	const acl = "\x02\x00\x00\x00" +
		"\x01\x00\x07\x00\xff\xff\xff\xff" + // user::rwx
		"\x02\x00\x05\x00\x01\x00\x00\x00" + // user:1:r-x
		"\x04\x00\x00\x00\xff\xff\xff\xff" + // group::---
		"\x10\x00\x05\x00\xff\xff\xff\xff" + // mask::r-x
		"\x20\x00\x00\x00\xff\xff\xff\xff" // other::---
	eachRewrite(t, false, func(t *testing.T, path string) {
		if err := unix.Setxattr(path, name, []byte(acl), 0); err != nil {
			t.Skipf("the file system accepts no ACL: %v", err)
		}
		must.OK(t, unix.Setxattr(filepath.Dir(path), name, []byte(acl), 0))
	}, func(t *testing.T, path string) {
		for _, path := range []string{path, filepath.Dir(path)} {
			got := make([]byte, len(acl))
			if _, err := unix.Getxattr(path, name, got); string(got) != acl {
				t.Errorf("%s has the ACL %x, want %x: %v", path, got, acl, err)
			}
		}
	})
}

// Subdirectory "a" is deleted during a migration that has yet to fsync it. The file in "a" fails, but the migration
// finishes and re-encrypts the file in "b".
func TestDeletedSubdirectoryFailsOnlyItsFiles(t *testing.T) {
	base := t.TempDir()
	migratetest.WriteFiles(t, base, map[string]string{"keys/a/1.dek": encoded("abc"), "keys/b/2.dek": encoded("def")})
	cfg, dir := dirConfig(t, base, &watchedMethod{&markingMethod{}, func([]*rowfile.Row) {
		if err := os.RemoveAll(filepath.Join(base, "keys/a")); err != nil {
			t.Error(err)
		}
	}})
	dir.markDirty("a/0.dek") // schedules the fsync, as if an earlier file there had been migrated
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts.Moved != 1 || last.Counts.Failed != 1 {
		t.Errorf("got %+v and %v, want one moved and one failed file", last.Counts, err)
	}
}
