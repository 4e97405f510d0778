package store

import (
	"cmp"
	"math"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Reprieve is for how long after a Succession no key is destroyed: the cancellation of its deletion may be among what was lost.
const Reprieve = 7 * 24 * time.Hour

// Succession turns a copy of a region's state into that of its successor, which has the same keys and other nodes. It is no
// command: no node of the former region may ever apply it.
type Succession struct {
	DataEpoch     []byte
	Index, Term   uint64 // at which the log begins
	At            time.Time
	Configuration []byte // Raft's
	Roster        *storepb.Roster
	Withdrawals   []Withdrawal   // of a later state
	Cancelled     []crypto.KeyID // keys whose deletion was cancelled or undone in it
	Lockouts      []Lockout
	ResetTime     bool // the state's time becomes At, even if it was later
}

// Succeed takes several transactions. Nobody else may use the store, which after an error is to be thrown away.
func (s *Store) Succeed(c *Succession) error {
	until := c.At.Add(Reprieve)
	err := cmp.Or(amendEach(s, c, c.Cancelled, (*applier).spare), amendEach(s, c, c.Withdrawals, (*applier).withdraw),
		amendEach(s, c, c.Lockouts, (*applier).lockOut))
	due, errDue := FromView(s, func(v *View) ([]crypto.KeyID, error) { return v.DueDeletions(until, math.MaxInt) })
	deleted, errDeleted := FromView(s, func(v *View) ([]crypto.KeyID, error) { return v.DuePurges(until, math.MaxInt) })
	return cmp.Or(err, errDue, errDeleted,
		amendEach(s, c, append(due, deleted...), func(a *applier, id crypto.KeyID) { a.postpone(id, until) }),
		s.amend(c, func(a *applier) { a.succeed(c) }))
}

func amendEach[T any](s *Store, c *Succession, items []T, amend func(*applier, T)) (err error) {
	for some := range slices.Chunk(items, maxDestroyed) {
		err = s.amend(c, func(a *applier) {
			for _, item := range some {
				amend(a, item)
			}
		})
	}
	return err
}

// amend is one transaction of a succession. After one has failed, all fail with its error.
func (s *Store) amend(c *Succession, amend func(*applier)) (err error) {
	s.write.Lock()
	defer s.write.Unlock()
	db, err := s.beginWrite()
	if err != nil {
		return err
	}
	defer func() { s.endWrite(nil, nil, err) }()
	err = db.Update(func(tx *bbolt.Tx) error {
		a, err := newApplier(tx, s.memos)
		if err != nil {
			return err
		}
		a.index = c.Index
		a.stamp = max(c.At.UnixMilli(), a.state.LastStampMs)
		a.principal = "restore"
		if c.ResetTime {
			a.stamp = c.At.UnixMilli()
		}
		amend(a)
		return cmp.Or(a.err, a.saveState())
	})
	if err != nil {
		return err
	}
	return s.install(db)
}

// spare cancels a deletion, and leaves the key out of use.
func (a *applier) spare(id crypto.KeyID) {
	if a.deletedKey(id) == nil {
		_, err := a.cancelKeyDeletion(&storepb.CancelKeyDeletion{KeyId: id[:]})
		a.fail(err)
	}
	a.withdraw(Withdrawal{Key: id, State: Disabled.String()})
}

func (a *applier) postpone(id crypto.KeyID, until time.Time) {
	if k := a.deletedKey(id); k != nil {
		a.removeDeleted(id, k)
		k.DeleteAtMs = until.UnixMilli()
		a.putDeleted(id, k)
		return
	}
	_, err := a.changeKey(id[:], func(k *storepb.KeyRecord) error {
		k.DeleteAtMs = until.UnixMilli()
		return nil
	})
	a.fail(err)
}

func (a *applier) succeed(c *Succession) {
	region := new(storepb.RegionRecord)
	if !a.load(record.Region, record.RegionKey, region) {
		a.fail(damaged("no region"))
	}
	// There is no node of an older build to wait for, and joins need the level.
	region.DataEpoch = c.DataEpoch
	region.RestoredMs = c.At.UnixMilli()
	region.FeatureLevel = max(region.FeatureLevel, RosterLevel)
	a.put(record.Region, record.RegionKey, region)
	a.put(record.Region, record.Roster, c.Roster)
	for _, id := range a.keysWith(record.Nodes, nil) {
		a.remove(record.Nodes, id)
	}
	for _, hash := range a.keysWith(record.ImportTokens, nil) { // they may have been used since
		a.forgetToken(0, [record.IDBytes]byte(hash))
	}
	a.fail(a.putMeta(record.MetaConfiguration, &storepb.ConfigurationRecord{Index: c.Index, Data: c.Configuration}))
	a.state.AppliedIndex = c.Index
	a.state.AppliedTerm = c.Term
	a.state.LastStampMs = a.stamp
}
