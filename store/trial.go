package store

import (
	"errors"
	"maps"
	"math"

	"meridian/store/storepb"
)

// Try returns an error if applying e as the next entry would fail, or would spread damage in the file. It changes
// nothing, and the store stays usable after an error unless the file is no longer accessible. A command that the state
// would reject is not an error.
func (s *Store) Try(e Entry) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.fatalError(); err != nil {
		return err
	}
	// Only a commit grows the memory mapping, so the shared view can stay open.
	_, err := s.applyBatch(s.db, []Entry{e}, make([]*storepb.Result, 1), true)
	if s.stuck || errors.Is(err, errNoMetaPage) { // bbolt stays locked
		s.endWrite(nil, nil, err)
	}
	return err
}

// beginTrial gives the applier caches of its own, and makes it verify what otherwise only the commit would read.
func (a *applier) beginTrial() {
	a.isTrial = true
	nonces := a.caches.nonces
	a.caches = newRecordCaches()
	if nonces != nil { // building the index again would read records that Apply does not need
		a.caches.nonces = &nonceIndex{expiries: maps.Clone(nonces.expiries)}
	}
	a.tables[0].pages.CheckWholeBranches() // the tables share their pages
}

// checkCommit fails a trial if committing the change of a record from old to value could split or merge a leaf whose
// keys are out of order. nil means that the record is absent. put and remove have verified the pages' structure.
func (a *applier) checkCommit(t table, key, old, value []byte) {
	if !a.isTrial {
		return
	}
	growth := uint64(math.MaxUint64) // adding or removing a record moves others, so the order always matters
	if old != nil && value != nil {
		a.growth += uint64(max(len(value)-len(old), 0))
		growth = a.growth
	}
	a.fail(asCorrupt(t.pages.CheckOrder(t.b, key, value == nil, growth)))
}
