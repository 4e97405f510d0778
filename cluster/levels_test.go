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
			Levels{Common: 2, Highest: 3, quorum: true, age: day}, ""},
		{"two of the first release, which tells no level", []protocol.MemberStatus{member("c", 0, 0), member("a", 2, day), member("b", 0, 0)},
			Levels{Common: 1, Highest: 2, quorum: true}, "b c"},
		{"one silent", []protocol.MemberStatus{member("a", 2, day), silent("b"), member("c", 2, day)},
			Levels{Common: 2, Highest: 2, Silent: []string{"b"}, quorum: true, age: day}, ""},
		{"no majority", []protocol.MemberStatus{member("a", 2, day), silent("b"), silent("c")},
			Levels{Common: 2, Highest: 2, Silent: []string{"b", "c"}, age: day}, ""},
		{"one of two", []protocol.MemberStatus{member("a", 2, day), silent("b")},
			Levels{Common: 2, Highest: 2, Silent: []string{"b"}, age: day}, ""},
	} {
		got := levelsOf(1, tt.members)
		if got.Region != 1 || got.Common != tt.want.Common || got.Highest != tt.want.Highest || got.quorum != tt.want.quorum ||
			got.age != tt.want.age || !slices.Equal(got.Silent, tt.want.Silent) {
			t.Errorf("%s: %+v\nwant %+v", tt.name, got, tt.want)
		}
		if older := strings.Join(got.Below(2), " "); older != tt.older {
			t.Errorf("%s: older than level 2 is %q, want %q", tt.name, older, tt.older)
		}
	}
}

// TestSettledLevels takes away each condition of raising the level by itself.
func TestSettledLevels(t *testing.T) {
	settled := Levels{Region: 1, Common: 2, age: levelSettled}
	raised, silent, young := settled, settled, settled
	raised.Region, silent.Silent, young.age = 2, []string{"b"}, levelSettled-1
	for want, all := range map[bool][]Levels{true: {settled}, false: {raised, silent, young}} {
		for _, l := range all {
			if l.settled() != want {
				t.Errorf("%+v: settled is %v", l, !want)
			}
		}
	}
}

// TestBuildNotes follows the builds that run on one data folder, one after the
// other. One of the first release leaves no note, but is counted as a start.
func TestBuildNotes(t *testing.T) {
	id := openIdentity(t, t.TempDir())
	always := time.Unix(0, 0)
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	at := func(hours int) time.Time { return now.Add(time.Duration(hours) * time.Hour) }
	for _, tt := range []struct {
		what  string
		start uint64
		level uint32
		hours int
		want  time.Time
	}{
		{"a new folder", 1, 2, 0, always},
		{"another start", 2, 2, 1, always},
		{"after one of the first release", 4, 2, 2, at(2)},
		{"another start", 5, 2, 3, at(2)},
		{"a newer build", 6, 3, 4, at(4)},
		{"another start", 7, 3, 5, at(4)},
		{"back to a build that knows less", 8, 2, 6, at(4)},
		{"the newer one again", 9, 3, 7, at(7)},
		{"a newer build, on a host whose clock is not set yet", 10, 4, -500, at(-1)},
	} {
		since, err := id.noteBuild(tt.start, tt.level, at(tt.hours), at(-1))
		if err != nil {
			t.Fatal(err)
		}
		if !since.Equal(tt.want) {
			t.Errorf("start %d, %s: since %v, want %v", tt.start, tt.what, since.UTC(), tt.want.UTC())
		}
	}
}
