package regionstatus

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// pairedMembers returns the nodes of the healthy region hz, whose pairing with region sh has no problems. The first
// node has the given Raft role.
func pairedMembers(role string) []protocol.MemberStatus {
	all := linkedMembers(role)
	for _, m := range all {
		m.Status.Region = "hz"
		m.Status.Pair = &protocol.PairStatus{State: protocol.PairActive, StateAge: time.Hour, Partner: "sh"}
	}
	all[0].Status.Pair.PartnerState = protocol.PairActive
	return all
}

// screen returns the text that `meridian status` prints for a region.
func screen(view Status) string {
	var text strings.Builder
	view.Write(&text, new(cliout.Printer))
	return text.String()
}

// pending returns a backlog of changes, to two keys and a user, that have not reached the partner region. One change is
// a revocation, and the oldest has the given age.
func pending(age time.Duration) protocol.PairBacklog {
	return protocol.PairBacklog{Pending: protocol.PairCounts{Keys: 2, Users: 1}, PendingAge: age, PendingRevocations: 1}
}

// The regions hz and sh are a healthy pair, and each case alters the status that a leader reports about it. A case also
// gives the expected state, the number of problems, and texts that the output must contain, such as the command that
// repairs the pair.
func TestStatusSaysWhatAPairLacksAndWhatToRun(t *testing.T) {
	const (
		rejoinHere  = "run in hz, with a HOST of sh: meridian region rejoin"
		rejoinThere = "run in sh, with a HOST of hz: meridian region rejoin"
		takeover    = "meridian region takeover --lost sh"
		rejected    = "paired users REJECTED"
		page        = protocol.LostRegionPage
	)
	type report = protocol.PairStatus
	handover := func(phase protocol.HandoverPhase, idle time.Duration) func(*report) {
		return func(r *report) { r.Handover = protocol.Handover{ID: 1, To: "hz", Phase: phase, Idle: idle} }
	}
	conflict := protocol.PairProblem{
		PairObject: protocol.PairObject{Kind: protocol.PairUser, Name: "app"},
		Text:       "the name is taken",
		Age:        time.Minute,
	}
	for _, c := range []struct {
		name     string
		change   func(*report)
		state    string
		problems int
		texts    []string
	}{
		{"ready", func(r *report) { r.Local = protocol.PairCounts{Keys: 1, Policies: 2} }, StateOK, 0,
			[]string{"paired with sh: ready, either region can be lost", "only in hz: 1 key, 2 policies"}},
		{"each region is the home region of some objects", func(r *report) {
			r.Homes = &protocol.PairHomes{Here: protocol.PairCounts{Keys: 2}, Partner: protocol.PairCounts{Users: 1}}
		}, StateOK, 0, []string{"hz is the home of 2 keys", "sh is the home of 1 user"}},
		{"a handover", handover(protocol.HandoverTaking, protocol.HandoverStuckAfter-1), StateOK, 0,
			[]string{"a handover to hz is running (taking"}},
		{"the partner's report of a finished handover is out of date", func(r *report) {
			r.Handover = protocol.Handover{ID: 1, To: "hz", Phase: protocol.HandoverDone, Idle: time.Minute}
			r.PartnerHandover = protocol.Handover{ID: 1, To: "hz", Phase: protocol.HandoverGiving}
		}, StateOK, 0, []string{"the last handover, to hz, ended 1m0s ago"}},
		{"a stuck handover", handover(protocol.HandoverTaking, protocol.HandoverStuckAfter), StateDegraded, 1,
			[]string{"stuck in the phase taking for 30s", "handover-stuck"}},
		{"an abandoned handover", handover(protocol.HandoverExpecting, time.Hour), StateOK, 1,
			[]string{"meridian region handover --to hz, or add --cancel"}},
		{"a new leader", func(r *report) { r.PartnerState = "" }, StateOK, 0,
			[]string{"waiting for its response", "hz lacks any change that sh has not reported"}},
		{"a recent change", func(r *report) { r.MissingThere = pending(pairGracePeriod - 1) }, StateOK, 0,
			[]string{"if sh is lost now, hz lacks nothing", "if hz is lost now, sh lacks changes to 2 keys, 1 user"}},
		{"a stuck change", func(r *report) { r.MissingThere = pending(pairGracePeriod) }, StateDegraded, 1,
			[]string{"NOT READY", "! sh lacks changes to 2 keys, 1 user (the oldest from 10s ago; 1 may revoke access)"}},
		{"a stuck change of the partner", func(r *report) { r.MissingHere = pending(time.Minute) }, StateDegraded, 1,
			[]string{"if sh is lost now, hz lacks changes to 2 keys", "if hz is lost now, sh lacks nothing"}},
		{"one failed request", func(r *report) { r.Error = "timed out" }, StateOK, 1, []string{"(timed out)", page}},
		{"unreachable", func(r *report) {
			r.Unreachable = true
			r.UnreachableAge = 40 * time.Second
			r.Error = "timed out"
			r.MissingThere = pending(30 * time.Second)
		}, StateDegraded, 1, []string{"hz lacks any change made there in the last 40s", "from 30s ago", takeover, page}},
		{"conflicts", func(r *report) {
			r.MissingThere.Problems = 30
			r.MissingThere.Examples = []protocol.PairProblem{conflict, conflict, conflict, conflict}
		}, StateDegraded, 4, []string{"sh has had a problem with user app for 1m0s: the name is taken", "27 more objects"}},
		{"pairing", func(r *report) { r.Converting = true }, StateDegraded, 1, []string{"that are not paired yet"}},
		{"mismatch", func(r *report) { r.Mismatch = "sh has another pair." }, StateDegraded, 1,
			[]string{"exchange no changes: sh has another pair. See " + page}},
		{"a start after a rollback", func(r *report) {
			r.Mismatch = "hz has lost changes"
			r.Waiting = &protocol.PairWait{Remaining: time.Minute, LostChanges: true}
		}, StateDegraded, 2, []string{"hz has lost changes, and waits for a rejoin", "serves no paired user", rejoinThere}},
		{"a restored partner", func(r *report) { r.PartnerState = protocol.PairRestored }, StateDegraded, 1,
			[]string{"sh is in the state restored", page}},
		{"held users", func(r *report) { r.HeldUsers = []string{"a", "b", "c", "d"} }, StateOK, 1,
			[]string{"does not serve 4 users (a, b, c and 1 more)", "meridian user enable"}},
		{"held keys", func(r *report) { r.HeldKeys = protocol.HeldKeys{Count: 200, IDs: []string{"a", "b", "c", "d"}} },
			StateOK, 1, []string{"holds 200 deleted keys (a, b, c and 197 more)"}},
		{"a restored survivor", func(r *report) {
			r.State = protocol.PairSurvivor
			r.Restored = time.UnixMilli(r.Generation + 1)
		}, StateDegraded, 1, []string{"sh may have newer data", "--dry-run"}},
		{"taking over", func(r *report) {
			r.State = protocol.PairSurvivor
			r.Converting = true
		}, StateDegraded, 1, []string{"is taking over", takeover}},
		{"survivor", func(r *report) {
			r.State = protocol.PairSurvivor
			r.Unreachable = true
			r.MissingThere = pending(time.Hour)
		}, StateDegraded, 1, []string{"every change since the takeover", rejoinHere, "region unpair sh", page}},
		{"the lost region is back", func(r *report) {
			r.State = protocol.PairSurvivor
			r.PartnerState = protocol.PairLost
		}, StateDegraded, 1, []string{"sh responds again", rejoinHere}},
		{"both took over", func(r *report) {
			r.State = protocol.PairSurvivor
			r.PartnerState = protocol.PairSurvivor
		}, StateDegraded, 1, []string{"both regions have taken over", "whose state wins", "region rejoin", page}},
		{"lost", func(r *report) { r.State = protocol.PairLost }, StateDegraded, 1, []string{rejected, rejoinThere, page}},
		{"restored", func(r *report) { r.State = protocol.PairRestored }, StateDegraded, 1,
			[]string{rejected, "region rejoin", takeover, page}},
		{"merging", func(r *report) { r.State = protocol.PairMerging }, StateDegraded, 1, []string{rejoinHere}},
		{"returning", func(r *report) { r.State = protocol.PairReturning }, StateDegraded, 1,
			[]string{rejected, rejoinThere}},
		{"an interrupted rejoin", func(r *report) {
			r.State = protocol.PairReturning
			r.Unreachable = true
		}, StateDegraded, 2, []string{rejoinThere, "has been unreachable"}},
		{"a state of a newer build", func(r *report) { r.State = "future" }, StateDegraded, 1, []string{`"future"`}},
	} {
		all := pairedMembers("leader")
		c.change(all[0].Status.Pair)
		view := statusFromFollower(all)
		text := screen(view)
		if view.State != c.state || len(view.Problems) != c.problems || strings.Contains(text, "%!") {
			t.Errorf("%s: the state is %s, want %s and %d problems:\n%s", c.name, view.State, c.state, c.problems, text)
		}
		for _, want := range c.texts {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the status lacks %q:\n%s", c.name, want, text)
			}
		}
		if line := view.CheckSummary(false); strings.Contains(line, "NOT READY") != (c.state != StateOK) {
			t.Errorf("%s: the line of --check must say NOT READY exactly if it fails: %s", c.name, line)
		}
	}
}

func TestAFollowerWithExportOffDegradesAPair(t *testing.T) {
	all := pairedMembers("leader")
	all[2].Status.Pair.ExportOff = true
	view := statusFromFollower(all)
	if view.State != StateDegraded || view.Pair.Ready || !strings.HasPrefix(view.WorstProblem(), "export.keys is off on c,") {
		t.Errorf("got %q, want a pair that is not ready because of c", view.CheckSummary(false))
	}
}

func TestAPairIsNotCalledReadyWithoutALeader(t *testing.T) {
	pair := statusFromFollower(pairedMembers("candidate")).Pair
	if want := "paired with sh: not compared without a leader"; pair.Ready || pair.Summary() != want {
		t.Errorf("got %q and Ready = %v, want %q and false", pair.Summary(), pair.Ready, want)
	}
}

func TestStatusOmitsThePairOfAnUnpairedRegion(t *testing.T) {
	for _, role := range []string{"leader", "candidate"} {
		if view := statusFromFollower(linkedMembers(role)); view.Pair != nil {
			t.Errorf("with a %s: got %+v, want nil", role, view.Pair)
		}
	}
}

func TestStatusWarnsOfKeysThatFIPSOnlyNodesCannotUse(t *testing.T) {
	all := pairedMembers("leader")
	all[0].Status.Pair.UnusableKeys = 2
	view := statusFromFollower(all)
	if text := screen(view); strings.Contains(text, "can be lost") {
		t.Errorf("status says that a region can be lost:\n%s", text)
	}
	if want := "cannot use 2 paired keys"; !strings.Contains(view.WorstProblem(), want) {
		t.Errorf("got the warnings %q, want one with %q", view.Problems, want)
	}
	if view.State != StateOK {
		t.Errorf("the state is %s, want ok", view.State)
	}
}

// One corrupt node can be rebuilt from the others, so the pair of regions still counts as ready. If all nodes of a
// region are corrupt, the status advises that its partner take over. That advice is omitted if the partner is corrupt
// too.
func TestStatusWarnsOfARegionThatCannotRepairItsState(t *testing.T) {
	for name, tc := range map[string]struct {
		corruptNodes   int
		partnerCorrupt bool
		want           string // REGION and PARTNER stand for their ids
		wantState      string
	}{
		"one node":    {1, false, "either region can be lost", StateDegraded},
		"all nodes":   {3, false, "run in PARTNER: meridian region takeover --lost REGION", StateDegraded},
		"the partner": {0, true, "run in REGION: meridian region takeover --lost PARTNER", StateOK},
		"both":        {3, true, "neither REGION nor PARTNER can repair", StateDegraded},
	} {
		all := pairedMembers("leader")
		all[0].Status.Pair.PartnerCorrupt = tc.partnerCorrupt
		for _, m := range all[:tc.corruptNodes] {
			m.Status.Disk.Corruption = "a checksum is wrong"
		}
		view := statusFromFollower(all)
		text := view.Pair.Summary() + fmt.Sprint(view.Problems)
		want := strings.NewReplacer("REGION", view.ID, "PARTNER", view.Pair.Partner).Replace(tc.want)
		if !strings.Contains(text, want) {
			t.Errorf("%s: got %q, want a text with %q", name, text, want)
		}
		if !strings.Contains(want, "can be lost") && strings.Contains(text, "can be lost") {
			t.Errorf("%s: status says that a region can be lost: %s", name, text)
		}
		if view.State != tc.wantState {
			t.Errorf("%s: the state is %s, want %s", name, view.State, tc.wantState)
		}
	}
}
