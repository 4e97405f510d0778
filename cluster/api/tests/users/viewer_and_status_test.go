package users_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
)

// The viewer policy allows the reads that the console needs, but no write and no backup.
func TestViewerOnlyReads(t *testing.T) {
	document := policycatalog.SystemPolicy(apitest.ViewerPolicy).Default().Document
	viewer, err := policycatalog.ParsePolicy(apitest.ViewerPolicy, document)
	if err != nil {
		t.Fatal(err)
	}
	needed := strings.Fields(`DescribeStatus DescribeKeyring DescribeFeatureLevel GetTransportKey ListTrustedRegions
		SearchKeys DescribeKeyUse DescribeKeyReplicas ListKeyUsers DescribeUsers SearchAuditTrail ExplainRefusal`)
	for _, a := range protocol.Actions() {
		mustDeny := a.Kind != protocol.KindRead || a.Name == protocol.ActionSaveBackup
		for _, need := range a.Permissions {
			allowed := viewer.AllowsAction(need.Action)
			if allowed && mustDeny {
				t.Errorf("%s allows %s, which %s needs; want it denied", apitest.ViewerPolicy, need.Action, a.Name)
			}
			if !allowed && slices.Contains(needed, a.Name) {
				t.Errorf("%s denies %s, which %s needs; want it allowed", apitest.ViewerPolicy, need.Action, a.Name)
			}
		}
	}
}

// DescribeStatus reports each member's status, or why it is missing. Root can call it even without a quorum.
func TestDescribeStatus(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := apitest.RealRegion(t, 3)
		h.Server = servers[0]
		viewer := h.NewViewer(t)
		// wantMembers calls DescribeStatus. Its second argument is the number of members that are running, which are the
		// first ones in the list. Each of them must have a status, and each other member an error.
		wantMembers := func(caller *apitest.Harness, running int) {
			t.Helper()
			r := caller.OK(t, "DescribeStatus", nil)
			var got protocol.RegionStatus
			if err := json.Unmarshal([]byte(r.Text("Status")), &got); err != nil {
				t.Fatal(err)
			}
			if got.Status == nil || got.Status.Applied == 0 || len(got.Members) != 3 {
				t.Fatalf("got %s, want this node's status and three members", r.Raw)
			}
			for i, m := range got.Members {
				hasStatus := m.Status != nil && m.Status.NodeID == m.ID
				if want := i < running; hasStatus != want {
					t.Errorf("member %s has a status: %t, want %t: %+v", m.ID, hasStatus, want, m)
				}
				if hasStatus != (m.Error == "") {
					t.Errorf("member %s is %+v, want either a status or an error", m.ID, m)
				}
			}
			if strings.Contains(r.Raw, apitest.Secret) || strings.Contains(r.Raw, viewer.Secret) {
				t.Error("the status contains a secret")
			}
		}
		wantMembers(viewer, 3)
		h.NewUser(t, apitest.Allow("meridian:DescribeCluster", "*")).Fails(t, apitest.Forbidden, "DescribeStatus", nil)
		region.Kill(1)
		region.Kill(2)
		time.Sleep(time.Minute) // On the simulated clock, this lets the remaining node's lease expire.
		wantMembers(h, 1)
	})
}
