package region

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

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
		view := statusFromOps(&cli.OpsStatus{Status: a.Status, Members: []protocol.MemberStatus{a, b, c}})
		if len(view.Problems) != 1 || !strings.HasSuffix(view.Problems[0], want) {
			t.Errorf("got problems %q, want only %q", view.Problems, want)
		}
	}
}

func TestUnreachableEndpointIsReportedWithItsCause(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer node.Close()
	s, err := new(cli.Session).WithTarget(&cli.Target{
		Config: client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Client.Close()
	_, cause := s.Client.Call(t.Context(), protocol.ActionDescribeRegions, nil, nil)
	probe := endpointProbe{node: nodeStatus{Address: node.URL}}.asDown(s.CallError(cause, ""))
	if got := probe.problems[0]; !strings.HasPrefix(got, cause.Error()) || !strings.Contains(got, node.URL) {
		t.Errorf("got %q, want the endpoint and the prefix %q", got, cause)
	}
}
