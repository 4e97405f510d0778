package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// serving returns the status of a healthy voter that serves all calls.
func serving(id, role string, applied uint64) protocol.MemberStatus {
	s := &protocol.NodeStatus{NodeID: id, Region: "r", ClusterID: "ab", Role: role, Term: 3, Applied: applied, Healthy: true, Refuses: []string{}}
	if role == "leader" {
		s.Leading = &protocol.LeaderStatus{Commits: true, CommitDelay: new(time.Duration)}
	}
	return protocol.MemberStatus{ID: id, Address: id + ":1", Voter: true, Status: s}
}

// firstRelease removes the fields that nodes of the first release do not report.
func firstRelease(m protocol.MemberStatus) protocol.MemberStatus {
	m.Status.Refuses, m.Status.Leading = nil, nil
	return m
}

func notServing(id string, reasons ...string) protocol.MemberStatus {
	m := serving(id, "follower", 10)
	m.Status.Refuses = reasons
	return m
}

func sealed(m protocol.MemberStatus) protocol.MemberStatus {
	m.Status.Sealed, m.Status.SealError = true, "no root key"
	if m.Status.Refuses != nil {
		m.Status.Refuses = []string{protocol.NotReadySealed}
	}
	return m
}

func diskLow(m protocol.MemberStatus) protocol.MemberStatus {
	m.Status.Disk = protocol.DiskStatus{Dir: "/data", Free: 12 << 20, LowWater: 256 << 20, Low: true}
	return m
}

// withoutSpace makes a leader report that it rejects writes because of node's disk.
func withoutSpace(m protocol.MemberStatus, node string) protocol.MemberStatus {
	m.Status.Leading.NoRoom = node
	return m
}

func unconfirmed(m protocol.MemberStatus) protocol.MemberStatus {
	m.Status.Leading.Commits = false
	return m
}

func down(id, why string) protocol.MemberStatus {
	return protocol.MemberStatus{ID: id, Address: id + ":1", Voter: true, Error: why}
}

// withLeaderError makes a member report that its leader did not respond.
func withLeaderError(m protocol.MemberStatus) protocol.MemberStatus {
	s := *m.Status
	s.LeaderError = "a at a:9411 does not answer"
	m.Status = &s
	return m
}

func formingMember(id, phase string) protocol.MemberStatus {
	m := serving(id, "follower", 0)
	m.Status.Sealed, m.Status.ClusterID, m.Status.Phase = true, "", phase
	m.Status.Refuses = []string{protocol.NotReadyNoLease, protocol.NotReadyNoRegion, protocol.NotReadySealed}
	if phase != "" {
		m.Status.Role, m.Status.Refuses = "forming", []string{protocol.NotReadyStarting}
		m.Status.Disk.Dir = "/data"
	}
	return m
}

func rebuilding(id string) protocol.MemberStatus {
	m := notServing(id, protocol.NotReadyStarting)
	m.Status.Role, m.Status.Phase = "rebuilding", "waits for the state of another node"
	return m
}

// What callers get, how many more nodes may fail for reads and for writes, and
// the first line of why it is not more.
func TestRegionsAreJudgedByWhatCallersGet(t *testing.T) {
	leader, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	d, e := serving("d", "follower", 10), serving("e", "follower", 10)
	type members = []protocol.MemberStatus
	for _, tc := range []struct {
		name                 string
		members              members
		state, reads, writes string
		mayFail              FailureTolerance
		problem              string
	}{
		{"whole", members{leader, b, c}, "ok", "all", "taken", FailureTolerance{1, 1}, ""},
		{"five, whole", members{leader, b, c, d, e}, "ok", "all", "taken", FailureTolerance{2, 2}, ""},
		{"one node", members{leader}, "ok", "all", "taken", FailureTolerance{0, 0}, ""},
		{"two nodes", members{leader, b}, "ok", "all", "taken", FailureTolerance{0, 0}, ""},
		{"four nodes", members{leader, b, c, d}, "ok", "all", "taken", FailureTolerance{1, 1}, ""},

		{"one of three down", members{leader, b, down("c", "connection refused")}, "reduced", "some", "taken", FailureTolerance{0, 0}, "c is not responding (connection refused). Start it"},
		{"one of five down", members{leader, b, c, d, down("e", "x")}, "reduced", "some", "taken", FailureTolerance{1, 1}, "e is not responding"},
		{"one of two down", members{serving("a", "candidate", 10), down("b", "x")}, "refused", "some", "refused", FailureTolerance{0, 0}, "no quorum: 1 of 2 voters responding (need 2)"},
		{"two of three down", members{notServing("a", protocol.NotReadyNoLease), down("b", "x"), down("c", "y")}, "refused", "none", "refused", FailureTolerance{0, 0}, "no quorum: 1 of 3 voters responding (need 2): " + cli.NoQuorumText(0, 0)},
		{"a leader that has not noticed", members{leader, down("b", "x"), down("c", "y")}, "refused", "some", "refused", FailureTolerance{0, 0}, "no quorum: 1 of 3 voters responding"},

		{"no leader yet", members{serving("a", "candidate", 10), b, c}, "refused", "all", "refused", FailureTolerance{0, 0}, "no leader is elected"},
		{"no leader any more", members{notServing("a", protocol.NotReadyNoLease), notServing("b", protocol.NotReadyNoLease), notServing("c", protocol.NotReadyNoLease)}, "refused", "none", "refused", FailureTolerance{0, 0}, "no leader is elected"},
		{"no majority behind the leader", members{unconfirmed(serving("a", "leader", 10)), b, c}, "refused", "all", "refused", FailureTolerance{0, 0}, "a is the leader, but no quorum confirms it"},

		{"a leader that nobody reaches", members{unconfirmed(serving("a", "leader", 10)), withLeaderError(b), c}, "refused", "all", "refused", FailureTolerance{0, 0}, "a is the leader, but no quorum confirms it (b reports: a at a:9411 does not answer): writes"},

		{"one sealed", members{leader, b, sealed(serving("c", "follower", 10))}, "reduced", "some", "taken", FailureTolerance{1, 1}, "c is sealed: no root key"},
		{"two sealed", members{leader, sealed(serving("b", "follower", 10)), sealed(serving("c", "follower", 10))}, "reduced", "some", "taken", FailureTolerance{0, 1}, "b is sealed: no root key"},
		{"all sealed", members{sealed(serving("a", "leader", 10)), sealed(serving("b", "follower", 10)), sealed(serving("c", "follower", 10))}, "refused", "none", "taken", FailureTolerance{0, 1}, "a is sealed: no root key"},

		{"disk low on one follower", members{leader, b, diskLow(serving("c", "follower", 10))}, "reduced", "all", "taken", FailureTolerance{1, 0}, "c has a nearly full disk: 12 MiB are free"},
		{"disk low on the leader", members{diskLow(withoutSpace(serving("a", "leader", 10), "a")), b, c}, "refused", "all", "refused", FailureTolerance{1, 0}, "writes are rejected: the disk of a, the leader, is nearly full"},
		{"disk low on a majority", members{withoutSpace(serving("a", "leader", 10), "c"), diskLow(serving("b", "follower", 10)), diskLow(serving("c", "follower", 10))}, "refused", "all", "refused", FailureTolerance{1, 0}, "writes are rejected: too many disks are nearly full, including that of c"},
		{"disk low on one, another down", members{withoutSpace(serving("a", "leader", 10), "b"), diskLow(serving("b", "follower", 10)), down("c", "x")}, "refused", "some", "refused", FailureTolerance{0, 0}, "writes are rejected: too many disks"},

		{"no lease", members{leader, b, notServing("c", protocol.NotReadyNoLease)}, "reduced", "some", "taken", FailureTolerance{0, 0}, "c rejects requests because it has no contact with a leader"},
		{"no lease, and sealed", members{leader, b, notServing("c", protocol.NotReadyNoLease, protocol.NotReadySealed)}, "reduced", "some", "taken", FailureTolerance{0, 0}, "c rejects requests because it has no contact with a leader"},
		{"behind", members{leader, b, notServing("c", protocol.NotReadyBehind)}, "reduced", "some", "taken", FailureTolerance{0, 0}, "c rejects requests until it has caught up"},
		{"rebuilding", members{leader, b, rebuilding("c")}, "reduced", "some", "taken", FailureTolerance{0, 0}, "c is rebuilding its state"},
		{"one forms", members{leader, b, formingMember("c", "forming: waits for d (connection refused)")}, "reduced", "some", "taken", FailureTolerance{0, 0}, "c is forming: waits for d (connection refused)"},
		{"no region yet", members{formingMember("a", ""), formingMember("b", ""), down("c", "x")}, "refused", "none", "refused", FailureTolerance{0, 0}, "no leader is elected"},

		// Nodes of the first release do not say why they refuse, nor whether a leader takes writes.
		{"old, whole", members{firstRelease(serving("a", "leader", 10)), firstRelease(serving("b", "follower", 10)), firstRelease(serving("c", "follower", 10))}, "ok", "all", "taken", FailureTolerance{1, 1}, ""},
		{"old leader", members{firstRelease(serving("a", "leader", 10)), b, c}, "ok", "all", "taken", FailureTolerance{1, 1}, ""},
		{"old follower", members{leader, b, firstRelease(serving("c", "follower", 10))}, "ok", "all", "taken", FailureTolerance{1, 1}, ""},
		{"old, one sealed", members{leader, b, firstRelease(sealed(serving("c", "follower", 10)))}, "reduced", "some", "taken", FailureTolerance{1, 1}, "c is sealed: no root key"},
		{"old, two of three down", members{firstRelease(serving("a", "candidate", 10)), down("b", "x"), down("c", "y")}, "refused", "none", "refused", FailureTolerance{0, 0}, "no quorum"},
		{"old leader with a low disk", members{firstRelease(diskLow(serving("a", "leader", 10))), b, c}, "refused", "all", "refused", FailureTolerance{1, 0}, "writes are rejected: the disk of a, the leader"},
		{"old leader, one low disk", members{firstRelease(serving("a", "leader", 10)), b, diskLow(serving("c", "follower", 10))}, "reduced", "all", "taken", FailureTolerance{1, 0}, "c has a nearly full disk"},
		{"old leader, two low disks", members{firstRelease(serving("a", "leader", 10)), diskLow(serving("b", "follower", 10)), diskLow(serving("c", "follower", 10))}, "refused", "all", "refused", FailureTolerance{1, 0}, "writes are rejected: too many disks"},
	} {
		view := statusFromOps(&cli.OpsStatus{Status: tc.members[0].Status, Members: tc.members})
		first := ""
		if len(view.Problems) > 0 {
			first = view.Problems[0].Text
		}
		if view.State != tc.state || view.Reads != tc.reads || view.Writes != tc.writes || *view.FailureTolerance != tc.mayFail {
			t.Errorf("%s: %s, reads %s, writes %s, may fail %+v\n%q\nwant view.State = %s, view.Reads = %s, "+
				"view.Writes = %s and *view.FailureTolerance = %+v",
				tc.name, view.State, view.Reads, view.Writes, *view.FailureTolerance, view.Problems, tc.state, tc.reads, tc.writes, tc.mayFail)
		}
		if !strings.HasPrefix(first, tc.problem) || tc.problem == "" && first != "" {
			t.Errorf("%s: says %q, want %q", tc.name, first, tc.problem)
		}
		if view.Healthy != (tc.state != "refused") {
			t.Errorf(`%s: Healthy = %t; want true unless the state is "refused"`, tc.name, view.Healthy)
		}
	}
}

func TestCheckNamesTheCauseOfADelay(t *testing.T) {
	leader := func(delay *time.Duration, commits bool) protocol.MemberStatus {
		m := serving("a", "leader", 10)
		m.Status.Leading = &protocol.LeaderStatus{Commits: commits, CommitDelay: delay}
		return m
	}
	writing := func(m protocol.MemberStatus, took time.Duration) protocol.MemberStatus {
		m.Status.Disk.WriteTime = took
		return m
	}
	following := func(m protocol.MemberStatus) protocol.MemberStatus {
		m.Status.LeaderID = "a"
		return m
	}
	behind := func() protocol.MemberStatus {
		return notServing("c", protocol.NotReadyBehind, protocol.NotReadyNoLease)
	}
	healthy := serving("a", "leader", 10)
	stalled := leader(new(protocol.MaxCommitDelay+1), false)
	follower := serving("c", "follower", 10)
	for _, c := range []struct {
		leader, third protocol.MemberStatus
		state, text   string
	}{
		{leader(new(protocol.MaxCommitDelay), true), follower, StateOK, "writes ok"},
		{leader(nil, true), follower, StateOK, "Not checked: whether writes commit (upgrade all nodes"},
		{stalled, follower, StateUnavailable, "writes REJECTED. writes do not commit in time: on a, the leader"},
		{stalled, writing(serving("c", "follower", 10), time.Minute), StateUnavailable, "slow disk of c (1m0s for a write)"},
		{healthy, writing(behind(), 50*time.Millisecond), StateDegraded, "behind the leader. If this persists"},
		{healthy, writing(behind(), 51*time.Millisecond), StateDegraded, "its disk is slow (51ms for a write)"},
		{healthy, following(notServing("c", protocol.NotReadyNoLease)), StateDegraded, "probably behind"},
		{healthy, withLeaderError(following(notServing("c", protocol.NotReadyNoLease))), StateDegraded, "no contact"},
	} {
		members := []protocol.MemberStatus{c.leader, serving("b", "follower", 10), c.third}
		view := statusFromOps(&cli.OpsStatus{Status: c.leader.Status, Members: members})
		if line := view.CheckSummary(false); view.State != c.state || !strings.Contains(line, c.text) || view.electing {
			t.Errorf("got %q, want state %s and %q, without waiting for an election", line, c.state, c.text)
		}
	}
}

func TestStatusShowsWhoLeadsAndWhoLags(t *testing.T) {
	a, b := serving("a", "leader", 10), serving("b", "follower", 8)
	view := statusFromOps(&cli.OpsStatus{Status: b.Status, Members: []protocol.MemberStatus{a, b}})
	if view.Leader != "a" || view.Nodes[0].Role != "leader" || view.Nodes[1].Lag != 2 || view.Nodes[1].Role != "voter" {
		t.Errorf("statusFromOps() returned %+v; "+
			`want view.Leader = "a", view.Nodes[0].Role = "leader", view.Nodes[1].Lag = 2 and view.Nodes[1].Role = `+
			`"voter"`, view)
	}
	// One that led before the others elected another still thinks that it does.
	past := serving("b", "leader", 8)
	past.Status.Term = 2
	if view := statusFromOps(&cli.OpsStatus{Status: past.Status, Members: []protocol.MemberStatus{past, a}}); view.Leader != "a" {
		t.Errorf("%s leads, want a", view.Leader)
	}
}

func TestRegionWithoutQuorumSaysHowLongItHolds(t *testing.T) {
	a := serving("a", "candidate", 10)
	a.Status.Lease, a.Status.Hold = 4*time.Second, 3*time.Second
	view := statusFromOps(&cli.OpsStatus{Status: a.Status, Members: []protocol.MemberStatus{a, down("b", "x")}})
	if want := cli.NoQuorumText(4*time.Second, 3*time.Second); !strings.Contains(view.Problems[0].Text, want) {
		t.Errorf("says %q, want %q", view.Problems[0].Text, want)
	}
}

// Of several nodes that are asked, one that is cut off does not speak for the
// region, and each speaks for itself.
func TestNodesThatAreAskedAreBelieved(t *testing.T) {
	a, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	cut := notServing("c", protocol.NotReadyNoLease)
	fromC := &cli.OpsStatus{Status: cut.Status, NotReady: "no lease", Members: []protocol.MemberStatus{down("a", "x"), down("b", "x"), cut}}
	fromA := &cli.OpsStatus{Status: a.Status, Ready: true, Members: []protocol.MemberStatus{a, b, down("c", "x")}}
	if view := statusFromOps(fromC); view.State != StateUnavailable {
		t.Errorf("a node that reaches nobody: %+v; want State = StateUnavailable", view)
	}
	view := statusFromOps(fromC, fromA)
	if view.State != StateDegraded || view.Nodes[2].NotServing != protocol.NotReadyNoLease || view.Nodes[2].Error != "" {
		t.Errorf("a node that is cut off, beside one that is not: %+v", view)
	}

	// A node of an earlier version that was asked has tried whether it is ready.
	o := firstRelease(serving("b", "follower", 10))
	o.Status.Sealed = false
	fromB := &cli.OpsStatus{Status: o.Status, NotReady: "cluster: no leader could be reached in time", Members: []protocol.MemberStatus{a, o, c}}
	if view := statusFromOps(fromB); view.Reads != readsSome || !strings.Contains(view.Problems[0].Text, "b is not ready: cluster: no leader") {
		t.Errorf("an old node that is not ready: %+v", view)
	}

	other := serving("z", "leader", 10)
	other.Status.Region = "elsewhere"
	view = statusFromOps(fromA, &cli.OpsStatus{Status: other.Status, Ready: true, Members: []protocol.MemberStatus{other}})
	if len(view.Nodes) != 3 || !strings.Contains(problemLines(view), "z of region elsewhere is not a member of region r") {
		t.Errorf("a node of another region: %+v", view)
	}
}

func TestRegionThatIsNotFormed(t *testing.T) {
	m := formingMember("a", "forming: waits for b (connection refused)")
	view := statusFromOps(&cli.OpsStatus{Status: m.Status})
	if view.State != StateUnavailable || view.Nodes[0].Role != "forming" || !strings.Contains(problemLines(view), "still bootstrapping") || !strings.Contains(problemLines(view), "a is forming: waits for b") {
		t.Errorf("statusFromOps() returned %+v; "+
			`want State = StateUnavailable, view.Nodes[0].Role = "forming" and problemLines(view) to contain "still `+
			`bootstrapping" and "a is forming: waits for b"`, view)
	}
}

func TestCausesOfSilenceAreShort(t *testing.T) {
	for text, want := range map[string]string{
		"": "no response", "x": "x",
		`rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp 10.0.1.12:9411: connect: connection refused"`: "connection refused",
		"rpc error: code = DeadlineExceeded desc = context deadline exceeded":                                                                                  "timed out",
	} {
		if got := rootCause(text); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestGrouped(t *testing.T) {
	for n, want := range map[uint64]string{0: "0", 999: "999", 1000: "1 000", 184220: "184 220", 1234567: "1 234 567"} {
		if got := cliout.FormatNumber(n); got != want {
			t.Errorf("%d is %q, want %q", n, got, want)
		}
	}
}

// problemLines returns the texts of the region's problems, one on each line.
func problemLines(view Status) string {
	var texts []string
	for _, problem := range view.Problems {
		texts = append(texts, problem.Text)
	}
	return strings.Join(texts, "\n")
}
