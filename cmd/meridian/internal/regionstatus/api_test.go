package regionstatus

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/target"
)

// apiEndpoint starts a fake API endpoint. describe handles DescribeStatus, and every other call succeeds.
func apiEndpoint(t *testing.T, describe http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Meridian-Region", "r")
		if r.Header.Get("X-Acs-Action") != protocol.ActionDescribeStatus {
			respond(t, w, struct{}{})
			return
		}
		if r.FormValue(protocol.ParamProbe) != "true" {
			t.Error("DescribeStatus is not marked as a probe, so each denial would look like an attack in the audit log")
		}
		describe(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func respond(t *testing.T, w http.ResponseWriter, body any) {
	if err := json.NewEncoder(w).Encode(body); err != nil {
		t.Error(err)
	}
}

// reporting returns a handler for DescribeStatus that lists all the given members. It plays the part of the first one.
func reporting(t *testing.T, members ...protocol.MemberStatus) http.HandlerFunc {
	report, err := json.Marshal(protocol.RegionStatus{Status: members[0].Status, Members: members})
	if err != nil {
		t.Fatal(err)
	}
	return func(w http.ResponseWriter, _ *http.Request) {
		respond(t, w, map[string]string{"Status": string(report)})
	}
}

func fetchThrough(t *testing.T, endpoints ...string) Status {
	t.Helper()
	config := client.Config{Endpoints: endpoints, AccessKeyID: "id", Secret: []byte("secret")}
	s, err := new(cli.Session).WithTarget(&target.Target{Config: config})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Client.Close()
	return NewTarget(s).Fetch(t.Context())
}

// Status can be read remotely, with the API's DescribeStatus, or on a host, from a node's ops listener. For the same
// members, both must give the same summary.
func TestStatusThroughOneAPIEndpointMatchesStatusOnAHost(t *testing.T) {
	leader := serving("a", "leader", 10)
	follower := serving("b", "follower", 10)
	for name, c := range map[string]struct {
		others []protocol.MemberStatus
		state  string
	}{
		"healthy":   {[]protocol.MemberStatus{follower, serving("c", "follower", 10)}, StateOK},
		"down":      {[]protocol.MemberStatus{follower, down("c", "connection refused")}, StateDegraded},
		"sealed":    {[]protocol.MemberStatus{follower, sealed(serving("c", "follower", 10))}, StateDegraded},
		"lagging":   {[]protocol.MemberStatus{follower, notServing("c", protocol.NotReadyBehind)}, StateDegraded},
		"low disk":  {[]protocol.MemberStatus{follower, diskLow(serving("c", "follower", 10))}, StateDegraded},
		"no quorum": {[]protocol.MemberStatus{down("b", "timed out"), down("c", "timed out")}, StateUnavailable},
	} {
		members := slices.Concat([]protocol.MemberStatus{leader}, c.others)
		onHost := statusFromOps(&protocol.OpsStatus{Ready: true, Status: leader.Status, Members: members})
		remote := fetchThrough(t, apiEndpoint(t, reporting(t, members...)))
		if got, want := remote.CheckSummary(false), onHost.CheckSummary(false); got != want || remote.State != c.state {
			t.Errorf("%s: got %q, want state %s and %q", name, got, c.state, want)
		}
	}
}

// DescribeStatus fails, so the summary must say that the other nodes were not checked, and why. The region's state
// stays OK if the caller lacks the permission. It becomes degraded if the node is too old to know that action, if the
// call is throttled, or if the node is unavailable.
func TestCheckSaysWhatItCouldNotSee(t *testing.T) {
	for _, c := range []struct {
		status            int
		code, state, text string
	}{
		{http.StatusForbidden, protocol.CodeForbiddenNoPermission, StateOK, "get the permission meridian:DescribeStatus"},
		{http.StatusNotFound, protocol.CodeInvalidActionNotFound, StateDegraded, protocol.UpgradeStep},
		{http.StatusTooManyRequests, protocol.CodeRejectedThrottling, StateDegraded, "cannot get the status"},
		{http.StatusServiceUnavailable, protocol.CodeServiceUnavailableTemporary, StateDegraded, "cannot get the status"},
	} {
		view := fetchThrough(t, apiEndpoint(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			respond(t, w, map[string]string{"Code": c.code, "Message": "no"})
		}))
		const notChecked = "Not checked: whether the region's other nodes serve"
		line := view.CheckSummary(false)
		if view.State != c.state || !strings.Contains(line, c.text) || !strings.Contains(line, notChecked) {
			t.Errorf("%s: got %q, want state %s, %q and %q", c.code, line, c.state, c.text, notChecked)
		}
	}
}

// One of two configured endpoints drops every connection, while the other reports that all members are healthy. Clients
// still cannot use the first, so the region must be degraded.
func TestUnreachableEndpointOfAHealthyMemberDegradesTheRegion(t *testing.T) {
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer broken.Close()
	working := apiEndpoint(t, reporting(t, serving("a", "leader", 10), serving("b", "follower", 10)))
	view := fetchThrough(t, working, broken.URL)
	if view.State != StateDegraded || !strings.Contains(problemLines(view), broken.URL) {
		t.Errorf("got %q, want a degraded region and a problem with %s", view.CheckSummary(false), broken.URL)
	}
}
