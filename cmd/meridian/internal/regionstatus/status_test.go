package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store"
)

// WorstProblem returns the first problem, or the region's state if there is none.
func (r *Status) WorstProblem() string {
	if len(r.Problems) == 0 {
		return r.State
	}
	return r.Problems[0].Text
}

// serving returns the status of a healthy voter that serves all calls. applied is its last applied Raft index.
func serving(id, role string, applied uint64) protocol.MemberStatus {
	s := &protocol.NodeStatus{
		NodeID: id, Region: "r", ClusterID: "ab", Role: role, Term: 3, Applied: applied, Healthy: true, Refuses: []string{},
		BuildLevel: store.FeatureLevel,
	}
	if role == "leader" {
		s.Leading = &protocol.LeaderStatus{Commits: true}
	}
	return protocol.MemberStatus{ID: id, Address: id + ":1", Voter: true, Status: s}
}

func notServing(id string, reasons ...string) protocol.MemberStatus {
	m := serving(id, "follower", 10)
	m.Status.Refuses = reasons
	return m
}

func sealed(m protocol.MemberStatus) protocol.MemberStatus {
	m.Status.Sealed = true
	m.Status.SealError = "no root key"
	m.Status.Refuses = []string{protocol.NotReadySealed}
	return m
}

func diskLow(m protocol.MemberStatus) protocol.MemberStatus {
	m.Status.Disk = protocol.DiskStatus{Dir: "/data", Free: 12 << 20, LowWater: 256 << 20, Low: true}
	return m
}

// withoutSpace makes a leader report that it rejects writes because the given node lacks disk space.
func withoutSpace(m protocol.MemberStatus, node string) protocol.MemberStatus {
	m.Status.Leading.NoRoom = node
	return m
}

// unconfirmed makes a leader report that no quorum has confirmed its leadership.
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

// formingMember returns the status of a node whose region is still being bootstrapped. The parameter phase says what
// the node's start-up is waiting for. If it is empty, the node has finished starting, but belongs to no region yet.
func formingMember(id, phase string) protocol.MemberStatus {
	m := serving(id, "follower", 0)
	m.Status.Sealed = true
	m.Status.ClusterID = ""
	m.Status.Phase = phase
	m.Status.Refuses = []string{protocol.NotReadyNoLease, protocol.NotReadyNoRegion, protocol.NotReadySealed}
	if phase != "" {
		m.Status.Role = "forming"
		m.Status.Refuses = []string{protocol.NotReadyStarting}
		m.Status.Disk.Dir = "/data"
	}
	return m
}

func rebuilding(id string) protocol.MemberStatus {
	m := notServing(id, protocol.NotReadyStarting)
	m.Status.Role = "rebuilding"
	m.Status.Phase = "waits for the state of another node"
	return m
}

// Each row gives the members of a region, followed by the expected summary: the region's state, the nodes that serve
// reads, whether writes succeed, how many more nodes may fail for reads and for writes, and the first problem.
func TestRegionStateReflectsTheServiceThatCallersGet(t *testing.T) {
	leader, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	d, e := serving("d", "follower", 10), serving("e", "follower", 10)
	learner := serving("f", "follower", 10)
	learner.Voter = false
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
		{"two nodes", members{leader, b}, "ok", "all", "taken", FailureTolerance{0, 0}, "the region has two voters"},
		{"one voter of two nodes", members{leader, learner}, "ok", "all", "taken", FailureTolerance{0, 0}, ""},
		{
			"two voters of three nodes", members{leader, b, learner},
			"ok", "all", "taken", FailureTolerance{0, 0}, "the region has two voters",
		},
		{"four nodes", members{leader, b, c, d}, "ok", "all", "taken", FailureTolerance{1, 1}, ""},

		{
			"one of three down", members{leader, b, down("c", "connection refused")},
			"reduced", "some", "taken", FailureTolerance{0, 0}, "c is not responding (connection refused). Start it",
		},
		{
			"one of five down", members{leader, b, c, d, down("e", "x")},
			"reduced", "some", "taken", FailureTolerance{1, 1}, "e is not responding",
		},
		{
			"one of two down", members{serving("a", "candidate", 10), down("b", "x")},
			"refused", "some", "refused", FailureTolerance{0, 0}, "no quorum: 1 of 2 voters responding (need 2)",
		},
		{
			"two of three down", members{notServing("a", protocol.NotReadyNoLease), down("b", "x"), down("c", "y")},
			"refused", "none", "refused", FailureTolerance{0, 0},
			"no quorum: 1 of 3 voters responding (need 2): " + cli.NoQuorumText(0, 0),
		},
		{
			"a leader that has not noticed", members{leader, down("b", "x"), down("c", "y")},
			"refused", "some", "refused", FailureTolerance{0, 0}, "no quorum: 1 of 3 voters responding",
		},

		{
			"no leader yet", members{serving("a", "candidate", 10), b, c},
			"refused", "all", "refused", FailureTolerance{0, 0}, "no leader is elected",
		},
		{
			"no leader any more", members{
				notServing("a", protocol.NotReadyNoLease),
				notServing("b", protocol.NotReadyNoLease),
				notServing("c", protocol.NotReadyNoLease),
			},
			"refused", "none", "refused", FailureTolerance{0, 0}, "no leader is elected",
		},
		{
			"no majority behind the leader", members{unconfirmed(serving("a", "leader", 10)), b, c},
			"refused", "all", "refused", FailureTolerance{0, 0}, "a is the leader, but no quorum confirms it",
		},

		{
			"a leader that its followers cannot reach", members{unconfirmed(serving("a", "leader", 10)), withLeaderError(b), c},
			"refused", "all", "refused", FailureTolerance{0, 0},
			"a is the leader, but no quorum confirms it (b reports: a at a:9411 does not answer): writes",
		},

		{
			"one sealed", members{leader, b, sealed(serving("c", "follower", 10))},
			"reduced", "some", "taken", FailureTolerance{1, 1}, "c is sealed: no root key",
		},
		{
			"two sealed", members{leader, sealed(serving("b", "follower", 10)), sealed(serving("c", "follower", 10))},
			"reduced", "some", "taken", FailureTolerance{0, 1}, "b is sealed: no root key",
		},
		{
			"all sealed", members{
				sealed(serving("a", "leader", 10)),
				sealed(serving("b", "follower", 10)),
				sealed(serving("c", "follower", 10)),
			},
			"refused", "none", "taken", FailureTolerance{0, 1}, "a is sealed: no root key",
		},

		{
			"disk low on one follower", members{leader, b, diskLow(serving("c", "follower", 10))},
			"reduced", "all", "taken", FailureTolerance{1, 0}, "c has a nearly full disk: 12 MiB are free",
		},
		{
			"disk low on the leader", members{diskLow(withoutSpace(serving("a", "leader", 10), "a")), b, c},
			"refused", "all", "refused", FailureTolerance{1, 0},
			"writes are rejected: the disk of a, the leader, is nearly full",
		},
		{
			"disk low on a majority", members{
				withoutSpace(serving("a", "leader", 10), "c"),
				diskLow(serving("b", "follower", 10)),
				diskLow(serving("c", "follower", 10)),
			},
			"refused", "all", "refused", FailureTolerance{1, 0},
			"writes are rejected: too many disks are nearly full, including that of c",
		},
		{
			"disk low on one, another down",
			members{withoutSpace(serving("a", "leader", 10), "b"), diskLow(serving("b", "follower", 10)), down("c", "x")},
			"refused", "some", "refused", FailureTolerance{0, 0}, "writes are rejected: too many disks",
		},

		{
			"no lease", members{leader, b, notServing("c", protocol.NotReadyNoLease)},
			"reduced", "some", "taken", FailureTolerance{0, 0}, "c rejects requests because it has no contact with a leader",
		},
		{
			"no lease, and sealed", members{leader, b, notServing("c", protocol.NotReadyNoLease, protocol.NotReadySealed)},
			"reduced", "some", "taken", FailureTolerance{0, 0}, "c rejects requests because it has no contact with a leader",
		},
		{
			"behind", members{leader, b, notServing("c", protocol.NotReadyBehind)},
			"reduced", "some", "taken", FailureTolerance{0, 0}, "c rejects requests until it has caught up",
		},
		{
			"rebuilding", members{leader, b, rebuilding("c")},
			"reduced", "some", "taken", FailureTolerance{0, 0}, "c is rebuilding its state",
		},
		{
			"one forms", members{leader, b, formingMember("c", "forming: waits for d (connection refused)")},
			"reduced", "some", "taken", FailureTolerance{0, 0}, "c is forming: waits for d (connection refused)",
		},
		{
			"no region yet", members{formingMember("a", ""), formingMember("b", ""), down("c", "x")},
			"refused", "none", "refused", FailureTolerance{0, 0}, "no leader is elected",
		},
	} {
		view := statusFromOps(&protocol.OpsStatus{Status: tc.members[0].Status, Members: tc.members})
		first := ""
		if len(view.Problems) > 0 {
			first = view.Problems[0].Text
		}
		if view.State != tc.state {
			t.Errorf("%s: the state is %s, want %s; the problems are %q", tc.name, view.State, tc.state, view.Problems)
		}
		if view.Reads != tc.reads || view.Writes != tc.writes {
			t.Errorf("%s: got reads %s and writes %s, want %s and %s", tc.name, view.Reads, view.Writes, tc.reads, tc.writes)
		}
		if *view.FailureTolerance != tc.mayFail {
			t.Errorf("%s: the failure tolerance is %+v, want %+v", tc.name, *view.FailureTolerance, tc.mayFail)
		}
		if !strings.HasPrefix(first, tc.problem) || tc.problem == "" && first != "" {
			t.Errorf("%s: the first problem is %q, want %q", tc.name, first, tc.problem)
		}
		if view.Healthy != (tc.state != "refused") {
			t.Errorf(`%s: Healthy = %t; want true unless the state is "refused"`, tc.name, view.Healthy)
		}
	}
}

// If commits stall or a follower falls behind, the summary gives the likely cause, such as a disk that takes more than
// 50 ms for a write. Each case has the leader, the third member, and the expected state and text.
func TestCheckNamesTheCauseOfADelay(t *testing.T) {
	leader := func(delay time.Duration, commits bool) protocol.MemberStatus {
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
	stalled := leader(protocol.MaxCommitDelay+1, false)
	follower := serving("c", "follower", 10)
	for _, c := range []struct {
		leader, third protocol.MemberStatus
		state, text   string
	}{
		{leader(protocol.MaxCommitDelay, true), follower, StateOK, "writes ok"},
		{stalled, follower, StateUnavailable, "writes REJECTED. writes do not commit in time: on a, the leader"},
		{stalled, writing(serving("c", "follower", 10), time.Minute), StateUnavailable, "slow disk of c (1m0s for a write)"},
		{healthy, writing(behind(), 50*time.Millisecond), StateDegraded, "behind the leader. If this persists"},
		{healthy, writing(behind(), 51*time.Millisecond), StateDegraded, "its disk is slow (51ms for a write)"},
		{healthy, following(notServing("c", protocol.NotReadyNoLease)), StateDegraded, "probably behind"},
		{healthy, withLeaderError(following(notServing("c", protocol.NotReadyNoLease))), StateDegraded, "no contact"},
	} {
		members := []protocol.MemberStatus{c.leader, serving("b", "follower", 10), c.third}
		view := statusFromOps(&protocol.OpsStatus{Status: c.leader.Status, Members: members})
		if line := view.CheckSummary(false); view.State != c.state || !strings.Contains(line, c.text) || view.electing {
			t.Errorf("got %q, want state %s and %q, without waiting for an election", line, c.state, c.text)
		}
	}
}

func TestStatusShowsWhoLeadsAndWhoLags(t *testing.T) {
	a, b := serving("a", "leader", 10), serving("b", "follower", 8)
	view := statusFromOps(&protocol.OpsStatus{Status: b.Status, Members: []protocol.MemberStatus{a, b}})
	if view.Leader != "a" || view.Nodes[0].Role != "leader" {
		t.Errorf("the leader is %q and a has the role %q, want a to lead", view.Leader, view.Nodes[0].Role)
	}
	if got := view.Nodes[1]; got.Lag != 2 || got.Role != "voter" {
		t.Errorf("b is shown as %+v, want a voter with a lag of 2", got)
	}
	// A deposed leader may still claim to lead, but in an older term.
	past := serving("b", "leader", 8)
	past.Status.Term = 2
	if view := statusFromOps(&protocol.OpsStatus{Status: past.Status, Members: []protocol.MemberStatus{past, a}}); view.Leader != "a" {
		t.Errorf("%s leads, want a", view.Leader)
	}
}

// Without a quorum, a node serves reads until its lease ends, and lets each write wait for a while (Hold) before it
// fails. Status shows both durations.
func TestRegionWithoutQuorumShowsItsLeaseAndHoldTimes(t *testing.T) {
	a := serving("a", "candidate", 10)
	a.Status.Lease = 4 * time.Second
	a.Status.Hold = 3 * time.Second
	view := statusFromOps(&protocol.OpsStatus{Status: a.Status, Members: []protocol.MemberStatus{a, down("b", "x")}})
	if want := cli.NoQuorumText(4*time.Second, 3*time.Second); !strings.Contains(view.Problems[0].Text, want) {
		t.Errorf("says %q, want %q", view.Problems[0].Text, want)
	}
}

// When several nodes are queried, each node's state is taken from its own report. A node that is cut off from the
// others does not decide the state of the region.
func TestReportsOfSeveralNodesAreCombined(t *testing.T) {
	a, b, c := serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)
	type members = []protocol.MemberStatus
	cutOff := notServing("c", protocol.NotReadyNoLease)
	fromC := &protocol.OpsStatus{Status: cutOff.Status, NotReady: "no lease", Members: members{down("a", "x"), down("b", "x"), cutOff}}
	fromA := &protocol.OpsStatus{Status: a.Status, Ready: true, Members: members{a, b, down("c", "x")}}

	t.Run("only a node that is cut off", func(t *testing.T) {
		if view := statusFromOps(fromC); view.State != StateUnavailable {
			t.Errorf("got %+v, want the region unavailable", view)
		}
	})
	t.Run("a node that is cut off, and the leader", func(t *testing.T) {
		view := statusFromOps(fromC, fromA)
		if view.State != StateDegraded {
			t.Errorf("the state is %s, want %s", view.State, StateDegraded)
		}
		if got := view.Nodes[2]; got.NotServing != protocol.NotReadyNoLease || got.Error != "" {
			t.Errorf("c is shown as %+v, want it reachable but without a lease", got)
		}
	})
	t.Run("a node whose readiness check alone gives a reason", func(t *testing.T) {
		unready := serving("b", "follower", 10)
		view := statusFromOps(&protocol.OpsStatus{
			Status: unready.Status, NotReady: "cluster: no leader could be reached in time", Members: members{a, unready, c},
		})
		const want = "b is not ready: cluster: no leader"
		if view.Reads != readsSome || !strings.Contains(view.Problems[0].Text, want) {
			t.Errorf("got %+v, want reads on some nodes and the problem %q", view, want)
		}
	})
	t.Run("a node of another region", func(t *testing.T) {
		other := serving("z", "leader", 10)
		other.Status.Region = "elsewhere"
		view := statusFromOps(fromA, &protocol.OpsStatus{Status: other.Status, Ready: true, Members: members{other}})
		const want = "z of region elsewhere is not a member of region r"
		if len(view.Nodes) != 3 || !strings.Contains(problemLines(view), want) {
			t.Errorf("got %+v, want 3 nodes and the problem %q", view, want)
		}
	})
}

func TestStatusExplainsWhyARegionIsStillBootstrapping(t *testing.T) {
	m := formingMember("a", "forming: waits for b (connection refused)")
	view := statusFromOps(&protocol.OpsStatus{Status: m.Status})
	if view.State != StateUnavailable || view.Nodes[0].Role != "forming" {
		t.Errorf("got the state %s and the role %s, want %s and forming", view.State, view.Nodes[0].Role, StateUnavailable)
	}
	for _, want := range []string{"still bootstrapping", "a is forming: waits for b"} {
		if !strings.Contains(problemLines(view), want) {
			t.Errorf("got the problems %q, want one with %q", view.Problems, want)
		}
	}
}

func TestRootCauseShortensConnectionErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":  "no response",
		"x": "x",
		`rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: ` +
			`dial tcp 10.0.1.12:9411: connect: connection refused"`: "connection refused",
		"rpc error: code = DeadlineExceeded desc = context deadline exceeded": "timed out",
	} {
		if got := rootCause(text); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestFormatNumberGroupsDigitsInThrees(t *testing.T) {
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

// A node records a use by its own clock, so the time can still be in the future after that clock's repair.
func TestRootUseInTheFutureIsExplained(t *testing.T) {
	for offset, want := range map[time.Duration]bool{8 * time.Hour: true, -time.Hour: false} {
		text := rootUseText(&protocol.RootKeyUsage{LastUsed: time.Now().Add(offset)})
		if got := strings.Contains(text, "clock that was ahead"); got != want {
			t.Errorf("a use %v from now is shown as %q; want the remark on the clock: %v", offset, text, want)
		}
	}
}
