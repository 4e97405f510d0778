package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store"
)

// Each member reports the highest feature level that its build supports, and how long it has run that build.
// summarizeLevels combines the reports into the lowest level (the field Common), the highest level, and the shortest
// time on a build. It also lists the members that do not respond (the field Silent), and says whether a quorum has
// responded.
func TestSummaryOfTheMembersFeatureLevels(t *testing.T) {
	member := func(id string, level uint32, age time.Duration) protocol.MemberStatus {
		return protocol.MemberStatus{ID: id, Voter: true, Status: &protocol.NodeStatus{BuildLevel: level, BuildAge: age}}
	}
	unreachable := func(id string) protocol.MemberStatus { return protocol.MemberStatus{ID: id, Voter: true} }
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name    string
		members []protocol.MemberStatus
		want    Levels
		older   string // the ids of the members whose builds do not support feature level 2
	}{
		{"all newer", []protocol.MemberStatus{member("a", 2, day), member("b", 3, 2*day), member("c", 2, 3*day)},
			Levels{Common: 2, Highest: 3, quorum: true, minBuildAge: day}, ""},
		{"two older",
			[]protocol.MemberStatus{member("c", 1, 0), member("a", 2, day), member("b", 1, 0)},
			Levels{Common: 1, Highest: 2, quorum: true}, "b c"},
		{"one unreachable", []protocol.MemberStatus{member("a", 2, day), unreachable("b"), member("c", 2, day)},
			Levels{Common: 2, Highest: 2, Silent: []string{"b"}, quorum: true, minBuildAge: day}, ""},
		{"no majority", []protocol.MemberStatus{member("a", 2, day), unreachable("b"), unreachable("c")},
			Levels{Common: 2, Highest: 2, Silent: []string{"b", "c"}, minBuildAge: day}, ""},
		{"one of two", []protocol.MemberStatus{member("a", 2, day), unreachable("b")},
			Levels{Common: 2, Highest: 2, Silent: []string{"b"}, minBuildAge: day}, ""},
	} {
		got := summarizeLevels(1, tt.members)
		if got.Region != 1 || got.Common != tt.want.Common || got.Highest != tt.want.Highest {
			t.Errorf("%s: the region's, common and highest levels are %d, %d and %d; want 1, %d and %d",
				tt.name, got.Region, got.Common, got.Highest, tt.want.Common, tt.want.Highest)
		}
		if got.quorum != tt.want.quorum {
			t.Errorf("%s: a quorum has responded: %v; want %v", tt.name, got.quorum, tt.want.quorum)
		}
		if got.minBuildAge != tt.want.minBuildAge {
			t.Errorf("%s: the newest build has run for %v; want %v", tt.name, got.minBuildAge, tt.want.minBuildAge)
		}
		if !slices.Equal(got.Silent, tt.want.Silent) {
			t.Errorf("%s: the unreachable members are %v; want %v", tt.name, got.Silent, tt.want.Silent)
		}
		if older := strings.Join(got.Below(2), " "); older != tt.older {
			t.Errorf("%s: older than level 2 is %q, want %q", tt.name, older, tt.older)
		}
	}
}

func TestBuildsBeforeTheLastReleaseAreTooOld(t *testing.T) {
	for _, tt := range []struct {
		build string
		level uint32
		want  bool
	}{
		{"", 0, true},
		{"0.6.0", 9, true},
		{"0.10.0+ac7457b2abcd", 10, true},
		{"0.11.0", 11, false},
		{"0.11.0+c99b421fabcd.modified", 11, false},
		{"0.12.0", 11, false},
		{"", 11, false},
	} {
		if got := isOlderBuild(&protocol.NodeStatus{Build: tt.build, BuildLevel: tt.level}); got != tt.want {
			t.Errorf("version %q with level %d is too old: %v; want %v", tt.build, tt.level, got, tt.want)
		}
	}
}

// A region's feature level says which features it may use. The region raises that level automatically only if every
// member responds, and has run a build that supports a higher level for at least levelSettleTime.
func TestConditionsForRaisingTheFeatureLevel(t *testing.T) {
	settled := Levels{Region: 1, Common: 2, minBuildAge: levelSettleTime}
	raised, unreachable, justUpgraded := settled, settled, settled
	raised.Region = 2
	unreachable.Silent = []string{"b"}
	justUpgraded.minBuildAge = levelSettleTime - 1
	for name, test := range map[string]struct {
		levels Levels
		want   bool
	}{
		"all conditions are met":         {settled, true},
		"the level is already raised":    {raised, false},
		"a member is unreachable":        {unreachable, false},
		"a member was upgraded recently": {justUpgraded, false},
	} {
		if got := test.levels.isSettled(); got != test.want {
			t.Errorf("%s: isSettled returned %v, want %v", name, got, test.want)
		}
	}
}

func TestClientsKnowTheFloor(t *testing.T) {
	if protocol.FloorLevel != store.FloorLevel {
		t.Errorf("protocol.FloorLevel is %d, want %d", protocol.FloorLevel, store.FloorLevel)
	}
}
