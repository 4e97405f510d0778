package backup

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"meridian/cluster/protocol"
	"meridian/store"
)

// A holder of the keyring was removed. A restore of older data has then listed it as merely left out, and as opening
// fewer KEKs. The merged entry must keep the removal and the older KEKs.
func TestLaterListUndoesNeitherTheRemovalNorTheAccessOfAHolder(t *testing.T) {
	removed := protocol.KeyHolder{
		KeyID:            "k",
		Removed:          time.Unix(20, 0),
		ErasedUntil:      time.Unix(10, 0),
		ErasedUntilIndex: 10,
	}
	leftOut := protocol.KeyHolder{
		KeyID:            "k",
		Removed:          time.Unix(40, 0),
		LeftOut:          true,
		ErasedUntil:      time.Unix(30, 0),
		ErasedUntilIndex: 30,
	}
	for name, order := range map[string][]protocol.KeyHolder{
		"removed first":  {removed, leftOut},
		"left out first": {leftOut, removed},
	} {
		var merged Revocations
		for _, h := range order {
			merged.add(&RevocationList{KeyHolders: []protocol.KeyHolder{h}}, Origin{})
		}
		if diff := cmp.Diff([]protocol.KeyHolder{removed}, merged.KeyHolders); diff != "" {
			t.Errorf("%s: the holders differ (-want +got):\n%s", name, diff)
		}
	}
}

// The lists of two data epochs are merged. The result must have the members and the pair's revocations of both, and
// the highest index, although the later epoch has not reached it.
func TestListsOfTwoEpochsAreMerged(t *testing.T) {
	own := &RevocationList{
		Origin:  Origin{DataEpoch: "own", Index: 90, Time: time.Unix(10, 0)},
		Members: []protocol.Peer{{ID: "a"}},
		Pair:    &store.PairNote{Revoked: map[string]string{"both": "1", "own": "2"}},
	}
	later := &RevocationList{
		Origin:  Origin{DataEpoch: "later", Index: 50, Began: time.Unix(20, 0), Time: time.Unix(30, 0)},
		Members: []protocol.Peer{{ID: "b"}},
		Pair:    &store.PairNote{Revoked: map[string]string{"both": "3", "later": "4"}},
	}
	var got Revocations
	got.add(own, own.Origin)
	got.add(later, own.Origin)
	want := Revocations{
		Index:    90,
		Known:    own.Time,
		Restored: later.Began,
		Members:  []protocol.Peer{{ID: "a"}, {ID: "b"}},
		Pair:     &store.PairNote{Revoked: map[string]string{"both": "1,3", "own": "2", "later": "4"}},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(Revocations{})); diff != "" {
		t.Errorf("the revocations differ (-want +got):\n%s", diff)
	}
}
