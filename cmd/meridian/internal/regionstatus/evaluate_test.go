package regionstatus

import (
	"testing"

	"meridian/cluster/protocol"
)

func TestWritesAreNotOKOnACorruptLeader(t *testing.T) {
	leader := serving("a", "leader", 10)
	leader.Status.Disk.Corruption = "a record has a wrong checksum"
	status := statusFromOps(&protocol.OpsStatus{Status: leader.Status, Members: []protocol.MemberStatus{leader}})
	if got, want := status.ServiceSummary()[1], "writes REJECTED if they need corrupt data"; got != want {
		t.Errorf("the summary says %q; want %q", got, want)
	}
	if status.Writes != "unknown" {
		t.Errorf("writes are %q; want unknown", status.Writes)
	}
	if status.State != StateDegraded {
		t.Errorf("the state is %q; want %q", status.State, StateDegraded)
	}
}
