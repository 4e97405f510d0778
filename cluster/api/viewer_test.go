package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/policycatalog"
	"meridian/cluster/api/protocol"
	"meridian/cluster/clustertest"
	"meridian/store"
)

const viewerPolicy = "MeridianViewerAccess"

func (h *harness) newViewer(tb testing.TB) *harness {
	tb.Helper()
	u := h.newUser(tb)
	h.ok(tb, "AttachPolicyToUser", u.named("PolicyName", viewerPolicy, "PolicyType", "System"))
	return u
}

func TestViewerOnlyReads(t *testing.T) {
	document := policycatalog.SystemPolicy(viewerPolicy).Default().Document
	viewer, err := policycatalog.ParsePolicy(viewerPolicy, document)
	if err != nil {
		t.Fatal(err)
	}
	needed := strings.Fields(`DescribeStatus DescribeKeyring DescribeFeatureLevel GetTransportKey ListTrustedRegions
		SearchKeys DescribeKeyUse DescribeKeyReplicas ListKeyUsers DescribeUsers SearchAuditTrail ExplainRefusal`)
	for _, a := range protocol.Actions() {
		mayNot := a.Kind != protocol.KindRead || a.Name == protocol.ActionSaveBackup
		for _, need := range a.Permissions {
			allowed := viewer.AllowsAction(need.Action)
			if allowed && mayNot || !allowed && slices.Contains(needed, a.Name) {
				t.Errorf("%s allows %s of %s: %v", viewerPolicy, need.Action, a.Name, allowed)
			}
		}
	}
	if level := access.SystemPolicyLevel(viewerPolicy); level != store.PolicyLevel {
		t.Errorf("the policy can be attached at level %d, where older builds do not have it", level)
	}
}

func TestDescribeStatus(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := realRegion(t, 3)
		h.server = servers[0]
		viewer := h.newViewer(t)
		expect := func(caller *harness, answering int) {
			t.Helper()
			r := caller.ok(t, "DescribeStatus", nil)
			var got protocol.RegionStatus
			if err := json.Unmarshal([]byte(r.text("Status")), &got); err != nil {
				t.Fatal(err)
			}
			if got.Status == nil || got.Status.Applied == 0 || len(got.Members) != 3 {
				t.Fatalf("incomplete status: %s", r.raw)
			}
			for i, m := range got.Members {
				answers := m.Status != nil && m.Status.NodeID == m.ID
				if answers != (i < answering) || answers != (m.Error == "") {
					t.Errorf("member %s, with the first %d running: %+v", m.ID, answering, m)
				}
			}
			if strings.Contains(r.raw, testSecret) || strings.Contains(r.raw, viewer.secret) {
				t.Error("the status contains a secret")
			}
		}
		expect(viewer, 3)
		h.newUser(t, allow("meridian:DescribeCluster", "*")).fails(t, forbidden, "DescribeStatus", nil)
		region.Kill(1)
		region.Kill(2)
		time.Sleep(time.Minute) // on the simulated clock: the lease of the remaining node ends
		expect(h, 1)
	})
}
