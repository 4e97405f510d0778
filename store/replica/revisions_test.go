package replica

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store/storepb"
)

// The replica in these tests has revision 9 of a key. A share can be older, because messages overtake each other and a
// new primary region may have missed changes.
var olderEqualAndNewerRevisions = []int64{5, 9, 12}

func replicaAtRevision9(last storepb.Order_Kind) *Local {
	k := &storepb.KeyRecord{
		State: storepb.KeyState_ENABLED, PrimaryVersion: idOf(1), Versions: 1, LastRotationMs: 1,
		Replication: &storepb.Replication{PrimaryRegion: "a", Author: "a", Revision: 9},
	}
	applyOrder(k, &storepb.Order{Kind: last, Revision: 3, Days: 7}, inRegionB)
	return &Local{Key: k, Versions: [][]byte{idOf(1)}, Room: Room{Versions: 1}}
}

// shareWithNewVersion returns a share with a second version, another time of rotation and an alias.
func shareWithNewVersion(revision int64) Message {
	return Message{From: "a", UsesPrimary: true, Offered: [][]byte{idOf(2)}, KeyShare: &storepb.KeyShare{
		Revision: revision, PrimaryVersion: idOf(1), LastRotationMs: 2,
		Versions: []*storepb.SharedVersion{{Id: idOf(1)}, {Id: idOf(2)}},
		Aliases:  []*storepb.SharedAlias{{Name: "alias/a"}},
	}}
}

// Only the revision of the global change itself decides whether a replica obeys it. Neither the revision of the share
// nor a lack of room may keep a disabled or deleted key in use.
func TestReplicaObeysTheLatestGlobalChangeAtAnyRevision(t *testing.T) {
	stateAfter := map[storepb.Order_Kind]storepb.KeyState{
		storepb.Order_ENABLE:  storepb.KeyState_ENABLED,
		storepb.Order_DISABLE: storepb.KeyState_DISABLED,
		storepb.Order_DELETE:  storepb.KeyState_PENDING_DELETION,
	}
	check := func(last, next storepb.Order_Kind, revision int64, room Room) {
		for madeAt, want := range map[int64]storepb.KeyState{2: stateAfter[last], 4: stateAfter[next]} {
			local := replicaAtRevision9(last)
			local.Room = room
			m := shareWithNewVersion(revision)
			m.Order = &storepb.Order{Kind: next, Revision: madeAt, Days: 7}
			if got := State(Receive(local, m, inRegionB).Key); got != want {
				t.Errorf("%s of revision 3, then %s of revision %d in a share of revision %d, with room %+v: got %s, want %s",
					last, next, madeAt, revision, room, got, want)
			}
		}
	}
	for last := range stateAfter {
		for next := range stateAfter {
			for _, revision := range olderEqualAndNewerRevisions {
				check(last, next, revision, Room{})
				check(last, next, revision, Room{Versions: 1, Aliases: 1})
			}
		}
	}
}

// A replica takes a new version from any share, because ciphertexts may need it. It takes properties and aliases from
// an older share only if that comes from the partner or from a new primary region.
func TestRevisionDecidesOnlyAboutPropertiesAndAliases(t *testing.T) {
	for _, revision := range olderEqualAndNewerRevisions {
		for _, sender := range []string{"the author", "a new primary region", "the partner"} {
			t.Run(fmt.Sprintf("revision %d from %s", revision, sender), func(t *testing.T) {
				local := replicaAtRevision9(storepb.Order_ENABLE)
				local.Room.Aliases = 1
				if sender == "a new primary region" {
					local.Key.Replication.Author = "c"
				}
				m := shareWithNewVersion(revision)
				m.Paired = sender == "the partner"
				want := Plan{Accepted: true, Key: proto.CloneOf(local.Key), Versions: m.Versions[1:]}
				want.Key.Versions = 2
				if revision >= 9 || sender != "the author" {
					want.Key.LastRotationMs = m.LastRotationMs
					want.Key.Replication.Revision = revision
					want.Key.Replication.Author = "a"
					want.Aliases = m.Aliases
				}
				if diff := cmp.Diff(want, Receive(local, m, inRegionB), protocmp.Transform()); diff != "" {
					t.Errorf("the plan (-want +got):\n%s", diff)
				}
			})
		}
	}
}
