package store

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

func seating(revision uint64, node string) *storepb.SetRoster {
	return &storepb.SetRoster{Roster: &storepb.Roster{Revision: revision, Seats: []*storepb.Seat{{Id: node}}}}
}

func wantRoster(t *testing.T, want *storepb.Roster) func(*View) {
	return func(v *View) {
		if got, err := v.DesiredMembership(); err != nil || !proto.Equal(got, want) {
			t.Errorf("roster at index %d: %v, %v; want %v", v.Index(), got, err, want)
		}
	}
}

func TestRosterTakesOnlyTheNextRevision(t *testing.T) {
	r := newRegion(t)
	r.read(wantRoster(t, &storepb.Roster{}))
	first := seating(1, "a")
	changed := r.mustApply(first).CommandIndex
	for _, other := range []*storepb.SetRoster{{}, seating(0, "b"), seating(1, "b"), seating(3, "b")} {
		r.mustReject(storepb.Code_OVERTAKEN, other)
	}
	r.read(wantRoster(t, first.Roster))
	if got := r.store.MembershipChangeIndex(); got != changed {
		t.Errorf("changed at index %d; want %d", got, changed)
	}
	r.reopen()
	r.read(wantRoster(t, first.Roster))
	r.check()
}

// A view shows the roster of its index, though newer views have read on.
func TestRosterOfAView(t *testing.T) {
	r := newRegion(t)
	first, second := seating(1, "a"), seating(2, "b")
	r.mustApply(first)
	old := r.view()
	wantRoster(t, first.Roster)(old)
	r.mustApply(second)
	r.read(wantRoster(t, second.Roster))
	wantRoster(t, first.Roster)(old)
}
