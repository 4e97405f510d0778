package api

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
)

func TestAccessKeysOfAUserHaveOneShare(t *testing.T) {
	h := newHarness(t, Limits{})
	first, other := h.newUser(t), h.newUser(t)
	second := first.newAccessKey(t)
	h.server.nonces.PerKey = 2
	first.ok(t, "GetCallerIdentity", nil)
	second.ok(t, "GetCallerIdentity", nil)
	for _, u := range []*harness{first, second} {
		if r := u.fails(t, protocol.CodeRejectedThrottling, "GetCallerIdentity", nil); !strings.Contains(r.message(), "user "+u.user) {
			t.Errorf("GetCallerIdentity returned %s; want the message to contain %q", r.raw, "user "+u.user)
		}
	}
	other.ok(t, "GetCallerIdentity", nil)
}

func TestRates(t *testing.T) {
	h := newHarness(t, Limits{})
	first, other := h.newUser(t, allow("kms:*", "*")), h.newUser(t, allow("kms:*", "*"))
	second := first.newAccessKey(t)
	calls := map[string]string{"SymmetricRate": "Encrypt", "AsymmetricRate": "AsymmetricSign", "KeyMakingRate": "CreateKey"}
	requests := map[string]params{}
	for _, action := range calls {
		requests[action] = fixtures[action](t, h)
	}
	for rate, action := range calls {
		p := requests[action]
		h.fails(t, protocol.CodeInvalidParameter, "RestrictUser", first.named(rate, "1000001"))
		h.ok(t, "RestrictUser", first.named(rate, "1000000"))
		first.ok(t, action, p)
		h.ok(t, "RestrictUser", first.named(rate, "2"))
		first.ok(t, action, p)
		second.ok(t, action, p)
		if r := first.fails(t, protocol.CodeRejectedThrottling, action, p); r.status != 429 || r.header.Get("Retry-After") != "1" || !strings.Contains(r.message(), "is limited to 2") {
			t.Errorf(`%s, Retry-After %q; want status 429, r.header.Get("Retry-After") = "1" and the message to `+
				`contain "is limited to 2"`, r.raw, r.header.Get("Retry-After"))
		}
		for unlimited, p := range requests {
			if other.ok(t, unlimited, p); unlimited != action {
				first.ok(t, unlimited, p)
			}
		}
		first.ok(t, "ListKeys", nil)
		h.clock.advance(time.Second / 2)
		second.ok(t, action, p)
		second.fails(t, protocol.CodeRejectedThrottling, action, p)
		h.ok(t, "RestrictUser", first.named(rate, "0"))
		first.ok(t, action, p)
	}
}
