package admission

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/fields"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

func openLog(t *testing.T) *raftlog.Log {
	t.Helper()
	return openLogIn(t, memdir.New(t))
}

func openLogIn(t *testing.T, dir string) *raftlog.Log {
	t.Helper()
	log, err := raftlog.Open(dir, func(raft.StableStore) error { return nil }, raftlog.Options{
		Logger: hclog.NewNullLogger(), Watch: disk.NewWatchdog(time.Minute, nil), Fail: func(err error) { t.Error(err) },
	})
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, log.Close()) })
	return log
}

func openPeerList(t *testing.T, log *raftlog.Log, first ...string) *PeerList {
	t.Helper()
	var members []protocol.Peer
	for _, id := range first {
		members = append(members, protocol.Peer{ID: id, Address: id + ":1", Voter: true})
	}
	b, err := OpenPeerList(raftlog.Values{StableStore: log}, members, func() lease.Instant { return 0 })
	must.OK(t, err)
	return b
}

// The voters in the node's settings determine its peers only until it applies its first Raft configuration. From then
// on the latest applied Raft configuration does, even after a restart with other voters in the settings.
func TestPeerListFollowsTheAppliedConfiguration(t *testing.T) {
	log := openLog(t)
	b := openPeerList(t, log, "a", "b", "c")
	if !b.Has("b") || b.AddressOf("b") != "b:1" || b.Has("x") {
		t.Errorf("before the first configuration: %+v", b.All())
	}
	type ids = []string
	for _, step := range []struct {
		index            uint64 // the Raft index of the configuration
		applied          ids    // the servers in the configuration
		members, removed ids    // the expected result
	}{
		{5, ids{"a", "b", "x"}, ids{"a", "b", "x"}, nil},
		{4, ids{"a"}, ids{"a", "b", "x"}, nil}, // a configuration with a lower index changes nothing
		{9, ids{"a", "b"}, ids{"a", "b"}, ids{"x"}},
		{12, ids{"a", "c"}, ids{"a", "c"}, ids{"x", "b"}},
	} {
		var c raft.Configuration
		for _, id := range step.applied {
			c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id + ":2")})
		}
		must.OK(t, b.Apply(step.index, raft.EncodeConfiguration(c)))
		for _, b := range []*PeerList{b, openPeerList(t, log, "a", "edited")} {
			for _, id := range (ids{"a", "b", "c", "x", "edited"}) {
				if got, want := b.Has(id), slices.Contains(step.members, id); got != want {
					t.Errorf("at index %d, %s is a member: %v; want %v", step.index, id, got, want)
				}
				if got, want := b.IsRemoved(id), slices.Contains(step.removed, id); got != want {
					t.Errorf("at index %d, %s is removed: %v; want %v", step.index, id, got, want)
				}
			}
			if id, ok := b.FindByRaftAddress("a:2"); id != "a" || !ok {
				t.Errorf("at index %d, the node at a:2 is %q; want a", step.index, id)
			}
		}
	}
}

// failingStore is a stable store whose writes fail while err is set.
type failingStore struct {
	raft.StableStore
	err error
}

func (s *failingStore) Set(key, value []byte) error {
	if s.err != nil {
		return s.err
	}
	return s.StableStore.Set(key, value)
}

// Node b leaves the configuration. That must have no effect until it is on disk, or a retry would find nothing to save.
// The callbacks close the connections of b, so they must run only when b can no longer open new ones.
func TestChangeIsSavedThenPublishedThenAnnounced(t *testing.T) {
	stable := &failingStore{StableStore: openLog(t)}
	list, err := OpenPeerList(raftlog.Values{StableStore: stable}, nil, func() lease.Instant { return 0 })
	must.OK(t, err)
	servers := []raft.Server{{ID: "a", Address: "a:1"}, {ID: "b", Address: "b:1"}}
	must.OK(t, list.Apply(1, raft.EncodeConfiguration(raft.Configuration{Servers: servers})))
	select {
	case <-list.Changed():
	default:
		t.Error("the first configuration was not signaled as a change")
	}
	var calls []string
	list.OnRemoved = func(id string) { calls = append(calls, fmt.Sprint(id, " is removed: ", list.IsRemoved(id))) }
	list.OnAddressInvalid = func(id string) { calls = append(calls, fmt.Sprint(id, " is a member: ", list.Has(id))) }
	withoutB := raft.EncodeConfiguration(raft.Configuration{Servers: servers[:1]})

	stable.err = errors.New("input/output error")
	if err := list.Apply(2, withoutB); !errors.Is(err, stable.err) {
		t.Fatalf("Apply returned %v; want the error of the disk", err)
	}
	if !list.Has("b") {
		t.Error("the removal took effect although it was not saved")
	}
	stable.err = nil
	must.OK(t, list.Apply(2, withoutB))
	if want := []string{"b is removed: true", "b is a member: false"}; !slices.Equal(calls, want) {
		t.Errorf("the callbacks saw %q; want %q", calls, want)
	}
}

// A joining node has no state yet, and learns everything about the region from the list of a member.
func TestEmptyListAdoptsTheWholeListOfAMember(t *testing.T) {
	member := openPeerList(t, openLog(t))
	servers := []raft.Server{{ID: "a", Address: "a:1"}}
	must.OK(t, member.Apply(1, raft.EncodeConfiguration(raft.Configuration{Servers: servers})))
	restored := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	must.OK(t, member.ApplyDesiredMembership([]byte("identity"), restored, &storepb.Roster{Seats: []*storepb.Seat{
		{Id: "b", Role: storepb.Seat_REMOVED, Address: "b:1", Key: []byte("key")},
	}}))
	joiner := openPeerList(t, openLog(t))
	must.OK(t, joiner.Merge(member.Marshal()))
	fields.WantAllSet(t, joiner.current.Load())
	if got, want := string(joiner.Marshal()), string(member.Marshal()); got != want {
		t.Errorf("the joining node has the list %s; want %s", got, want)
	}
}
