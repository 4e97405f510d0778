package raftnet

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// measured returns a Transport that has recorded these round trips to the peer b, in milliseconds.
func measured(isMember bool, samples ...int) *Transport {
	t := &Transport{
		cfg:    Config{IsMember: func(string) bool { return isMember }},
		routes: routes{peers: map[raft.ServerID]route{}},
	}
	for _, ms := range samples {
		t.RecordRoundTrip("b", time.Duration(ms)*time.Millisecond)
	}
	return t
}

func TestDistanceIgnoresQueues(t *testing.T) {
	steady := func(ms int) []int { return slices.Repeat([]int{ms}, RoundTripSamples) }
	erratic := slices.Repeat([]int{40, 300, 90, 60, 180}, 10)
	for name, c := range map[string]struct {
		samples  []int
		distance time.Duration // in milliseconds
		isFar    bool
	}{
		"no response yet":          {nil, 0, false},
		"a near peer":              {steady(3), 0, false},
		"a peer in the next city":  {steady(10), 10, false},
		"a far peer with jitter":   {[]int{600, 210, 190, 240, 205, 260, 195, 220}, 190, true},
		"only a new connection":    {[]int{90}, 90, false},
		"an overloaded near peer":  {slices.Concat(steady(1), erratic), 0, false},
		"an overloaded far peer":   {slices.Concat(steady(30), erratic), 30, true},
		"a route becomes longer":   {slices.Concat(steady(1), steady(200)), 200, true},
		"a peer moves near":        {append(steady(200), 1), 0, false},
		"a link is always crowded": {slices.Concat(steady(100), steady(900)), 300, true},
	} {
		t.Run(name, func(t *testing.T) {
			tr := measured(true, c.samples...)
			if got, want := tr.Distance("b"), c.distance*time.Millisecond; got != want {
				t.Errorf("the distance is %v, want %v", got, want)
			}
			if got := tr.HasFarPeer(); got != c.isFar {
				t.Errorf("the peer is far: %v, want %v", got, c.isFar)
			}
		})
	}
}

func TestRemovedMemberIsNotAFarPeer(t *testing.T) {
	if measured(false, slices.Repeat([]int{200}, RoundTripSamples)...).HasFarPeer() {
		t.Error("a removed member counts as a far peer")
	}
}
