package boltfile

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"go.etcd.io/bbolt"

	"meridian/store/storetest/damage"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

func open(t *testing.T, path string, noFreelist bool) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: noFreelist})
	must.OK(t, err)
	return db
}

// randomChanges returns a transaction that puts and deletes random records in three nested buckets. Its keys are long,
// so that trees get deep, and some values need overflow pages.
func randomChanges(r *rand.Rand, records int, deleteShare float64) func(*bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		outer, err := tx.CreateBucketIfNotExists([]byte("outer"))
		for i := 0; i < records && err == nil; i++ {
			var b *bbolt.Bucket
			if b, err = outer.CreateBucketIfNotExists([]byte{byte(min(r.IntN(40), 2))}); err != nil {
				break
			}
			key := fmt.Appendf(nil, "%0*d", []int{3, 30, 300}[min(r.IntN(10), 2)], r.IntN(1000))
			if next, _ := b.Cursor().Seek(key); next != nil && r.Float64() < deleteShare {
				err = b.Delete(next)
			} else {
				err = b.Put(key, make([]byte, []int{9000, 0, 100}[min(r.IntN(30), 2)]))
			}
		}
		return err
	}
}

// checkAll runs this package's checks on all pages of the file at path.
func checkAll(t *testing.T, path string) error {
	return Inspect(path, func(_ *bbolt.Tx, p *Pages) error { return errors.Join(p.CheckRoot(), p.Check(t.Context())) })
}

// The page check must never report a valid file as corrupt, because that would stop a healthy node. The test lets bbolt
// grow and shrink a file with random transactions, and checks it after each one.
func TestEveryFileThatBboltWritesIsValid(t *testing.T) {
	for seed := range uint64(tier.Size(2, 20)) {
		r := rand.New(rand.NewPCG(seed, 0))
		path := filepath.Join(memdir.New(t), "db")
		must.OK(t, open(t, path, false).Close())
		for round := range 60 {
			if err := checkAll(t, path); err != nil {
				t.Fatalf("seed %d, round %d: %v; want a valid file", seed, round, err)
			}
			db := open(t, path, r.IntN(2) == 0)
			// Alternate between 15 transactions that mostly insert, and 15 that mostly delete.
			must.OK(t, db.Update(randomChanges(r, r.IntN(150), []float64{0.1, 1}[round/15%2])))
			must.OK(t, db.Close())
		}
	}
}

// bbolt stores a list of 65,535 or more free pages in a different layout, which the check must accept too. The test
// gets such a list by writing one huge value and deleting it.
func TestLongFreelistIsValid(t *testing.T) {
	path := filepath.Join(memdir.New(t), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, PageSize: 512})
	must.OK(t, err)
	must.OK(t, db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket([]byte("b"))
		if err != nil {
			return err
		}
		return b.Put([]byte("k"), make([]byte, 512*longFreelist))
	}))
	must.OK(t, db.Update(func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte("b")) }))
	must.OK(t, db.Close())
	must.OK(t, checkAll(t, path))
}

// The test corrupts one page of a file at a time. If this package's check does not notice, the corruption must be
// harmless: bbolt can still write to the file, and its own consistency check passes.
func TestBboltAcceptsEveryDamagedFileThatPassesTheCheck(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Size(2, 12)) {
		noFreelist := seed%2 == 1
		r := rand.New(rand.NewPCG(seed, 0))
		path := filepath.Join(memdir.New(t), "db")
		db := open(t, path, noFreelist)
		must.OK(t, db.Update(randomChanges(r, 200, 0)))
		must.OK(t, db.Update(randomChanges(r, 10, 0.5)))
		must.OK(t, db.Close())
		good, err := os.ReadFile(path)
		must.OK(t, err)
		found := 0
		for d := range damage.Sweep(good, seed, tier.Size(4, 1)) {
			damage.Replace(t, path, good)
			d.Apply(t, path)
			if err := checkAll(t, path); errors.Is(err, ErrCorrupt) {
				found++
				continue
			} else if err != nil {
				t.Fatalf("%s: %v; want ErrCorrupt", d.Name, err)
			}
			db := open(t, path, noFreelist)
			// Make two commits, which rewrite both meta pages. That repairs any damage to their page headers, which is
			// harmless, but which bbolt's own check would report.
			for range 2 {
				must.OK(t, db.Update(randomChanges(r, 50, 0.5)))
			}
			must.OK(t, db.View(func(tx *bbolt.Tx) error {
				for err := range tx.Check() {
					t.Errorf("%s: passed the check, but bbolt reports: %v", d.Name, err)
				}
				return nil
			}))
			must.OK(t, db.Close())
		}
		if found == 0 {
			t.Errorf("seed %d: no damage was found", seed)
		}
	}
}

// A read transaction (a view) finds its free list through its meta page. bbolt alternates between two meta pages, so
// the second commit after the view was opened overwrites that page. PagesOf must then report no free list, and never
// that of the later commit.
func TestViewNeverTakesTheFreelistOfALaterCommit(t *testing.T) {
	path := filepath.Join(memdir.New(t), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, InitialMmapSize: 1 << 20})
	must.OK(t, err)
	defer db.Close()
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	must.OK(t, err)
	defer file.Close()
	tx, err := db.Begin(false)
	must.OK(t, err)
	defer tx.Rollback()
	want := PagesOf(tx).freelist
	at := int64(tx.ID()%metaPages*db.Info().PageSize + headerBytes)

	// Save two versions of the same meta page: the one that the read transaction uses, and the one that has replaced it
	// two commits later.
	var metas [2][metaBytes]byte
	for i := range metas {
		_, err := file.ReadAt(metas[i][:], at)
		must.OK(t, err)
		for range metaPages {
			must.OK(t, db.Update(func(*bbolt.Tx) error { return nil }))
		}
	}
	if pages := PagesOf(tx); pages.HasFreelist() || pages.Check(t.Context()) != nil {
		t.Errorf("without its meta page, the view has free list %d and error %v; want neither",
			pages.freelist, pages.Check(t.Context()))
	}

	// Write the two versions of the meta page to the file in turn, while PagesOf keeps looking up the read
	// transaction's free list.
	var done atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		defer done.Store(true)
		for i := range 50_000 {
			if _, err := file.WriteAt(metas[i%2][:], at); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for !done.Load() {
		if pages := PagesOf(tx); pages.HasFreelist() && pages.freelist != want {
			t.Fatalf("the view has the free list on page %d; want page %d or none", pages.freelist, want)
		}
	}
}
