package replicate

import (
	"testing"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// Region a sends a replica of a key to region b. Once region b has declared its partner region lost (the state
// SURVIVOR), it must reject keys from that partner. It must still accept keys from other regions.
func TestSurvivorAcceptsNoKeyFromItsLostPartner(t *testing.T) {
	tests := []struct {
		name    string
		partner string
		state   storepb.Pair_State
		want    string
	}{
		{"the sender is its active partner", "a", storepb.Pair_ACTIVE, ""},
		{"the sender is its lost partner", "a", storepb.Pair_SURVIVOR,
			"b has declared a lost: run meridian region rejoin in b"},
		{"another region is its lost partner", "c", storepb.Pair_SURVIVOR, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withLinkedRegions(t, func(w *world, _, b *region) {
				w.addIdleRegion("c")
				b.pairWith(w.region(test.partner))
				if test.state != storepb.Pair_ACTIVE {
					b.changePair(&storepb.ChangePair{State: test.state, Partner: test.partner})
				}
				wantRejection(w.t, b.receiveFromA(b.requestFor(newShare(1))), test.want)
				if test.want == "" {
					b.wantKeys(1)
				} else {
					b.wantKeys(0)
				}
			})
		})
	}
}

// A region sends its partner a JSON description of its feature level and its nodes, called a profile. The partner must
// reject a profile, and write nothing, if it lacks the feature level, has a field of the wrong type, or is truncated.
func TestMalformedProfileIsRejected(t *testing.T) {
	withPair(t, func(w *world, _, b *region) {
		receive := func(profile string) error {
			return b.receiveFromA(&storepb.SyncRequest{Challenge: randomID(), Profile: []byte(profile)})
		}
		for _, profile := range []string{
			`{"generation":1}`,
			`{"feature_level":10,"generation":"1"}`,
			`{"feature_level":10,"generation":1`,
		} {
			err := w.withoutCommands(func() error { return receive(profile) })
			wantRejection(w.t, err, "b rejects the message: the profile is malformed")
		}
		w.ok(receive(`{"feature_level":10,"generation":1}`))
	})
}

func TestKeyFromAClockThatIsAheadIsExplained(t *testing.T) {
	problem := &storepb.PairProblem{Kind: storepb.PairProblem_CLOCK_AHEAD}
	got := explainProblem(problem, protocol.PairObject{Kind: protocol.PairKey}, "b", "a")
	if want := Explain(storepb.Rejection_REVISION_AHEAD, "b", ""); got != want {
		t.Errorf("the explanation is %q, want %q", got, want)
	}
}
