package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/storetest/damage"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// applyIfSafe runs a command as a trial (a dry run with Store.Try), and applies it unless the trial finds corruption.
// It fails the test if a command passes its trial and then cannot be applied.
func (r *testRegion) applyIfSafe(c *storepb.Command) (isApplied bool) {
	r.t.Helper()
	e := r.entry(c)
	err := r.store.Try(e)
	if errors.Is(err, ErrCorrupt) {
		return false
	}
	r.must(err)
	_, err = r.store.Apply([]Entry{e})
	r.must(err)
	return true
}

// replaceInLeaves replaces every copy of some bytes in the open state file, except in branch pages.
func (r *testRegion) replaceInLeaves(old, replacement []byte) {
	file, err := os.ReadFile(r.path)
	r.must(err)
	for page := range slices.Chunk(file, os.Getpagesize()) {
		if page[typeAt] != branchType {
			copy(page, bytes.ReplaceAll(page, old, replacement))
		}
	}
	r.must(os.WriteFile(r.path, file, 0o600))
}

func (r *testRegion) commandWithNonce(body any, nonce string) *storepb.Command {
	c := r.command(body)
	c.Nonce = &storepb.Nonce{AccessKeyId: "ak", Nonce: nonce}
	return c
}

// A trial (a dry run with Store.Try) changes neither the state nor the caches, and does not consume the command's
// nonce.
func TestTrialLeavesNoTrace(t *testing.T) {
	r := newRegion(t)
	r.applyExpecting(storepb.Code_OK, r.commandWithNonce(createKey(1), "first"))
	hash := r.hash()
	applied, _ := r.store.Applied()
	r.must(r.store.Try(r.entry(r.commandWithNonce(createKey(2), "second"))))

	if got := r.hash(); got != hash {
		t.Errorf("the state hash is %x; want %x", got, hash)
	}
	if _, isKnown := r.store.HashAt(r.index); isKnown {
		t.Error("the store has a hash for the tried entry")
	}
	if changes, _ := r.store.caches.changes.between(applied, r.index); len(changes) > 0 {
		t.Errorf("the lists have the changes %v; want none", changes)
	}
	r.applyExpecting(storepb.Code_OK, r.commandWithNonce(createKey(2), "second"))
	r.check()
}

// When a deletion is committed, bbolt may merge its leaf page with a neighbor that the command itself never reads. The
// test zeroes two leaf pages and tries to delete every alias. The trial (a dry run with Store.Try) must reject the
// deletion of even some intact aliases, because committing it would touch a zeroed neighbor.
func TestTrialRejectsADeletionNextToAZeroedPage(t *testing.T) {
	const aliases = 300
	r := newRegion(t)
	r.mustApply(createKey(1))
	for n := range aliases {
		r.mustApply(&storepb.CreateAlias{Name: aliasOf(n), KeyId: idOf(1)})
	}
	r.damageLeaves(record.Aliases, func(page []byte, _ int) { clear(page[:os.Getpagesize()]) })
	var deleted, intactButRejected int
	for n := range aliases {
		_, errRead := FromView(r.store, func(v *View) (bool, error) {
			_, err := v.Alias(aliasOf(n))
			return false, err
		})
		if r.applyIfSafe(r.command(&storepb.DeleteAlias{Name: aliasOf(n)})) {
			deleted++
		} else if errRead == nil {
			intactButRejected++
		}
	}
	if deleted == 0 || intactButRejected == 0 {
		t.Errorf("%d aliases were deleted, and %d intact ones were not; want some of each", deleted, intactButRejected)
	}
	if !r.applyIfSafe(r.command(&storepb.DisableKey{KeyId: idOf(1)})) {
		t.Error("an intact key cannot be disabled")
	}
}

// sortedID returns key ids that ascend with n.
func sortedID(n int) []byte { return fmt.Appendf(nil, "key %012d", n) }

func (r *testRegion) createSortedKeys(count int) {
	for n := range count {
		c := createKey(n)
		c.KeyId = sortedID(n)
		r.mustApply(c)
	}
}

func (r *testRegion) readableSortedKeys(count int) (readable []int) {
	r.read(func(v *View) {
		for n := range count {
			if _, err := v.readKey(crypto.KeyID(sortedID(n))); err == nil {
				readable = append(readable, n)
			}
		}
	})
	return readable
}

// misplaceKey corrupts the id of a key's record in the file, so that the record is out of order in its leaf.
func (r *testRegion) misplaceKey(id []byte) {
	var value []byte
	r.read(func(v *View) { value = bytes.Clone(v.tx.Bucket([]byte(record.Keys.Name())).Get(id)) })
	r.replaceInLeaves(slices.Concat(id, value), slices.Concat(sortedID(999999), value))
}

// The test corrupts the id of one KMS key, so that its record is out of order in a bbolt leaf page. When a page splits,
// bbolt copies the first id of the new leaf into a branch page. If that were the corrupt id, lookups would miss the
// records after it. The trial (a dry run with Store.Try) must reject a write that causes such a split, so that no
// readable key is lost.
func TestTrialKeepsAMisplacedKeyOutOfBranchPages(t *testing.T) {
	tier.Slow(t)
	// Avoid the records of the first leaf page. Open verifies that page, and would find the corruption itself.
	const first, last = 24, 36
	for misplaced := first; misplaced < last; misplaced++ {
		r := newRegion(t)
		r.createSortedKeys(60)
		r.misplaceKey(sortedID(misplaced))
		// A large record forces a split, after which the next leaf would begin with the misplaced key.
		large := &storepb.UpdateKeyDescription{KeyId: sortedID(misplaced - 2), Description: strings.Repeat("x", 3500)}
		before := r.readableSortedKeys(60)
		r.applyIfSafe(r.command(large))
		r.reopen()
		after := r.readableSortedKeys(60)
		if lost := slices.DeleteFunc(before, func(n int) bool { return slices.Contains(after, n) }); len(lost) > 0 {
			t.Errorf("with key %d misplaced, a write has lost the keys %v", misplaced, lost)
		}
	}
}

// The test corrupts one alias's name, so that its record is out of order, and tries to delete all aliases before it.
// That would move the corrupt record into the bucket's first leaf page, and Open fails if that page is corrupt. The
// trial (a dry run with Store.Try) must reject such a deletion, so that the store can still be reopened.
func TestTrialKeepsAMisplacedKeyOutOfTheFirstLeaf(t *testing.T) {
	tier.Slow(t)
	const aliases = 80
	name := func(n int) string { return fmt.Sprintf("alias/%0200d", n) }
	for misplaced := 24; misplaced < 36; misplaced++ {
		r := newRegion(t)
		r.mustApply(createKey(1))
		for n := range aliases {
			r.mustApply(&storepb.CreateAlias{Name: name(n), KeyId: idOf(1)})
		}
		r.replaceInLeaves([]byte(name(misplaced)), []byte(name(999)))
		for n := range misplaced {
			r.applyIfSafe(r.command(&storepb.DeleteAlias{Name: name(n)}))
		}
		r.reopen()
	}
}

// A leaf has a record whose id is corrupt and out of order. Disabling another key in that leaf causes no split and
// spreads no corruption, so the trial (a dry run with Store.Try) must allow it.
func TestTrialAllowsDisablingAKeyInALeafWithAMisplacedOne(t *testing.T) {
	r := newRegion(t)
	r.createSortedKeys(60)
	r.misplaceKey(sortedID(5))
	if !r.applyIfSafe(r.command(&storepb.DisableKey{KeyId: sortedID(0)})) {
		t.Error("an intact key cannot be disabled, although its leaf would not split")
	}
}

// Every command also prunes the expired nonces of signed requests. The test corrupts the record of one nonce. Until
// that nonce expires, writes must pass their trial (a dry run with Store.Try). The write that would prune it must be
// rejected.
func TestTrialCoversPruning(t *testing.T) {
	r := newRegion(t)
	for n := range 25 {
		r.applyExpecting(storepb.Code_OK, r.commandWithNonce(createKey(n), fmt.Sprint(n)))
		r.timestamp += minuteMs
	}
	hash := record.NonceKey("ak", "1")
	flipped := hash
	flipped[len(flipped)-1] ^= 1
	r.replaceInLeaves(hash[:], flipped[:])
	if !r.applyIfSafe(r.command(&storepb.DisableKey{KeyId: idOf(0)})) {
		t.Error("a write was rejected before the damaged nonce has expired")
	}
	r.timestamp += dayMs
	if r.applyIfSafe(r.command(&storepb.DisableKey{KeyId: idOf(1)})) {
		t.Error("a write that prunes the damaged nonce was applied")
	}
}

// With both of bbolt's meta pages corrupt, Try must return ErrCorrupt. In that case bbolt panics while it holds its
// lock, so the test calls Try a second time to check that it does not block on that lock.
func TestTrialWithoutAMetaPageFailsTheStore(t *testing.T) {
	r := newRegion(t)
	const magicAt = 16
	writeByte(t, r.path, magicAt, 0)
	writeByte(t, r.path, os.Getpagesize()+magicAt, 0)
	for range 2 {
		if err := r.store.Try(r.entry(r.command(createKey(1)))); !errors.Is(err, ErrCorrupt) {
			t.Errorf("got %v; want ErrCorrupt", err)
		}
	}
}

// Whichever page of the file is corrupt, Apply must succeed for an entry that has passed its trial (a dry run with
// Store.Try).
func TestEntryThatPassesItsTrialApplies(t *testing.T) {
	tier.Slow(t)
	good, next := fileToDamage(t, true)
	path := memdir.New(t) + "/state.db"
	var passed, rejected int
	for d := range damage.Sweep(good, 1, tier.Size(10, 1)) {
		damage.Replace(t, path, good)
		d.Apply(t, path)
		s, err := Open(Config{Path: path, InitialMmapSize: 1 << 24})
		if errors.Is(err, ErrCorrupt) {
			continue
		} else if err != nil {
			t.Fatalf("%s: %v", d.Name, err)
		}
		for _, e := range next[:tier.Size(20, len(next))] {
			if s.Try(e) != nil {
				rejected++
				continue
			}
			passed++
			if _, err := s.Apply([]Entry{e}); err != nil {
				t.Fatalf("%s: entry %d has passed its trial, but failed: %v", d.Name, e.Index, err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatalf("%s: %v", d.Name, err)
		}
	}
	if passed == 0 || rejected == 0 {
		t.Errorf("%d entries passed and %d were rejected; want some of each", passed, rejected)
	}
}
