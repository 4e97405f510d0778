package store

import (
	"bytes"
	"errors"
	"io"
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"meridian/store/storepb"
)

func (r *testRegion) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *testRegion) dump() []byte {
	var b bytes.Buffer
	r.read(func(v *View) { r.must(v.Dump(&b)) })
	return b.Bytes()
}

func (r *testRegion) allKeys() []*Key {
	keys, err := FromView(r.store, func(v *View) ([]*Key, error) {
		keys, _, err := v.Keys(0, math.MaxInt, nil)
		return keys, err
	})
	r.must(err)
	return keys
}

// The test takes a backup at a random point in a random series of commands, and restores it with the list of
// revocations from the end of the series. Keys that were disabled or deleted after the backup must stay so.
func TestRestoreDoesNotReviveRevokedKeys(t *testing.T) {
	empty := compacted(t, emptyStore(t))
	rapid.Check(t, func(rt *rapid.T) {
		original, restored := openedStore(t, empty), openedStore(t, empty)
		defer original.store.Close()
		defer restored.store.Close()
		entries := drawEntries(rt, original)
		_, err := original.store.Apply(entries[:rapid.IntRange(1, len(entries)).Draw(rt, "backed up")])
		original.must(err)
		if _, exists, _ := original.store.Region(); !exists {
			rt.Skip("no region yet")
		}
		backup := original.dump()
		keysInBackup := original.allKeys()
		restored.must(restored.store.Load((&DumpReader{From: bytes.NewReader(backup)}).Next))
		restored.setSync(false)
		if !bytes.Equal(restored.dump(), backup) {
			rt.Fatal("the loaded state differs from the backup")
		}

		_, err = original.store.Apply(entries)
		original.must(err)
		last, err := original.store.View()
		original.must(err)
		defer last.Close()
		c := &NewClusterConfig{
			DataEpoch: []byte("data epoch 00002"),
			Index:     1 << 32,
			Term:      9,
			At:        last.LastTimestamp().Add(time.Hour),
			Roster:    new(storepb.Roster),
		}
		c.Withdrawals, err = last.KeyRevocations()
		restored.must(errors.Join(err, restored.store.ForceNewCluster(c)))
		restored.check()

		restored.read(func(v *View) {
			region, _ := v.Region()
			if v.Index() != c.Index || !bytes.Equal(region.DataEpoch, c.DataEpoch) {
				rt.Errorf("got index %d and data epoch %q, want %d and %q", v.Index(), region.DataEpoch, c.Index, c.DataEpoch)
			}
			if region.FeatureLevel < FloorLevel {
				rt.Errorf("got feature level %d, want at least %d", region.FeatureLevel, FloorLevel)
			}
			if tokens := v.Totals().ImportTokens; tokens > 0 {
				rt.Errorf("got %d import tokens, want none", tokens)
			}
			for _, inBackup := range keysInBackup {
				later, _ := last.Key(inBackup.ID)
				now, _ := v.Key(inBackup.ID)
				if !isRestoredCorrectly(inBackup, later, now, c.At) {
					rt.Errorf("a key was restored wrongly\nin the backup %+v\nlater %+v\nrestored %+v", inBackup, later, now)
				} else if now != nil && !hasRightRegions(later, now) {
					rt.Errorf("a key has the wrong regions\nlater {%v}\nrestored {%v}", later.Replication, now.Replication)
				}
			}
		})
	})
}

// hasRightRegions checks the replication settings of a restored key. It takes the key as it last was in the original
// region, and then as it was restored. Both must be multi-region keys, or neither. A key that has replicas must not
// have the restored region as its primary region.
func hasRightRegions(later, now *Key) bool {
	if later.Replication == nil || now.Replication == nil {
		return later.Replication == now.Replication
	}
	isPrimary := now.Replication.PrimaryRegion == initRegion().Region
	return !isPrimary || len(now.Replication.Regions) == 1 && len(later.Replication.Regions) <= 1
}

// isRestoredCorrectly reports whether a restore at the given time gave a key the right state. It takes three states of
// the key, in this order: in the backup, at the end of the original region's history, and after the restore. Each is
// nil if the key does not exist there.
func isRestoredCorrectly(then, later, now *Key, at time.Time) bool {
	switch {
	case later == nil || now == nil:
		return later == now
	case later.Versions == 0 && now.Versions > 0, later.Versions > 0 && now.Versions != then.Versions:
		return false
	case then.State == PendingDeletion:
		return now.DeleteAt.UnixMilli() == max(then.DeleteAt.UnixMilli(), at.Add(7*24*time.Hour).UnixMilli())
	}
	return now.DeleteAt.IsZero() && (now.State == Enabled) == (then.State == Enabled && later.State == Enabled)
}

// Load fills a store from a dump, in several transactions. If the dump turns out to be truncated, the store must stay
// empty. To show that it has, the test then fills it with Copy, which works only on an empty store.
func TestLoadIsAllOrNothing(t *testing.T) {
	from, to := newRegion(t), emptyStore(t)
	// Create enough data for three of Load's transactions. A key takes 16 KiB, because its description of 8 KiB is also
	// stored in the command's result.
	for n := range 3 * loadBatchBytes / (16 << 10) {
		c := createKey(n)
		c.Description = string(make([]byte, 8<<10))
		from.mustApply(c)
	}
	whole := from.dump()
	truncated := &DumpReader{From: bytes.NewReader(whole[:len(whole)-1])}
	if err := to.store.Load(truncated.Next); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("loading a truncated dump returned %v, want io.ErrUnexpectedEOF", err)
	}
	wantEqual(t, "keys after the failed load", len(to.allKeys()), 0)
	from.read(func(v *View) {
		to.must(to.store.Copy(t.Context(), v))
		if to.store.Copy(t.Context(), v) == nil {
			t.Error("Copy overwrote a store that was not empty")
		}
	})
	to.reopen()
	if !bytes.Equal(to.dump(), whole) {
		t.Error("the copy differs from the original")
	}
	to.check()
}

func TestLoadRefusesAStoreWithEvenOneAppliedEntry(t *testing.T) {
	r := newRegion(t)
	before := r.hash()
	dump := &DumpReader{From: bytes.NewReader(r.dump())}
	wantEqual(t, "error", errorText(r.store.Load(dump.Next)), "store: load: the state is not empty")
	wantEqual(t, "state hash", r.hash(), before)
}
