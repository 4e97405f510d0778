package rowdir

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"meridian/cluster/migrate/migratetest"
)

// A walk returns all files in the same order, however few names it may hold in memory. It can resume after any
// name, even one that no longer exists.
func TestWalkIsOrderedAndResumable(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 7))
	dir := t.TempDir()
	files := map[string]string{}
	for range 300 {
		var parts []string
		for range random.IntN(4) {
			parts = append(parts, string(rune('a'+random.IntN(4))))
		}
		files[filepath.Join(append(parts, fmt.Sprintf("%d.dek", random.IntN(1000)))...)] = ""
	}
	files["a.dek"], files["a-.dek"], files["b\nc.dek"] = "", "", ""
	migratetest.WriteFiles(t, dir, files)
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	parents := &parentCache{root: root}
	defer parents.close()
	// The function walk lists the files that sort after the given name. Its first argument limits how many names it keeps
	// in memory.
	walk := func(held int, after string) (names []string) {
		w := newWalker(parents, Config{Glob: "*.dek"}.matcher(), after)
		w.maxNames = held
		for {
			at, _, err := w.next(t.Context())
			if err == io.EOF {
				return names
			}
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, at)
		}
	}
	all := walk(1000, "")
	if len(all) != len(files) {
		t.Fatalf("%d files of %d", len(all), len(files))
	}
	for _, held := range []int{1, 2, 7, 300} {
		if got := walk(held, ""); !slices.Equal(got, all) {
			t.Errorf("with %d names held: %d files of %d, or in another order", held, len(got), len(all))
		}
		for i := 0; i < len(all); i += 1 + random.IntN(20) {
			if got := walk(held, all[i]); !slices.Equal(got, all[i+1:]) {
				t.Errorf("with %d names held, after %q: %d files, want %d", held, all[i], len(got), len(all)-i-1)
			}
		}
	}
	if got := walk(5, "b/gone/x"); len(got) == 0 || got[0] <= "b" {
		t.Errorf(`after a deleted directory: got %d files; want those that sort after it`, len(got))
	}
}
