package regionstatus

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store"
)

func statusAndText(members []protocol.MemberStatus) (*Status, string) {
	view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: members[0].Status, Members: members})
	var out strings.Builder
	view.Write(&out, &cliout.Printer{Out: &out})
	return &view, out.String()
}

func TestMemberWithAnUnsupportedBuildIsNamed(t *testing.T) {
	for _, tc := range []struct {
		build   string
		level   uint32
		isNamed bool
	}{
		{"", 0, true}, // 0.1.0
		{"0.10.0+ac7457b2.modified", 10, true},
		{"0.11.0+c99b421f", 11, false},
		{"0.12.0", 11, false},
		{"", 11, false},
	} {
		b := serving("b", "follower", 10)
		b.Status.Build = tc.build
		b.Status.BuildLevel = tc.level
		view, _ := statusAndText([]protocol.MemberStatus{serving("a", "leader", 10), b, serving("c", "follower", 10)})
		isNamed := view.WorstProblem() == "b runs a version before 0.11.0: "+protocol.UpgradeStep
		if isNamed != tc.isNamed {
			t.Errorf("build %q of level %d: got %v; want b named: %t", tc.build, tc.level, view.Problems, tc.isNamed)
		}
	}
}

func TestRegionBelowTheFloorGetsNoCommandToRun(t *testing.T) {
	a := serving("a", "leader", 10)
	a.Status.FeatureLevel = 1
	_, text := statusAndText([]protocol.MemberStatus{a})
	if !strings.Contains(text, "feature level 1") || strings.Contains(text, "cluster upgrade") {
		t.Errorf("want the level, and no advice to raise it:\n%s", text)
	}
}

func TestPartnerBelowTheFloorIsOnlyAWarning(t *testing.T) {
	for level, wantWarning := range map[uint32]bool{0: false, store.FloorLevel - 1: true, store.FloorLevel: false} {
		members := pairedMembers("leader")
		members[0].Status.Pair.PartnerLevel = level
		view, _ := statusAndText(members)
		if view.State != StateOK {
			t.Errorf("partner at level %d: got the state %s, want %s", level, view.State, StateOK)
		}
		if got := strings.Contains(view.WorstProblem(), protocol.UpgradeStep); got != wantWarning {
			t.Errorf("partner at level %d: got %v; want a warning: %t", level, view.Problems, wantWarning)
		}
	}
}
func TestMemberWhoseBuildLacksAKeySpecIsNamed(t *testing.T) {
	b := serving("b", "follower", 10)
	b.Status.UnusableKeys = 2
	view, _ := statusAndText([]protocol.MemberStatus{serving("a", "leader", 10), b, serving("c", "follower", 10)})
	if want := "b stores but cannot use 2 keys"; !strings.Contains(view.WorstProblem(), want) {
		t.Errorf("got the warnings %q, want one with %q", view.Problems, want)
	}
	if view.State != StateOK {
		t.Errorf("the state is %s, want ok", view.State)
	}
}
