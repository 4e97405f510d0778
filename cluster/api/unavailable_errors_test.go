package api

import (
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

func TestUnavailableNodeGivesItsReason(t *testing.T) {
	h := newHarness(t, Limits{})
	for want, err := range map[string]error{
		"it has no contact with a leader": node.ErrUnavailable,
		"it is behind the leader":         &nodeerr.UnavailableError{Reason: "it is behind the leader"},
	} {
		h.readErr = err
		if r := h.fails(t, protocol.CodeServiceUnavailableTemporary, "ListKeys", nil); !strings.Contains(r.raw, want) {
			t.Errorf("got %s, want the reason %q", r.raw, want)
		}
	}
}

func TestRequestIDOfA503LeadsToItsCause(t *testing.T) {
	for cause, breakNode := range map[string]func(*harness){
		"it has no contact with a leader": func(h *harness) { h.readErr = node.ErrUnavailable },
		// The node rejects these requests before it authenticates them.
		"its clock is wrong": func(h *harness) { h.server.clock.problem.Store(new("its clock is wrong")) },
	} {
		t.Run(cause, func(t *testing.T) {
			h := newHarness(t, Limits{})
			breakNode(h)
			replies := []reply{
				h.call(t, "DescribeKey", params{"KeyId": "alias/" + misplacedSecret}),
				h.callAWS(t, "DescribeKey", fields{"KeyId": "alias/" + misplacedSecret}),
			}
			h.readErr = nil
			h.server.clock.problem.Store(nil)
			for _, r := range replies {
				recorded := auditRecordsOf(t, h.server, r)[0].Problem
				if !strings.Contains(recorded, cause) {
					t.Errorf("%s is recorded with the problem %q, want %q", r.raw, recorded, cause)
				}
				explained := h.explain(t, r)
				explained.has(t, params{
					"RefusedWith": protocol.CodeServiceUnavailableTemporary, "Action": "DescribeKey", "Problem": recorded,
				})
				explained.omits(t, misplacedSecret)
			}
		})
	}
}

func TestFloodOf503sEvictsNoDenial(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	denial := h.newUser(t).fails(t, forbidden, "ListKeys", nil)
	h.server.clock.problem.Store(new("its clock is wrong"))
	oldest := h.call(t, "ListKeys", nil)
	var newest reply
	for range access.MaxRejections {
		newest = h.call(t, "ListKeys", nil)
	}
	h.server.clock.problem.Store(nil)
	h.explain(t, denial).has(t, params{"RefusedWith": forbidden})
	h.explain(t, newest).has(t, params{"RefusedWith": protocol.CodeServiceUnavailableTemporary})
	h.fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": oldest.text("RequestId")})
}
