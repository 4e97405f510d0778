package regionstatus

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/target"
)

// Node c has restarted at another address, and nodes a and b both report that. The status must show this as one
// problem. If node c is unreachable, the status shows the report of the other two. If node c responds, the status shows
// that node's own explanation of why it cannot serve.
func TestMovedMemberIsReportedOnce(t *testing.T) {
	moved := protocol.DuplicateNode{ID: "c", Address: "c:2", Known: "c:1"}
	rejected := notServing("c", protocol.NotReadyUnreachable)
	rejected.Status.Address = moved.Address
	rejected.Status.Obstacle = "the wording of another release"
	for want, c := range map[string]protocol.MemberStatus{
		moved.String():           down("c", "connection refused"),
		rejected.Status.Obstacle: rejected,
	} {
		a := serving("a", "leader", 10)
		b := serving("b", "follower", 10)
		a.Status.Strays = []protocol.DuplicateNode{moved}
		b.Status.Strays = a.Status.Strays
		view := statusFromOps(&protocol.OpsStatus{Status: a.Status, Members: []protocol.MemberStatus{a, b, c}})
		if len(view.Problems) != 1 || !strings.HasSuffix(view.Problems[0].Text, want) {
			t.Errorf("got problems %q, want only %q", view.Problems, want)
		}
	}
}

func TestUnreachableEndpointIsReportedWithItsCause(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer node.Close()
	s, err := new(cli.Session).WithTarget(&target.Target{
		Config: client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Client.Close()
	_, _, cause := s.Direct().RegionIDs(t.Context())
	probe := endpointProbe{node: Node{Address: node.URL}}.asDown(s.ConvertError(cause, ""))
	if got := probe.problems[0]; !strings.HasPrefix(got.Text, cause.Error()) || !strings.Contains(got.Text, node.URL) {
		t.Errorf("got %q, want the endpoint and the prefix %q", got, cause)
	}
}

func TestProblemsNameTheirRunbooks(t *testing.T) {
	leader := serving("a", "leader", 10)
	follower := serving("b", "follower", 10)
	steppedDown := serving("c", "follower", 10)
	steppedDown.Status.CannotLead = "its disk is slow"
	for want, others := range map[Runbook][]protocol.MemberStatus{
		runbookNodeDown:      {follower, down("c", "connection refused")},
		runbookNoLeader:      {down("b", "connection refused"), down("c", "connection refused")},
		runbookNodeSealed:    {follower, sealed(serving("c", "follower", 10))},
		runbookDiskLow:       {follower, diskLow(serving("c", "follower", 10))},
		runbookNoLease:       {follower, notServing("c", protocol.NotReadyNoLease)},
		runbookNodeBehind:    {follower, notServing("c", protocol.NotReadyBehind)},
		runbookOldDisk:       {follower, notServing("c", protocol.NotReadyOldDisk)},
		runbookNotAdmitted:   {follower, notServing("c", protocol.NotReadyWaiting)},
		runbookNotReady:      {follower, notServing("c", protocol.NotReadyAPI)},
		runbookWritesStalled: {follower, steppedDown},
		runbookRebuilding:    {follower, rebuilding("c")},
	} {
		view := statusFromOps(&protocol.OpsStatus{Status: leader.Status, Members: append(others, leader)})
		if len(view.Problems) == 0 || view.Problems[0].Runbook != want {
			t.Errorf("got the problems %q, want the runbook %s first", view.Problems, want)
		}
	}
}

// Programs read the problems of `meridian status --output json` as strings.
func TestProblemIsAStringInJSON(t *testing.T) {
	text, err := json.Marshal(Problem{Text: "n1 is sealed", Runbook: runbookNodeSealed})
	if err != nil || string(text) != `"n1 is sealed"` {
		t.Errorf("got %s and the error %v, want only the text", text, err)
	}
}
