package store

import (
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// setRoster takes the next revision. What may follow what is for the node that proposes it: that depends on who answers now.
func (a *applier) setRoster(c *storepb.SetRoster) (*storepb.Result, error) {
	old := new(storepb.Roster)
	a.load(record.Region, record.Roster, old)
	if c.Roster.GetRevision() != old.Revision+1 {
		return nil, refuse(storepb.Code_OVERTAKEN)
	}
	a.memos.roster.touch(struct{}{}, a.index)
	a.put(record.Region, record.Roster, c.Roster)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// Roster returns the region's roster, an empty one before the first. It is shared between readers: never modify it.
func (v *View) Roster() (*storepb.Roster, error) {
	return recall(v, v.memos.roster, struct{}{}, func() (*storepb.Roster, error) {
		r := new(storepb.Roster)
		_, err := v.loadGuarded(record.Region, record.Roster, r)
		return r, err
	})
}

// RosterChanged returns the index of the last entry that has changed the roster since the file was opened.
func (s *Store) RosterChanged() uint64 {
	s.write.Lock()
	defer s.write.Unlock()
	return s.memos.roster.slot(struct{}{}).touched.Load()
}
