package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// TestDamageIsNeverAnAnswer flips bits of a state file and reads everything
// through views. Each answer is the right one or ErrCorrupt.
func TestDamageIsNeverAnAnswer(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	const keys = 40
	rounds := tier.Size(200, 800)
	r := newRegion(t)
	for n := range keys {
		c := createKey(n)
		c.Policy = `{"Version":"1"}`
		c.Tags = []*storepb.Tag{{Key: "team", Value: "blue"}}
		r.mustApply(c)
		r.mustApply(&storepb.CreateAlias{Name: aliasOf(n), KeyId: idOf(n)})
		r.mustApply(newUser(id(n).String(), version(n).String()))
	}
	for n := range keys / 2 {
		r.mustApply(&storepb.DisableKey{KeyId: idOf(n)})
	}
	for n := range keys { // a few of each key: one has not many
		key := keys + n/maxKeyTokens
		if n%maxKeyTokens == 0 {
			r.mustApply(importKey(key))
		}
		r.mustApply(createToken(key, n))
	}
	good := compacted(t, r)
	noticed, unharmed := 0, 0
	random := rand.New(rand.NewPCG(1, 2))
	folder := memdir.New(t)
	path := ""
	// Where records lie in the file differs from run to run, so the least number
	// of hits is waited for rather than hoped for.
	const most = 16
	for round := 0; round < rounds || noticed < rounds/8 && round < most*rounds; round++ {
		at := random.IntN(len(good))
		if round%3 == 0 {
			at = at&^4095 + random.IntN(200) // page headers and the elements after them
		}
		if path == "" {
			path = filepath.Join(folder, fmt.Sprint(round))
			if err := os.WriteFile(path, good, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		writeByte(t, path, at, good[at]^1<<random.IntN(8))
		damaged, opened, wrong := readAll(path, keys, r.index)
		writeByte(t, path, at, good[at])
		if !opened {
			path = "" // a mapping that bbolt left behind may keep the lock on the file
		}
		if wrong != nil {
			t.Fatalf("round %d, byte %d: %v", round, at, wrong)
		}
		if damaged {
			noticed++
		} else {
			unharmed++ // a free page, or the older meta page
		}
	}
	t.Logf("%d of %d noticed", noticed, noticed+unharmed)
	if noticed < rounds/8 {
		t.Errorf("only %d of %d flips hit anything; want noticed >= %d", noticed, noticed+unharmed, rounds/8)
	}
}

// used returns how many bytes of a closed state file hold pages; the rest of
// the file is room.
func used(t *testing.T, r *testRegion) (n int64) {
	t.Helper()
	r.open(Config{})
	r.read(func(v *View) { n = v.tx.Size() })
	r.store.Close()
	return n
}

// compacted closes a store and returns its file without free pages.
func compacted(t *testing.T, r *testRegion) []byte {
	t.Helper()
	r.store.Close()
	src, err := bbolt.Open(r.path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(memdir.New(t), "compact.db")
	dst, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	size := int64(0)
	err = errors.Join(
		bbolt.Compact(dst, src, 0),
		dst.View(func(tx *bbolt.Tx) error { size = tx.Size(); return nil }),
		src.Close(), dst.Close())
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data[:size]
}

// writeByte changes one byte of a file.
func writeByte(t *testing.T, path string, at int, b byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{b}, int64(at))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func aliasOf(n int) string { return "alias/name-" + id(n).String() }

// readAll reads all that TestDamageIsNeverAnAnswer wrote. It reports whether
// damage was noticed, whether the file could be opened, and the first wrong
// answer.
func readAll(path string, keys int, index uint64) (noticed, opened bool, wrong error) {
	s, err := Open(Config{Path: path, InitialMmapSize: 1 << 24})
	if err != nil {
		return true, false, unlessDamage(err)
	}
	defer s.Close()
	v, err := s.View()
	if err != nil {
		return true, true, unlessDamage(err)
	}
	defer v.Close()
	if v.Index() < index { // the newest meta page was hit: the log applies the last batch again
		return true, true, nil
	}
	for n := range keys {
		for _, read := range []func() error{
			func() error {
				k, err := v.Key(id(n))
				if want := map[bool]KeyState{true: Disabled, false: Enabled}[n < keys/2]; err == nil && (k.State != want || k.PrimaryVersion != version(n)) {
					return errors.New("another key")
				}
				return err
			},
			func() error {
				ver, err := v.Version(id(n), version(n))
				if err == nil && !bytes.Equal(ver.Wrapped, material(n)) {
					return errors.New("another version")
				}
				return err
			},
			func() error {
				got, err := v.Alias(aliasOf(n))
				if err == nil && got != id(n) {
					return errors.New("alias of another key")
				}
				return err
			},
			func() error {
				policy, err := v.Policy(id(n))
				if err == nil && policy == nil {
					return errors.New("no policy")
				}
				return err
			},
			func() error {
				u, _, err := v.Owner(version(n).String())
				if err == nil && u.GetName() != id(n).String() {
					return errors.New("an access key of nobody, or of another user")
				}
				return err
			},
			func() error {
				tags, err := v.Tags(id(n))
				if err == nil && len(tags) != 1 {
					return errors.New("no tags")
				}
				return err
			},
			func() error {
				versions, err := v.Versions(id(n))
				if err == nil && (len(versions) != 1 || !bytes.Equal(versions[0].Wrapped, material(n))) {
					return errors.New("other versions")
				}
				return err
			},
			func() error {
				token, err := v.ImportToken(tokenHash(n))
				if err == nil && (token.KeyID != id(keys+n/maxKeyTokens) || !bytes.Equal(token.Wrapped, material(n))) {
					return errors.New("another token")
				}
				return err
			},
		} {
			if err := read(); err != nil {
				if wrong := unlessDamage(err); wrong != nil {
					return true, true, wrong
				}
				noticed = true
			}
		}
	}
	var ids []crypto.KeyID
	for n := range keys {
		ids = append(ids, id(n))
	}
	rows, _, more, err := v.TagRows(TagQuery{Keys: ids, Limit: keys})
	switch {
	case err != nil && unlessDamage(err) != nil:
		return true, true, err
	case err != nil:
		noticed = true
	case len(rows) != keys || more:
		return noticed, true, fmt.Errorf("%d rows of tags, more %v", len(rows), more)
	}
	// Without ids nothing says which keys have tags: as in other lists, one that a
	// page hides is missing, but what is there is right.
	if rows, _, _, err = v.TagRows(TagQuery{Limit: keys}); err != nil {
		return true, true, unlessDamage(err)
	}
	for _, row := range rows {
		if (row != TagRow{row.KeyID, Tag{"team", "blue"}}) || !slices.Contains(ids, row.KeyID) {
			return noticed, true, fmt.Errorf("a row of tags %v", row)
		}
	}
	return noticed, true, nil
}

// unlessDamage returns err unless it is the error that damage has to have.
func unlessDamage(err error) error {
	if errors.Is(err, ErrCorrupt) {
		return nil
	}
	return err
}

// A damaged record stops a command that needs it, and the store.
func TestDamageStopsApply(t *testing.T) {
	r := newRegion(t)
	for n := range 20 {
		r.mustApply(createKey(n))
	}
	r.store.Close()
	data, err := os.ReadFile(r.path)
	if err != nil {
		t.Fatal(err)
	}
	// The material lies in the record of the version alone.
	at := bytes.LastIndex(data, material(7))
	for ; at >= 0; at = bytes.LastIndex(data[:at], material(7)) {
		data[at+30] ^= 1
	}
	if err := os.WriteFile(r.path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	r.open(Config{})
	if err := r.store.Check(t.Context()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("check: %v; want ErrCorrupt", err)
	}
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(7), Days: 7})
	r.timestamp += 7 * dayMs
	e := r.entry(r.command(&storepb.DestroyKeys{KeyIds: [][]byte{idOf(7)}}))
	var entry *EntryError
	if _, err := r.store.Apply([]Entry{e}); !errors.Is(err, ErrCorrupt) || !errors.As(err, &entry) || entry.Index != e.Index {
		t.Errorf("apply: %v; want ErrCorrupt, an error of type %T and entry.Index = %v", err, entry, e.Index)
	}
	if _, err := r.store.View(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("view afterwards: %v; want ErrCorrupt", err)
	}
}

// A command fails whichever of the records that it needs is damaged, and leaves
// nothing behind.
func TestDamageOfAnyRecordStopsApply(t *testing.T) {
	for _, b := range []record.Bucket{
		record.Keys, record.Versions, record.Created, record.Aliases, record.AliasNames, record.KeyAliases,
		record.Tags, record.Policies, record.Due, record.ImportTokens,
	} {
		r := newRegion(t)
		key := importKey(1)
		key.Tags, key.Policy = []*storepb.Tag{{Key: "a"}}, "{}"
		r.mustApply(key)
		r.mustApply(createToken(1, 1))
		r.mustApply(importMaterial(1, 1))
		r.mustApply(createToken(1, 2))
		r.mustApply(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(1)})
		r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(1), Days: 7})
		r.timestamp += 7 * dayMs
		err := r.store.db.Update(func(tx *bbolt.Tx) error {
			bucket := tx.Bucket([]byte(b.Name()))
			name, value := bucket.Cursor().First()
			value = bytes.Clone(value)
			value[len(value)-1] ^= 1
			return bucket.Put(name, value)
		})
		if err != nil {
			t.Fatal(err)
		}
		applied, _ := r.store.Applied()
		e := r.entry(r.command(&storepb.DestroyKeys{KeyIds: [][]byte{idOf(1)}}))
		if _, err := r.store.Apply([]Entry{e}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: Apply returned %v; want ErrCorrupt", b.Name(), err)
		}
		r.reopen()
		if now, _ := r.store.Applied(); now != applied {
			t.Errorf("%s: applied up to %d, was %d", b.Name(), now, applied)
		}
	}
}

// A file that ends early is damaged, wherever it ends.
func TestTruncatedFileIsDamaged(t *testing.T) {
	r := newRegion(t)
	for n := range 200 {
		r.mustApply(createKey(n))
	}
	r.store.Close()
	data, err := os.ReadFile(r.path)
	if err != nil {
		t.Fatal(err)
	}
	folder := memdir.New(t)
	for _, n := range []int{0, 1, 100, 4095, 4096, 8191, 8192, 12288, 40960, int(used(t, r)) - 1} {
		path := filepath.Join(folder, fmt.Sprint(n)) // a mapping that bbolt leaves behind keeps the lock on its file
		if err := os.WriteFile(path, data[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := Open(Config{Path: path}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%d of %d bytes: %v; want ErrCorrupt", n, len(data), err)
			if err == nil {
				s.Close()
			}
		}
	}
}

// A page that says that others follow it has the check end soon, with an error that names it: in no time, without the memory for
// millions of pages, and without ending the process.
func TestPagesThatClaimOthersAreDamaged(t *testing.T) {
	r := newRegion(t)
	for n := range 50 {
		r.mustApply(createKey(n))
	}
	good := compacted(t, r)
	path, damages := filepath.Join(memdir.New(t), "state.db"), 0
	for page := 2; page < len(good)/4096; page++ {
		for _, more := range []byte{0, 3} { // byte of the number of pages that follow: one, or 16 million
			if err := os.WriteFile(path, good, 0o600); err != nil {
				t.Fatal(err)
			}
			at := page*4096 + 12 + int(more)
			writeByte(t, path, at, good[at]^1)
			s, err := Open(Config{Path: path})
			if err == nil {
				err = errors.Join(s.Check(t.Context()), s.Close())
			}
			if errors.Is(err, ErrCorrupt) {
				damages++
			} else if err != nil {
				t.Errorf("page %d, byte %d: %v", page, more, err)
			}
		}
	}
	if damages < 20 {
		t.Errorf("%d damages were found; want at least 20", damages) // the others are of free pages
	}
}

// The check runs beside writes, and neither disturbs the other.
func TestCheckBesideWrites(t *testing.T) {
	r := newRegion(t)
	for n := range 50 {
		r.mustApply(createKey(n))
	}
	done := make(chan error)
	go func() {
		var err error
		for range 5 {
			err = errors.Join(err, r.store.Check(t.Context()))
		}
		done <- err
	}()
	for n := 50; ; n++ {
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
			return
		default:
			r.mustApply(createKey(n))
		}
	}
}
