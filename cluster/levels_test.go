package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
)

// TestLevelsOf sums up what members say, in regions of old and new builds.
func TestLevelsOf(t *testing.T) {
	member := func(id string, level uint32, age time.Duration) protocol.MemberStatus {
		return protocol.MemberStatus{ID: id, Voter: true, Status: &protocol.NodeStatus{BuildLevel: level, BuildAge: age}}
	}
	silent := func(id string) protocol.MemberStatus { return protocol.MemberStatus{ID: id, Voter: true} }
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name    string
		members []protocol.MemberStatus
		want    Levels
		older   string // than level 2
	}{
		{"all newer", []protocol.MemberStatus{member("a", 2, day), member("b", 3, 2*day), member("c", 2, 3*day)},
			Levels{Common: 2, Highest: 3, quorum: true, minBuildAge: day}, ""},
		{"two of the first release, which tells no level", []protocol.MemberStatus{member("c", 0, 0), member("a", 2, day), member("b", 0, 0)},
			Levels{Common: 1, Highest: 2, quorum: true}, "b c"},
		{"one silent", []protocol.MemberStatus{member("a", 2, day), silent("b"), member("c", 2, day)},
			Levels{Common: 2, Highest: 2, Silent: []string{"b"}, quorum: true, minBuildAge: day}, ""},
		{"no majority", []protocol.MemberStatus{member("a", 2, day), silent("b"), silent("c")},
			Levels{Common: 2, Highest: 2, Silent: []string{"b", "c"}, minBuildAge: day}, ""},
		{"one of two", []protocol.MemberStatus{member("a", 2, day), silent("b")},
			Levels{Common: 2, Highest: 2, Silent: []string{"b"}, minBuildAge: day}, ""},
	} {
		got := summarizeLevels(1, tt.members)
		if got.Region != 1 || got.Common != tt.want.Common || got.Highest != tt.want.Highest || got.quorum != tt.want.quorum ||
			got.minBuildAge != tt.want.minBuildAge || !slices.Equal(got.Silent, tt.want.Silent) {
			t.Errorf("%s: %+v\nwant %+v", tt.name, got, tt.want)
		}
		if older := strings.Join(got.Below(2), " "); older != tt.older {
			t.Errorf("%s: older than level 2 is %q, want %q", tt.name, older, tt.older)
		}
	}
}

// TestSettledLevels takes away each condition of raising the level by itself.
func TestSettledLevels(t *testing.T) {
	settled := Levels{Region: 1, Common: 2, minBuildAge: levelSettleTime}
	raised, silent, young := settled, settled, settled
	raised.Region, silent.Silent, young.minBuildAge = 2, []string{"b"}, levelSettleTime-1
	for want, all := range map[bool][]Levels{true: {settled}, false: {raised, silent, young}} {
		for _, l := range all {
			if l.isSettled() != want {
				t.Errorf("%+v: settled is %v", l, !want)
			}
		}
	}
}
