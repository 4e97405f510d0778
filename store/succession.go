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
	Withdrawals   []Withdrawal // of a later state
}

// Succeed takes several transactions. Nobody else may use the store, which after an error is to be thrown away.
func (s *Store) Succeed(c *Succession) error {
	for some := range slices.Chunk(c.Withdrawals, maxDestroyed) {
		if err := amendEach(s, c, some, (*applier).withdraw); err != nil {
			return err
		}
	}
	until := c.At.Add(Reprieve)
	due, err := FromView(s, func(v *View) ([]crypto.KeyID, error) { return v.DueDeletions(until, math.MaxInt) })
	if err != nil {
		return err
	}
	for some := range slices.Chunk(due, maxDestroyed) {
		if err := amendEach(s, c, some, func(a *applier, id crypto.KeyID) { a.postpone(id, until) }); err != nil {
			return err
		}
	}
	return amendEach(s, c, []*Succession{c}, (*applier).succeed)
}

// amendEach is one transaction of a succession.
func amendEach[T any](s *Store, c *Succession, items []T, amend func(*applier, T)) (err error) {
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
		a.index, a.stamp, a.principal = c.Index, max(c.At.UnixMilli(), a.state.LastStampMs), "restore"
		for _, item := range items {
			amend(a, item)
		}
		return cmp.Or(a.err, a.saveState())
	})
	if err != nil {
		return err
	}
	return s.install(db)
}

func (a *applier) postpone(id crypto.KeyID, until time.Time) {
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
	region.DataEpoch, region.RestoredMs, region.FeatureLevel = c.DataEpoch, c.At.UnixMilli(), max(region.FeatureLevel, RosterLevel)
	a.put(record.Region, record.RegionKey, region)
	a.put(record.Region, record.Roster, c.Roster)
	for _, id := range a.keysWith(record.Nodes, nil) {
		a.remove(record.Nodes, id)
	}
	for _, hash := range a.keysWith(record.ImportTokens, nil) { // they may have been used since
		a.forgetToken(0, [record.IDBytes]byte(hash))
	}
	a.fail(a.putMeta(record.MetaConfiguration, &storepb.ConfigurationRecord{Index: c.Index, Data: c.Configuration}))
	a.state.AppliedIndex, a.state.AppliedTerm, a.state.LastStampMs = c.Index, c.Term, a.stamp
}
