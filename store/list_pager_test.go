package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// rowsOf reads a whole bucket, as a list that remembers nothing would.
func rowsOf[T any](t rapid.TB, v *View, bucket record.Bucket, item func([]byte) (T, error)) (all []T) {
	rows, err := v.table(bucket)
	if err == nil {
		err = rows.scan(nil, func(row, _ []byte) (bool, error) {
			found, err := item(row)
			all = append(all, found)
			return true, err
		})
	}
	if err != nil {
		t.Error(err)
	}
	return all
}

// comparePage asks for some page of a list whose rows are known.
func comparePage[T comparable](t rapid.TB, random *rand.Rand, all []T, list func(offset, limit int) ([]T, int, error)) {
	t.Helper()
	offset, limit := random.IntN(len(all)+2), random.IntN(4)
	page, total, err := list(offset, limit)
	if want := all[min(offset, len(all)):min(offset+limit, len(all))]; err != nil || total != len(all) || !slices.Equal(page, want) {
		t.Errorf("%d from %d: %v of %d, %v; want %v of %d", limit, offset, page, total, err, want, len(all))
	}
}

func compareKeys(t rapid.TB, random *rand.Rand, v *View) {
	now := time.UnixMilli(baseTimestamp + random.Int64N(40)*dayMs)
	usual := &KeyFilter{
		States:           []string{"Enabled"},
		Specs:            []string{defaultSpec},
		Usages:           []string{defaultUsage},
		ProtectionLevels: []string{defaultProtectionLevel},
		Now:              now,
	}
	for _, f := range []*KeyFilter{nil, usual, {States: []string{"Disabled", "PendingImport"}, Now: now}} {
		all := slices.DeleteFunc(rowsOf(t, v, record.Created, v.keyForCreatedRow), func(k *Key) bool {
			return f != nil && !slices.Contains(f.States, k.StateAt(now).String()) || f == usual && k.Spec != defaultSpec
		})
		comparePage(t, random, ids(all), func(offset, limit int) ([]string, int, error) {
			page, total, err := v.Keys(offset, limit, f)
			return ids(page), total, err
		})
	}
}

func compareAliases(t rapid.TB, random *rand.Rand, v *View) {
	all := rowsOf(t, v, record.Aliases, func(row []byte) (Alias, error) {
		id, err := v.readAlias(string(row))
		return Alias{string(row), id}, err
	})
	comparePage(t, random, all, v.Aliases)
	key := id(1 + random.IntN(2))
	all = slices.DeleteFunc(all, func(a Alias) bool { return a.KeyID != key })
	comparePage(t, random, all, func(offset, limit int) ([]Alias, int, error) { return v.AliasesOf(key, offset, limit) })
}

func compareVersions(t rapid.TB, v *View) {
	for _, k := range rowsOf(t, v, record.Created, v.keyForCreatedRow) {
		got, errGot := v.VersionList(k)
		want, errWant := v.Versions(k.ID)
		if errGot != nil || errWant != nil || !slices.EqualFunc(got, want, func(a ListedVersion, b *Version) bool { return a.ID == b.ID }) {
			t.Errorf("versions %v, %v; want %d, %v", got, errGot, len(want), errWant)
		}
	}
}

// Whatever command there is, lists notice what it does.
func TestPagesAfterAnyCommand(t *testing.T) {
	tier.Slow(t)
	empty := compacted(t, emptyStore(t))
	rapid.Check(t, func(rt *rapid.T) {
		r, random := openedStore(t, empty), rand.New(rand.NewPCG(rapid.Uint64().Draw(rt, "seed"), 0))
		defer r.store.Close()
		for _, e := range drawEntries(rt, r) {
			if _, err := r.store.Apply([]Entry{e}); err != nil {
				rt.Fatal(err)
			}
			r.read(func(v *View) {
				compareKeys(rt, random, v)
				compareAliases(rt, random, v)
				compareVersions(rt, v)
			})
		}
	})
}

// stir changes some row of a list, or is refused.
func (r *testRegion) stir(random *rand.Rand) {
	n, name := 3+random.IntN(40), fmt.Sprint("alias/", random.IntN(40))
	material := importMaterial(n, n)
	material.ExpiresMs = baseTimestamp + random.Int64N(40)*dayMs
	ways := [][]any{
		{createKey(n)},
		{importKey(n), createToken(n, n), material},
		{&storepb.DisableKey{KeyId: idOf(n)}},
		{&storepb.EnableKey{KeyId: idOf(n)}},
		{&storepb.ScheduleKeyDeletion{KeyId: idOf(n), Days: 7}},
		{&storepb.DestroyKeys{KeyIds: [][]byte{idOf(n)}}},
		{&storepb.CreateAlias{Name: name, KeyId: idOf(1 + n%3)}},
		{&storepb.UpdateAlias{Name: name, KeyId: idOf(1 + n%3)}},
		{&storepb.DeleteAlias{Name: name}},
	}
	r.timestamp += random.Int64N(20) / 19 * dayMs
	for _, body := range ways[random.IntN(len(ways))] {
		r.applyBody(body)
	}
}

// Readers of older and newer states, at earlier and later times, share their
// marks while a write goes on.
func TestPagesAmongWrites(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(2) {
		r, random := newRegion(t), rand.New(rand.NewPCG(seed, 0))
		r.many(3, func(i int) any { return createKey(i) })
		var views []*View
		for step := range 250 {
			views = append(views, r.view())
			var readers sync.WaitGroup
			for _, v := range []*View{views[step], views[random.IntN(step+1)]} {
				own := rand.New(rand.NewPCG(seed, random.Uint64()))
				readers.Go(func() {
					compareKeys(t, own, v)
					compareAliases(t, own, v)
				})
			}
			r.stir(random)
			if readers.Wait(); t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
	}
}

// many applies n commands in batches.
func (r *testRegion) many(n int, body func(i int) any) {
	var entries []Entry
	for i := range n {
		entries = append(entries, r.entry(r.command(body(i))))
	}
	for batch := range slices.Chunk(entries, 500) {
		results, err := r.store.Apply(batch)
		if err != nil || slices.ContainsFunc(results, func(r *storepb.Result) bool { return r.Code != storepb.Code_OK }) {
			r.t.Fatalf("applying the commands returned %v, %v; want OK for each and no error", results, err)
		}
	}
}

func aliasOfFirst(i int) any {
	return &storepb.CreateAlias{Name: fmt.Sprint("alias/", id(i)), KeyId: idOf(1)}
}

func totalOf[T any](_ []T, total int, err error) (int, error) { return total, err }

var pagedLists = []struct {
	name string
	page func(v *View, offset, limit int) (total int, err error)
}{
	{"keys", func(v *View, offset, limit int) (int, error) { return totalOf(v.Keys(offset, limit, nil)) }},
	{"filtered", func(v *View, offset, limit int) (int, error) {
		return totalOf(v.Keys(offset, limit, &KeyFilter{States: []string{"Enabled"}, Now: time.Now()}))
	}},
	{"aliases", func(v *View, offset, limit int) (int, error) { return totalOf(v.Aliases(offset, limit)) }},
	{"aliases-of-key", func(v *View, offset, limit int) (int, error) { return totalOf(v.AliasesOf(id(1), offset, limit)) }},
}

// allPages returns how many rows a list has in the end, and how many were read for it.
func (r *testRegion) allPages(page func(*View, int, int) (int, error), size int, between func()) (total, read int) {
	r.store.caches.cursors.dropThrough(r.index)
	r.store.caches.rowsListed.Store(0)
	for offset := 0; offset <= total; offset += size {
		var err error
		if r.read(func(v *View) { total, err = page(v, offset, size) }); err != nil {
			r.t.Fatal(err)
		}
		between()
	}
	return total, int(r.store.caches.rowsListed.Load())
}

// The leader of a pair with FIPS-only nodes repeats such a count every few seconds.
func TestRepeatedCountReadsNoKeys(t *testing.T) {
	r := newRegion(t)
	for i := 1; i <= 3; i++ {
		r.mustApply(createKey(i))
		r.read(func(v *View) {
			if _, _, err := v.Keys(0, 0, &KeyFilter{PairedOnly: true}); err != nil {
				t.Error(err)
			}
		})
	}
	if read := r.store.caches.rowsListed.Load(); read != 1 {
		t.Errorf("three counts have read %d keys, want only the one of the first count", read)
	}
}

func TestListsCostWhatTheyShow(t *testing.T) {
	r, n := newRegion(t), 600
	r.many(n, func(i int) any { return createKey(i) })
	r.many(n, aliasOfFirst)
	for _, list := range pagedLists {
		total, read := r.allPages(list.page, 20, func() { // rows come and go, before the mark and behind it
			n++
			r.mustApply(createKey(n))
			r.mustApply(aliasOfFirst(n))
			r.mustApply(&storepb.DisableKey{KeyId: idOf(n - 500)})
		})
		if marks := len(r.store.caches.cursors.all); read < total || read > 3*total || marks != 1 {
			t.Errorf("%s: %d rows were read for %d, and %d marks are left; want read >= %d, read <= %d and marks = 1",
				list.name, read, total, marks, total, 3*total)
		}
	}
	r.mustApply(rotateKey(1, 1, 11))
	key := r.key(id(1))
	versions := func(v *View, _, _ int) (int, error) {
		list, err := v.VersionList(key)
		return len(list), err
	}
	if total, read := r.allPages(versions, 1, func() {}); total != 2 || read != total {
		t.Errorf("%d versions were read for %d", read, total)
	}
}

func TestListsForget(t *testing.T) {
	r, random := newRegion(t), rand.New(rand.NewPCG(1, 0))
	r.mustApply(createKey(1))
	r.many(10, aliasOfFirst)
	old := r.view()
	compareAliases(t, random, old)
	r.many(maxRowChanges/2+1, func(i int) any { return aliasOfFirst(10 + i) })
	compareAliases(t, random, r.view()) // its marks are too old
	compareAliases(t, random, old)      // and too new
	for i := range maxListCursors + 1 {
		if _, total, err := old.Keys(0, 1, &KeyFilter{Specs: []string{fmt.Sprint(i)}}); total != 0 || err != nil {
			t.Fatalf("Keys returned %+v, %v; want 0 and no error", total, err)
		}
	}
	if m := r.store.caches; len(m.cursors.all) != maxListCursors || len(m.changes.changes) != maxRowChanges {
		t.Errorf("%d marks and %d changes are kept; want len(m.cursors.all) = %d and len(m.changes.changes) = %d",
			len(m.cursors.all), len(m.changes.changes), maxListCursors, maxRowChanges)
	}
}

func BenchmarkAllPages(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		r := newRegion(b)
		r.many(n, func(i int) any { return createKey(i) })
		r.many(n, aliasOfFirst)
		for _, list := range pagedLists {
			b.Run(fmt.Sprint(list.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					_, read := r.allPages(list.page, 100, func() {})
					b.ReportMetric(float64(read), "rows-read")
				}
			})
		}
	}
}
