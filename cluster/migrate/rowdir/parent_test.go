package rowdir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"meridian/cluster/migrate/migratetest"
)

// cacheWithOpenParent returns a cache that has opened the directory keys/a/b of base.
func cacheWithOpenParent(t *testing.T) (cache *parentCache, base string) {
	t.Helper()
	base = t.TempDir()
	migratetest.WriteFiles(t, base, map[string]string{"keys/a/b/1": "old", "keys/a/b/2": "old"})
	root, err := os.OpenRoot(filepath.Join(base, "keys"))
	if err != nil {
		t.Fatal(err)
	}
	cache = &parentCache{root: root}
	t.Cleanup(func() {
		cache.close()
		_ = root.Close() // nothing was written
	})
	if _, _, err := cache.lstat("a/b/1"); err != nil {
		t.Fatal(err)
	}
	return cache, base
}

func TestNeighborsShareTheirParent(t *testing.T) {
	cache, _ := cacheWithOpenParent(t)
	first := cache.dir
	l, _, err := cache.lstat("a/b/2")
	if err != nil || l.dir != first {
		t.Errorf("got the directory %p, %v; want %p, which was open", l.dir, err, first)
	}
}

// The application moves the open directory out of the tree, and puts something else in its place.
func TestReplacedParentIsNotRead(t *testing.T) {
	for name, test := range map[string]struct {
		create   func(at string) error
		isUsable bool
	}{
		"nothing": {create: func(string) error { return nil }},
		"link":    {create: func(at string) error { return os.Symlink("../../moved", at) }},
		"FIFO":    {create: func(at string) error { return syscall.Mkfifo(at, 0o600) }},
		"directory": {isUsable: true, create: func(at string) error {
			migratetest.WriteFiles(t, at, map[string]string{"2": "replaced"})
			return nil
		}},
	} {
		cache, base := cacheWithOpenParent(t)
		parent := filepath.Join(base, "keys/a/b")
		if err := os.Rename(parent, filepath.Join(base, "moved")); err != nil {
			t.Fatal(err)
		}
		if err := test.create(parent); err != nil {
			t.Fatal(err)
		}
		_, info, err := cache.lstat("a/b/2")
		if (err == nil) != test.isUsable {
			t.Errorf("%s: got the error %v; want success to be %t", name, err, test.isUsable)
		} else if err == nil && info.Size() != int64(len("replaced")) {
			t.Errorf("%s: got a file of %d bytes; want the new file", name, info.Size())
		}
	}
}
