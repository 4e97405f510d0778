package rowdir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/undo"
	"meridian/store/storetest/memdir"
)

// A run that is killed repeatedly, leaving a torn journal and undo log, moves every file once. A rollback then
// restores them all.
func TestKilledRunResumesAndCanBeRolledBack(t *testing.T) {
	for seed := range uint64(migratetest.Seeds(25)) {
		random := rand.New(rand.NewPCG(seed, 6))
		base := memdir.New(t)
		files := map[string]string{}
		for i := range 60 {
			files[fmt.Sprintf("%d/%d.dek", i%4, i)] = encoded(fmt.Sprint("blob ", i))
		}
		migratetest.WriteFiles(t, filepath.Join(base, "keys"), files)
		killed := errors.New("killed")
		for starts := 0; ; starts++ {
			limit := 1 + random.Int64N(8)
			cfg, _ := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 1 + random.IntN(6), Before: func(call int64) error {
				if call >= limit && starts < 12 {
					return killed
				}
				return nil
			}}})
			last, err := migrate.Run(t.Context(), cfg)
			if err == nil {
				if last.Rows != 60 || last.Counts.Moved+last.Counts.Kept != 60 {
					t.Fatalf("seed %d: Run returned %+v; want all 60 rows moved or kept",
						seed, last)
				}
				break
			}
			if !errors.Is(err, killed) {
				t.Fatalf("seed %d: Run returned %v; want the error %v", seed, err, killed)
			}
			cutJournal(t, random, filepath.Join(base, "journal"))
			tearUndo(t, random, undo.Path(filepath.Join(base, "journal")))
		}
		after := migratetest.ReadFiles(t, filepath.Join(base, "keys"))
		for i := range 60 {
			if name := fmt.Sprintf("%d/%d.dek", i%4, i); after[name] != encoded(fmt.Sprint("kblob ", i)) || len(after) != 60 {
				t.Fatalf("seed %d: %s holds %q, among %d files; want it moved once, among 60", seed, name, after[name], len(after))
			}
		}
		checkUndo(t, undo.Path(filepath.Join(base, "journal")), files)
		_, f := dirConfig(t, base, nil)
		r, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(filepath.Join(base, "journal")), Input: testHeader.Input}, f, false, nil)
		if err := errors.Join(err, f.Close()); err != nil || r.Restored != 60 || r.Left != 0 {
			t.Fatalf("seed %d: RollBack returned %+v, %v; want Restored = 60, Left = 0 and no error", seed, r, err)
		}
		for name, content := range migratetest.ReadFiles(t, filepath.Join(base, "keys")) {
			if files[name] != content {
				t.Fatalf("seed %d: %s was not put back", seed, name)
			}
		}
	}
}

// checkUndo checks that the undo log has the original content of every file.
func checkUndo(t *testing.T, path string, files map[string]string) {
	t.Helper()
	r, err := undo.OpenReader(undo.File{Path: path, Input: testHeader.Input})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	kept := map[string]bool{}
	for c, err := r.Next(); err != io.EOF; c, err = r.Next() {
		if err != nil || string(c.Before) != files[c.Key] {
			t.Fatalf("Next returned %+v, %v; want Before = %v and no error", c, err, files[c.Key])
		}
		kept[c.Key] = true
	}
	if len(kept) != len(files) {
		t.Errorf("%d files of %d could be put back", len(kept), len(files))
	}
}

// cutJournal truncates the journal at a random point after its header, as a crash might.
func cutJournal(t *testing.T, random *rand.Rand, path string) {
	t.Helper()
	journalPath, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	header := bytes.IndexByte(journalPath, '\n') + 1
	if err := os.Truncate(path, int64(header+random.IntN(len(journalPath)-header+1))); err != nil {
		t.Fatal(err)
	}
}

// tearUndo appends an incomplete record to the undo log, as a crash before the corresponding write might.
func tearUndo(t *testing.T, random *rand.Rand, path string) {
	t.Helper()
	undoLog, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	last := undoLog[bytes.LastIndexByte(undoLog[:len(undoLog)-1], '\n')+1:]
	if err := os.WriteFile(path, append(undoLog, last[:random.IntN(len(last))]...), 0o600); err != nil {
		t.Fatal(err)
	}
}
