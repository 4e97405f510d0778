package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// linkedMembers returns the members of a healthy region that has a replication link to the region "sh". The first
// member has the given role.
func linkedMembers(role string) []protocol.MemberStatus {
	all := []protocol.MemberStatus{serving("a", role, 10), serving("b", "follower", 10), serving("c", "follower", 10)}
	for _, m := range all {
		m.Status.Replication = &protocol.ReplicationStatus{Linked: []string{"sh"}, ExportKeys: true}
	}
	return all
}

// statusFromFollower returns the region's status as evaluated from the report of the second member.
func statusFromFollower(all []protocol.MemberStatus) Status {
	return statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[1].Status, Members: all})
}

// The leader reports problems with replicating keys to region sh, or a new key version that sh has not received. An
// outage degrades the region once it has lasted a minute, and so does a key version that has waited for an hour. An
// alias conflict is only a warning.
func TestOnlyLastingReplicaProblemsDegradeARegion(t *testing.T) {
	problem := func(kind protocol.ReplicaProblem, age time.Duration) protocol.ReplicationProblem {
		return protocol.ReplicationProblem{Region: "sh", Kind: kind, Keys: 3, Key: "k1", Text: string(kind), Age: age}
	}
	alias := problem(protocol.ReplicaAliasConflict, time.Hour)
	type problems = []protocol.ReplicationProblem
	for name, c := range map[string]struct {
		problems   problems
		pendingAge time.Duration
		state      string
		first      string // part of the first problem; empty if there must be none
	}{
		"healthy":          {state: StateOK},
		"a rotation":       {pendingAge: time.Second, state: StateOK},
		"a stuck rotation": {pendingAge: time.Hour, state: StateDegraded, first: "1 new key version waits"},
		"a short outage": {
			problems: problems{problem(protocol.ReplicaUnreachable, 59*time.Second)},
			state:    StateOK,
			first:    "key k1 and 2 more, for 59s: unreachable",
		},
		"an alias conflict": {problems: problems{alias}, state: StateOK, first: "alias_conflict"},
		"a long outage comes before a warning": {
			problems: problems{alias, problem(protocol.ReplicaUnreachable, time.Minute)},
			state:    StateDegraded,
			first:    "--lost sh",
		},
	} {
		all := linkedMembers("leader")
		report := all[0].Status.Replication
		report.Problems = c.problems
		if c.pendingAge > 0 {
			report.Pending = 1
			report.PendingAge = c.pendingAge
		}
		view := statusFromFollower(all)
		if view.State != c.state || (c.first == "") != (len(view.Problems) == 0) ||
			!strings.Contains(view.CheckSummary(false), c.first) {
			t.Errorf("%s: got %q, want state %s and %q", name, view.CheckSummary(false), c.state, c.first)
		}
		if len(view.Replication.Problems) != len(c.problems) {
			t.Errorf("%s: the JSON result has %+v, want %+v", name, view.Replication.Problems, c.problems)
		}
	}
}

// One node has the setting export.keys turned off, so it may not send keys to other regions. That causes a warning only
// if the region has keys that it must replicate.
func TestStatusWarnsOfExportKeysOnlyInAPrimaryRegion(t *testing.T) {
	all := linkedMembers("leader")
	all[2].Status.Replication.ExportKeys = false
	if view := statusFromFollower(all); len(view.Problems) > 0 {
		t.Errorf("a region that only holds replicas has the problems %q", view.Problems)
	}
	all[0].Status.Replication.HasReplicas = true
	view := statusFromFollower(all)
	if view.State != StateOK || !strings.HasPrefix(view.WorstProblem(), "export.keys is off on c,") {
		t.Errorf("got %q, want only a warning about c", view.CheckSummary(false))
	}
}

func TestStatusShowsLinksWithoutALeader(t *testing.T) {
	view := statusFromFollower(linkedMembers("candidate"))
	if got, want := view.Replication.Summary(), "linked with sh; not compared without a leader"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStatusOmitsReplicationWithoutLinks(t *testing.T) {
	for _, role := range []string{"leader", "candidate"} {
		view := statusFromFollower([]protocol.MemberStatus{serving("a", role, 10), serving("b", "follower", 10)})
		if view.Replication != nil {
			t.Errorf("with a %s: got %+v, want nil", role, view.Replication)
		}
	}
}
