package members

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/lease"
	"meridian/cluster/raftlog"
	"meridian/store/storepb"
)

func peerListOf(t *testing.T, identity string) *PeerList {
	t.Helper()
	b, err := OpenPeerList(raftlog.Values{StableStore: openLog(t)}, []protocol.Peer{{ID: "a", Address: "a:1", Voter: true}, {ID: "b", Address: "b:1", Voter: true}}, func() lease.Instant { return 0 })
	must(t, err)
	must(t, b.ApplyDesiredMembership([]byte(identity), time.Time{}, new(storepb.Roster)))
	return b
}

func TestBooksMergeInAnyOrder(t *testing.T) {
	news := []*PeerList{peerListOf(t, "r"), peerListOf(t, "r"), peerListOf(t, "r")}
	must(t, news[0].announceAddress("a", "earlier:1", 4))
	must(t, news[1].announceAddress("a", "later:1", 5))
	must(t, news[2].ApplyDesiredMembership([]byte("r"), time.Time{}, &storepb.Roster{Seats: []*storepb.Seat{{Id: "a", Address: "first:1", Key: []byte("k")}, {Id: "b", Role: storepb.Seat_REMOVED}}}))
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		b := peerListOf(t, "r")
		for _, i := range order {
			must(t, b.Merge(news[i].Marshal()))
		}
		if got := fmt.Sprintf("%s %s %s %v", b.AddressOf("a"), b.RaftAddress("a"), b.Key("a"), b.IsRemoved("b")); got != "later:1 a:1 k true" {
			t.Errorf(`in the order %v: %s; want "later:1 a:1 k true"`, order, got)
		}
	}
	if b := peerListOf(t, "another"); !errors.Is(b.Merge(news[2].Marshal()), errForeign) || b.IsRemoved("b") {
		t.Error("another region is believed")
	}
}

// A first node that has gone back to when it was alone, and was joined by others then.
func TestAnotherHistoryRemovesNobody(t *testing.T) {
	own, forked := peerListOf(t, "r"), peerListOf(t, "r")
	must(t, own.Apply(10, raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}}})))
	must(t, forked.Apply(20, raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "x"}}})))
	if !errors.Is(own.Merge(forked.Marshal()), errForeign) || !errors.Is(forked.Merge(own.Marshal()), errForeign) || !own.Has("b") {
		t.Errorf("the members are %v", own.All())
	}
}

func TestKeyOfAMadeUpIDIsNoPin(t *testing.T) {
	b := peerListOf(t, "region")
	if err := b.update(func(p *peerData) { p.mergeNode("made-up", nodeInfo{Key: []byte("k")}) }); err != nil || b.PinnedKey("made-up") != nil {
		t.Errorf("pin %q, %v; want nil and no error", b.PinnedKey("made-up"), err)
	}
}
