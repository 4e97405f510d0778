package admission

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func peerListOf(t *testing.T, identity string) *PeerList {
	t.Helper()
	voters := []protocol.Peer{{ID: "a", Address: "a:1", Voter: true}, {ID: "b", Address: "b:1", Voter: true}}
	b, err := OpenPeerList(raftlog.Values{StableStore: openLog(t)}, voters, func() lease.Instant { return 0 })
	must.OK(t, err)
	must.OK(t, b.ApplyDesiredMembership([]byte(identity), time.Time{}, new(storepb.Roster)))
	return b
}

// Three copies of a region's peer list each know something different. The first has the address that node a announced
// at its 4th start, and the second has the address from its 5th start. The third has node a's public key, and knows
// that node b was removed. Merged in any order, they must give the later address, the key and the removal. Merging
// another region's list must fail.
func TestPeerListsMergeToTheSameResultInAnyOrder(t *testing.T) {
	news := []*PeerList{peerListOf(t, "r"), peerListOf(t, "r"), peerListOf(t, "r")}
	must.OK(t, news[0].announceAddress("a", "earlier:1", 4))
	must.OK(t, news[1].announceAddress("a", "later:1", 5))
	must.OK(t, news[2].ApplyDesiredMembership([]byte("r"), time.Time{}, &storepb.Roster{Seats: []*storepb.Seat{
		{Id: "a", Address: "first:1", Key: []byte("k")},
		{Id: "b", Role: storepb.Seat_REMOVED},
	}}))
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		b := peerListOf(t, "r")
		for _, i := range order {
			must.OK(t, b.Merge(news[i].Marshal()))
		}
		for field, value := range map[string]struct{ got, want string }{
			"address":      {b.AddressOf("a"), "later:1"},
			"Raft address": {string(b.RaftAddress("a")), "a:1"},
			"key":          {string(b.Key("a")), "k"},
		} {
			if value.got != value.want {
				t.Errorf("in the order %v, the %s of a is %q; want %q", order, field, value.got, value.want)
			}
		}
		if !b.IsRemoved("b") {
			t.Errorf("in the order %v, b is not removed", order)
		}
	}
	foreign := peerListOf(t, "another")
	if err := foreign.Merge(news[2].Marshal()); !errors.Is(err, errForeign) {
		t.Errorf("merging another region's list returned %v; want errForeign", err)
	}
	if foreign.IsRemoved("b") {
		t.Error("another region's list has removed a member")
	}
}

// A region has the nodes "a" and "b". A copy of node a's disk from before node b joined was started separately, and has
// added the node "x" instead. The two peer lists belong to the same region, but merging them must fail in both
// directions.
func TestPeerListsOfAForkedRegionDoNotMerge(t *testing.T) {
	own, forked := peerListOf(t, "r"), peerListOf(t, "r")
	must.OK(t, own.Apply(10, raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}}})))
	must.OK(t, forked.Apply(20, raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "x"}}})))
	if err := own.Merge(forked.Marshal()); !errors.Is(err, errForeign) {
		t.Errorf("merging the forked list returned %v; want errForeign", err)
	}
	if err := forked.Merge(own.Marshal()); !errors.Is(err, errForeign) {
		t.Errorf("merging into the forked list returned %v; want errForeign", err)
	}
	if !own.Has("b") {
		t.Errorf("the members are %v; want b still among them", own.All())
	}
}

// The peer list has a public key for a node that is not a member. PinnedKey must not return it.
func TestKeyOfANonMemberIsNotPinned(t *testing.T) {
	b := peerListOf(t, "region")
	must.OK(t, b.update(func(p *peerData) { p.mergeNode("made-up", nodeInfo{Key: []byte("k")}) }))
	if key := b.PinnedKey("made-up"); key != nil {
		t.Errorf("the pinned key is %q; want none", key)
	}
}
