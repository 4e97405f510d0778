package store

import (
	"slices"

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
	if a.level() >= GuardLevel {
		for _, was := range old.Seats {
			if removed(old, was.Id) && !removed(c.Roster, was.Id) {
				return nil, invalid("node %q was removed", was.Id)
			}
		}
	}
	a.memos.roster.touch(struct{}{}, a.index)
	a.put(record.Region, record.Roster, c.Roster)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

func removed(r *storepb.Roster, id string) bool {
	return seatOf(r, id).GetRole() == storepb.Seat_REMOVED
}

func seatOf(r *storepb.Roster, id string) *storepb.Seat {
	if i := slices.IndexFunc(r.GetSeats(), func(s *storepb.Seat) bool { return s.Id == id }); i >= 0 {
		return r.Seats[i]
	}
	return nil
}

// revokeNode is no SetRoster, which the holder of the certificate could overtake for ever. The seat keeps its key, for nobody to join with.
func (a *applier) revokeNode(c *storepb.RevokeNode) (*storepb.Result, error) {
	if c.Id == "" || len(c.Id) > maxNameBytes {
		return nil, invalid("node id of %d bytes", len(c.Id))
	}
	r := new(storepb.Roster)
	a.load(record.Region, record.Roster, r)
	revoked := &storepb.Seat{Id: c.Id, Role: storepb.Seat_REMOVED, Key: seatOf(r, c.Id).GetKey()}
	r.Seats = append(slices.DeleteFunc(r.Seats, func(s *storepb.Seat) bool { return s.Id == c.Id }), revoked)
	r.Revision = r.Revision + 1
	r.Tokens = nil
	return a.setRoster(&storepb.SetRoster{Roster: r})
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
