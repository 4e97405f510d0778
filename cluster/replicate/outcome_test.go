package replicate

import (
	"context"
	"errors"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// unreadableRegion fails every read.
type unreadableRegion struct{ Region }

func (unreadableRegion) Read(context.Context, func(*store.View) error) error {
	return errors.New("no leader")
}

// Region a cannot read its own store when it wants to contact region b. The reported problem must blame region a.
func TestLocalErrorIsNotBlamedOnThePeer(t *testing.T) {
	s := New(Config{RegionID: "a", Region: unreadableRegion{}})
	k := &snapshot{Key: new(store.Key), share: &storepb.KeyShare{KeyId: make([]byte, 16)}}
	o := s.ask(t.Context(), []string{"b"}, k, modeCompare)[0]
	if kind, text := o.Problem(); kind != protocol.ReplicaLocalFault || !strings.Contains(text, "a fault in a") {
		t.Errorf("got the problem %s, %q; want a fault in a", kind, text)
	}
}

// Region a was restored from a backup. It learns that region b is now the key's primary region, and in some cases that
// region b has removed it from the key's regions. The reported problem must say what happened, and end with the command
// that adds region a as a replica again.
func TestRestoredRegionIsToldHowToRejoin(t *testing.T) {
	for name, c := range map[string]struct {
		follows   string // the primary region according to the restored region a
		isRemoved bool
		kind      protocol.ReplicaProblem
		text      string
	}{
		"a former primary region":  {"", false, protocol.ReplicaOtherPrimary, "has not followed it"},
		"a removed primary region": {"", true, protocol.ReplicaOtherPrimary, "has removed a"},
		"a removed replica":        {"b", true, protocol.ReplicaRefused, "has removed a"},
	} {
		replication := &storepb.Replication{PrimaryRegion: c.follows, Regions: []string{"a", "b"}}
		o := Outcome{
			Region: "b",
			Report: &storepb.KeyReport{State: storepb.KeyState_ENABLED, PrimaryRegion: "b", SenderRemoved: c.isRemoved},
			key:    &snapshot{Key: &store.Key{Replication: replication}, share: new(storepb.KeyShare)},
			self:   "a",
		}
		kind, text := o.Problem()
		if kind != c.kind || !strings.Contains(text, c.text) ||
			!strings.HasSuffix(text, "--to a --take-over --region b") {
			t.Errorf("%s: got %s, %q; want %s, %q and the command that adds a", name, kind, text, c.kind, c.text)
		}
	}
}

// After a restore from a backup, a region's copy of a replicated key has no primary region. When region a compares its
// copy with region b's, the reported problem must name whichever of the two was restored.
func TestProblemNamesTheRegionWhoseKeyHasNoPrimary(t *testing.T) {
	tests := []struct {
		name                   string
		primaryInA, primaryInB string
		restored               string
	}{
		{name: "this region", primaryInB: "a", restored: "a"},
		{name: "the other region", primaryInA: "a", restored: "b"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			replication := &storepb.Replication{PrimaryRegion: test.primaryInA, Regions: []string{"a", "b"}}
			o := Outcome{
				Region: "b",
				Report: &storepb.KeyReport{State: storepb.KeyState_ENABLED, PrimaryRegion: test.primaryInB},
				key:    &snapshot{Key: &store.Key{Replication: replication}, share: new(storepb.KeyShare)},
				self:   "a",
			}
			kind, text := o.Problem()
			if kind != protocol.ReplicaOtherPrimary {
				t.Errorf("got the kind %s, want %s", kind, protocol.ReplicaOtherPrimary)
			}
			if want := Explain(storepb.Rejection_NO_PRIMARY, test.restored, ""); text != want {
				t.Errorf("got the text %q, want %q", text, want)
			}
		})
	}
}

// The partner region reports a problem for each key or user that it could not store. mayLackKeys must be true if a
// listed problem means that the partner lacks a key. It must also be true if the report counts more problems than it
// lists.
func TestPartnerMayLackKeys(t *testing.T) {
	problem := func(item storepb.PairItem_Kind, kind storepb.PairProblem_Kind) []*storepb.PairProblem {
		return []*storepb.PairProblem{{Item: &storepb.PairItem{Kind: item}, Kind: kind}}
	}
	for name, c := range map[string]struct {
		listed []*storepb.PairProblem
		count  uint64 // the total number of problems, listed or not
		want   bool
	}{
		"no problem":           {nil, 0, false},
		"no space for a key":   {problem(storepb.PairItem_KEY, storepb.PairProblem_NO_ROOM), 1, true},
		"no space for a user":  {problem(storepb.PairItem_USER, storepb.PairProblem_NO_ROOM), 1, false},
		"an alias is taken":    {problem(storepb.PairItem_KEY, storepb.PairProblem_ALIAS_TAKEN), 1, false},
		"more than are listed": {problem(storepb.PairItem_KEY, storepb.PairProblem_ALIAS_TAKEN), 2, true},
	} {
		if got := mayLackKeys(&storepb.PairReport{Problems: c.listed, ProblemCount: c.count}); got != c.want {
			t.Errorf("%s: got %t; want %t", name, got, c.want)
		}
	}
}
