package rowdir

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/undo"
	"meridian/store/durable"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// syncedFiles are the files of the tests below, in the order of a run. Each holds its own name as its blob.
var syncedFiles = []string{"a.dek", "b.dek", "sub/c.dek", "sub/deep/d.dek"}

// syncRecord knows what a power loss would leave of the files below a directory.
type syncRecord struct {
	mu       sync.Mutex
	contents map[string]bool   // the contents that have been synced, under any name
	named    map[string]string // by path, the content that a name had when its directory was last synced
}

// recordSyncs records each successful sync until the test ends.
func recordSyncs(t *testing.T) *syncRecord {
	r := &syncRecord{contents: map[string]bool{}, named: map[string]string{}}
	realSync := durable.Sync
	t.Cleanup(func() { durable.Sync = realSync })
	durable.Sync = func(file *os.File) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if content, err := os.ReadFile(file.Name()); err == nil {
			r.contents[string(content)] = true
		}
		entries, _ := os.ReadDir(file.Name()) // a file has no entries
		for _, entry := range entries {
			path := filepath.Join(file.Name(), entry.Name())
			content, _ := os.ReadFile(path) // a directory has no content
			r.named[path] = string(content)
		}
		return realSync(file)
	}
	return r
}

// wantDurable checks that a file would have the given blob after a power loss.
func (r *syncRecord) wantDurable(t *testing.T, path, blob string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.contents[encoded(blob)] {
		t.Errorf("%s counts as done, but its content was not synced", path)
	}
	if r.named[path] != encoded(blob) {
		t.Errorf("%s counts as done, but its directory was not synced after the rename", path)
	}
}

// syncedFilesConfig creates syncedFiles below base, and configures a run that moves one of them in each batch.
func syncedFilesConfig(t *testing.T, base string) (migrate.Config, *Dir) {
	t.Helper()
	for _, name := range syncedFiles {
		migratetest.WriteFiles(t, filepath.Join(base, "keys"), map[string]string{name: encoded(name)})
	}
	cfg, f := dirConfig(t, base, &markingMethod{migratetest.Mirror{Size: 1}})
	cfg.Parallel = 1
	return cfg, f
}

// A run never looks again at a file that the journal counts. So that file must survive a power loss with its new blob,
// whichever sync has failed.
func TestJournalCountsOnlyDurableFiles(t *testing.T) {
	tier.Slow(t)
	for name, target := range map[string]string{"in place": "keys", "into another directory": "out"} {
		t.Run(name, func(t *testing.T) {
			durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
				base := memdir.New(t)
				cfg, f := syncedFilesConfig(t, base)
				if target == "out" {
					f.cfg.Out = filepath.Join(base, target)
				}
				record := recordSyncs(t)
				check := func(c journal.Checkpoint) {
					for _, name := range syncedFiles[:c.Rows] {
						record.wantDurable(t, filepath.Join(base, target, name), "k"+name)
					}
				}
				cfg.Progress = check
				fault.Run(func() error {
					_, err := migrate.Run(t.Context(), cfg)
					return err
				})
				if _, history, err := journal.Read(cfg.Journal); err == nil { // an early failure leaves no journal
					check(history.Last())
				}
			})
		})
	}
}

// The undo log has the only copy of a replaced blob, so a file may change only after its line in that log is synced.
func TestFileIsNotReplacedAfterAFailedSyncOfTheUndoLog(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		base := memdir.New(t)
		cfg, _ := syncedFilesConfig(t, base)
		record := recordSyncs(t)
		fault.Run(func() error {
			_, err := migrate.Run(t.Context(), cfg)
			return err
		})
		for name, content := range migratetest.ReadFiles(t, filepath.Join(base, "keys")) {
			isLogged := false
			for synced := range record.contents {
				isLogged = isLogged || strings.Contains(synced, `"undo"`) && strings.Contains(synced, name)
			}
			if content != encoded(name) && !isLogged {
				t.Errorf("%s has changed, but no synced undo log names it", name)
			}
		}
	})
}

// A rollback that reports success has made the old blobs durable.
func TestRollbackStopsAtAFailedSync(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		base := memdir.New(t)
		cfg, _ := syncedFilesConfig(t, base)
		if _, err := migrate.Run(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		_, f := dirConfig(t, base, nil)
		defer f.Close()
		record := recordSyncs(t)
		fault.Run(func() error {
			_, err := undo.RollBack(t.Context(), undo.File{Path: undo.Path(cfg.Journal), Input: testHeader.Input}, f, false, nil)
			return err
		})
		if fault.Path() == "" {
			for _, name := range syncedFiles {
				record.wantDurable(t, filepath.Join(base, "keys", name), name)
			}
		}
	})
}
