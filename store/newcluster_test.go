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

// A history is backed up at any point, and restored with the withdrawals of its end.
func TestSuccessorBringsNothingBackToLife(t *testing.T) {
	empty := compacted(t, emptyStore(t))
	rapid.Check(t, func(rt *rapid.T) {
		former, next := openedStore(t, empty), openedStore(t, empty)
		defer former.store.Close()
		defer next.store.Close()
		entries := drawEntries(rt, former)
		_, err := former.store.Apply(entries[:rapid.IntRange(1, len(entries)).Draw(rt, "backed up")])
		former.must(err)
		if _, made, _ := former.store.Region(); !made {
			rt.Skip("no region yet")
		}
		backup, had := former.dump(), former.allKeys()
		next.must(next.store.Load((&DumpReader{From: bytes.NewReader(backup)}).Next))
		if next.setSync(false); !bytes.Equal(next.dump(), backup) {
			rt.Fatal("what was loaded is not what was dumped")
		}
		_, err = former.store.Apply(entries)
		former.must(err)
		last, err := former.store.View()
		former.must(err)
		defer last.Close()
		c := &NewClusterConfig{DataEpoch: []byte("data epoch 00002"), Index: 1 << 32, Term: 9, At: last.LastTimestamp().Add(time.Hour), Roster: new(storepb.Roster)}
		c.Withdrawals, err = last.KeyRevocations()
		next.must(errors.Join(err, next.store.ForceNewCluster(c)))
		next.check()
		next.read(func(v *View) {
			if r, _ := v.Region(); v.Index() != c.Index || !bytes.Equal(r.DataEpoch, c.DataEpoch) || r.FeatureLevel < MembershipLevel || v.Totals().ImportTokens > 0 {
				rt.Errorf("index %d, %+v, %+v; want v.Index() = %d, DataEpoch = %x, FeatureLevel >= MembershipLevel "+
					"and v.Totals().ImportTokens = 0", v.Index(), r, v.Totals(), c.Index, c.DataEpoch)
			}
			for _, then := range had {
				later, _ := last.Key(then.ID)
				if now, _ := v.Key(then.ID); !rightSuccessor(then, later, now, c.At) {
					rt.Errorf("in the backup %+v\nlater %+v\nrestored %+v", then, later, now)
				} else if now != nil && !hasRightRegions(later, now) {
					rt.Errorf("later {%v}\nrestored {%v}\nwant now = nil or hasRightRegions(later, now) = true",
						later.Replication, now.Replication)
				}
			}
		})
	})
}

// hasRightRegions reports whether a restored key is still known to have been replicated, and whether the restored
// region no longer acts as the primary region of other regions.
func hasRightRegions(later, now *Key) bool {
	if later.Replication == nil || now.Replication == nil {
		return later.Replication == now.Replication
	}
	isPrimary := now.Replication.PrimaryRegion == initRegion().Region
	return !isPrimary || len(now.Replication.Regions) == 1 && len(later.Replication.Regions) <= 1
}

func rightSuccessor(then, later, now *Key, at time.Time) bool {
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

func TestLoadIsAllOrNothing(t *testing.T) {
	from, to := newRegion(t), emptyStore(t)
	for n := range 3 * loadBatchBytes / (16 << 10) { // the result has the description once more
		c := createKey(n)
		c.Description = string(make([]byte, 8<<10))
		from.mustApply(c)
	}
	whole := from.dump()
	if err := to.store.Load((&DumpReader{From: bytes.NewReader(whole[:len(whole)-1])}).Next); !errors.Is(err, io.ErrUnexpectedEOF) || len(to.allKeys()) > 0 {
		t.Errorf("%v, with %d keys; want io.ErrUnexpectedEOF and to.allKeys() to be empty", err, len(to.allKeys()))
	}
	from.read(func(v *View) {
		to.must(to.store.Copy(t.Context(), v))
		if to.store.Copy(t.Context(), v) == nil {
			t.Error("a state was loaded over another")
		}
	})
	if to.reopen(); !bytes.Equal(to.dump(), whole) {
		t.Error("the copy differs")
	}
	to.check()
}
