package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// Each case applies one fault, or none, to each of three nodes. It gives the region's expected state, whether writes
// are accepted, and a part of the message for the worst problem. In no case may the status claim that writes would
// survive the failure of one more node.
func TestStatusNamesTheCauseOfAStorageFault(t *testing.T) {
	type fault func(*protocol.NodeStatus)
	healthy := func(*protocol.NodeStatus) {}
	stalled := func(s *protocol.NodeStatus) { s.Disk.Problem = "its disk is stalled" }
	full := func(s *protocol.NodeStatus) { s.Disk.Full = true }
	noAudit := func(s *protocol.NodeStatus) {
		s.Refuses = []string{protocol.NotReadyAPI}
		s.APIError = "cannot write the audit log"
	}
	starting := func(s *protocol.NodeStatus) {
		s.Role = "forming"
		s.Refuses = []string{protocol.NotReadyStarting}
		s.Disk = protocol.DiskStatus{}
		s.Phase = "starting: waits for a write"
	}
	restarting := func(s *protocol.NodeStatus) {
		s.Role = "forming"
		s.Refuses = []string{protocol.NotReadyStarting}
		s.Disk.Dir = "/data"
		s.DataEpoch = "01"
	}
	// snapshot returns the fault of a node that is receiving a Raft snapshot. Its argument is the number of earlier
	// snapshots that the node has installed without catching up.
	snapshot := func(installed int) fault {
		return func(s *protocol.NodeStatus) {
			s.Refuses = []string{protocol.NotReadyNoLease}
			s.Snapshot = &protocol.SnapshotStatus{Bytes: 3 << 20, Installed: installed}
		}
	}
	for _, test := range []struct {
		faults        [3]fault // one for each node, starting with the leader
		state, writes string
		cause         string
	}{
		{[3]fault{healthy, healthy, stalled}, StateDegraded, writesAccepted, "c can store neither writes nor votes"},
		{[3]fault{healthy, stalled, stalled}, StateUnavailable, writesRejected, "b (its disk is stalled), c (its disk"},
		{[3]fault{stalled, healthy, healthy}, StateUnavailable, writesRejected, "the leader, because its disk is stalled"},
		{[3]fault{noAudit, noAudit, noAudit}, StateUnavailable, writesRejected, "cannot write the audit log"},
		{[3]fault{healthy, healthy, full}, StateDegraded, writesAccepted, "used up its space for revocations"},
		{[3]fault{healthy, healthy, starting}, StateDegraded, writesAccepted, "c is starting: waits for a write"},
		{[3]fault{starting, starting, starting}, StateUnavailable, writesRejected, "is starting: waits for a write"},
		{[3]fault{restarting, restarting, restarting}, StateUnavailable, writesRejected, "c is starting"},
		{[3]fault{healthy, healthy, snapshot(0)}, StateDegraded, writesAccepted, "is receiving a snapshot of 3.0 MiB"},
		{[3]fault{healthy, healthy, snapshot(1)}, StateDegraded, writesAccepted, "raft.trailing_logs"},
		{[3]fault{healthy, stalled, snapshot(0)}, StateUnavailable, writesRejected, "c (it is receiving a snapshot)"},
	} {
		members := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
		for i, apply := range test.faults {
			apply(members[i].Status)
		}
		got := statusFromOps(&protocol.OpsStatus{Status: members[0].Status, Members: members})
		isRight := got.State == test.state && got.Writes == test.writes && got.FailureTolerance.Writes == 0
		if !isRight || !strings.Contains(got.WorstProblem(), test.cause) {
			t.Errorf("got %q; want the state %s, writes %s, no tolerance, and the cause %q",
				got.CheckSummary(false), test.state, test.writes, test.cause)
		}
	}
}

// If a commit has waited for over 3 s, the status shows a warning, and normally also reports that writes are rejected.
// A slow disk extends that limit by the time of four fsyncs, which is what one write needs. With fsyncs of 500 ms,
// writes therefore count as rejected only after 5 s. There is no extension if an fsync on the leader takes over 650 ms.
func TestSlowWritesAreNotCalledRejected(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		sync, commit time.Duration
		writes       string
	}{
		{0, 3001 * ms, writesRejected},
		{500 * ms, 3001 * ms, writesAccepted},
		{500 * ms, 5000 * ms, writesAccepted},
		{500 * ms, 5001 * ms, writesRejected},
		{651 * ms, 3001 * ms, writesRejected},
	} {
		a := serving("a", "leader", 10)
		a.Status.Leading = &protocol.LeaderStatus{Commits: true, CommitDelay: test.commit, SyncTime: test.sync}
		got := statusFromOps(&protocol.OpsStatus{Status: a.Status, Members: []protocol.MemberStatus{a}})
		if got.Writes != test.writes || !strings.Contains(got.WorstProblem(), "has waited for") {
			t.Errorf("syncs of %v, commits of %v: got %q; want writes %s, and a warning",
				test.sync, test.commit, got.CheckSummary(false), test.writes)
		}
	}
}
