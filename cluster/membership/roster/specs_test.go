package roster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store/storepb"
)

func (r *Region) wantSpecs(t *testing.T, want ...*storepb.Seat) {
	t.Helper()
	if diff := cmp.Diff(want, r.Seats, protocmp.Transform()); diff != "" {
		t.Errorf("the specs (-want +got):\n%s", diff)
	}
}

// A region is recovered on n1 while it is forming and a node is joining. Nothing that admits a host may remain. The
// other nodes keep only their keys and their latest addresses.
func TestResetToSingleNodeRewritesTheWholeMembership(t *testing.T) {
	r := regionOf(2)
	r.Roster = &storepb.Roster{
		Revision: 4,
		Seats: []*storepb.Seat{
			{Id: "n1", Role: NonVoter, Address: "old:1", Key: []byte("1"), Host: "first"},
			{Id: "n2", Address: "old:2", Key: []byte("2"), Host: "second"},
			{Id: "n3", Role: Joiner, Address: "n3:1", Key: []byte("3"), Replaces: "n2", ArriveByMs: 1},
		},
		Tokens:     []*storepb.JoinToken{{Uses: 1}},
		JoinSecret: []byte("verifier"),
		Founders:   []string{"n3:1"},
	}
	r.ResetToSingleNode("n1", "new:1")
	want := &storepb.Roster{
		Revision: 5,
		Seats: []*storepb.Seat{
			{Id: "n1", Role: Voter, Address: "new:1", Key: []byte("1"), Host: "first"},
			{Id: "n2", Role: Removed, Address: "n2:1", Key: []byte("2")},
			{Id: "n3", Role: Removed, Address: "n3:1", Key: []byte("3")},
		},
	}
	if diff := cmp.Diff(want, r.Roster, protocmp.Transform()); diff != "" {
		t.Errorf("the desired membership (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]Node{{ID: "n1", Address: "new:1", Voter: true}}, r.Members); diff != "" {
		t.Errorf("the members (-want +got):\n%s", diff)
	}
}

// Node n4 was to replace n3, but will not vote after all. It must give up that claim, or n3 would be removed.
func TestNodeThatWillNotVoteReplacesNoVoter(t *testing.T) {
	replacing := func(isDead bool) *Region {
		r := regionOf(3)
		r.Members = append(r.Members, Node{ID: "n4"})
		r.Members[3].setDead(isDead)
		r.Seats = []*storepb.Seat{{Id: "n4", Role: Joiner, Replaces: "n3", ArriveByMs: 1}}
		return r
	}
	for _, role := range []Role{NonVoter, Leaving} {
		r := replacing(false)
		if err := r.Assign("n4", role); err != nil {
			t.Fatal(err)
		}
		r.wantSpecs(t, &storepb.Seat{Id: "n4", Role: role, ArriveByMs: 1})
	}
	r := replacing(true) // n4 has missed its deadline
	r.Update()
	r.wantSpecs(t, &storepb.Seat{Id: "n4", Role: Leaving, ArriveByMs: 1})
}
