package api_test

import (
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

func TestUnavailableNodeGivesItsReason(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for want, err := range map[string]error{
		"it has no contact with a leader": node.ErrUnavailable,
		"it is behind the leader":         &nodeerr.UnavailableError{Reason: "it is behind the leader"},
	} {
		h.ReadErr = err
		if r := h.Fails(t, protocol.CodeServiceUnavailableTemporary, "ListKeys", nil); !strings.Contains(r.Raw, want) {
			t.Errorf("got %s, want the reason %q", r.Raw, want)
		}
	}
}

func TestRequestIDOfA503LeadsToItsCause(t *testing.T) {
	for cause, breakNode := range map[string]func(*apitest.Harness){
		"it has no contact with a leader": func(h *apitest.Harness) { h.ReadErr = node.ErrUnavailable },
		// The node rejects these requests before it authenticates them.
		"its clock is wrong": func(h *apitest.Harness) { h.Server.SetClockProblem(new("its clock is wrong")) },
	} {
		t.Run(cause, func(t *testing.T) {
			h := apitest.NewHarness(t, api.Limits{})
			breakNode(h)
			replies := []apitest.Reply{
				h.Call(t, "DescribeKey", params{"KeyId": "alias/" + apitest.MisplacedSecret}),
				h.CallAWS(t, "DescribeKey", apitest.Fields{"KeyId": "alias/" + apitest.MisplacedSecret}),
			}
			h.ReadErr = nil
			h.Server.SetClockProblem(nil)
			for _, r := range replies {
				recorded := apitest.AuditRecordsOf(t, h.Server, r)[0].Problem
				if !strings.Contains(recorded, cause) {
					t.Errorf("%s is recorded with the problem %q, want %q", r.Raw, recorded, cause)
				}
				explained := h.Explain(t, r)
				explained.Has(t, params{
					"RefusedWith": protocol.CodeServiceUnavailableTemporary, "Action": "DescribeKey", "Problem": recorded,
				})
				explained.Omits(t, apitest.MisplacedSecret)
			}
		})
	}
}

func TestFloodOf503sEvictsNoDenial(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	denial := h.NewUser(t).Fails(t, apitest.Forbidden, "ListKeys", nil)
	h.Server.SetClockProblem(new("its clock is wrong"))
	oldest := h.Call(t, "ListKeys", nil)
	var newest apitest.Reply
	for range access.MaxRejections {
		newest = h.Call(t, "ListKeys", nil)
	}
	h.Server.SetClockProblem(nil)
	h.Explain(t, denial).Has(t, params{"RefusedWith": apitest.Forbidden})
	h.Explain(t, newest).Has(t, params{"RefusedWith": protocol.CodeServiceUnavailableTemporary})
	h.Fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": oldest.Text("RequestId")})
}
