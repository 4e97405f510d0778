package api

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// The node remembers at most two request nonces for each user. After one call with each of a user's two access keys,
// both access keys are throttled. Another user is not.
func TestAccessKeysOfAUserShareOneNonceLimit(t *testing.T) {
	h := newHarness(t, Limits{})
	first := h.newUser(t)
	other := h.newUser(t)
	second := first.newAccessKey(t)
	h.server.nonces.PerKey = 2
	first.ok(t, "GetCallerIdentity", nil)
	second.ok(t, "GetCallerIdentity", nil)
	for _, u := range []*harness{first, second} {
		u.failsSaying(t, protocol.CodeRejectedThrottling, "user "+u.user, "GetCallerIdentity", nil)
	}
	other.ok(t, "GetCallerIdentity", nil)
}

func TestRateLimitCoversOneKindOfCallForAllAccessKeysOfAUser(t *testing.T) {
	h := newHarness(t, Limits{})
	first := h.newUser(t, allow("kms:*", "*"))
	other := h.newUser(t, allow("kms:*", "*"))
	second := first.newAccessKey(t)
	calls := map[string]string{"SymmetricRate": "Encrypt", "AsymmetricRate": "AsymmetricSign", "KeyMakingRate": "CreateKey"}
	requests := map[string]params{}
	for _, action := range calls {
		requests[action] = fixtures[action](t, h)
	}
	for rate, action := range calls {
		p := requests[action]

		// The highest rate that can be set is a million calls a second.
		h.fails(t, protocol.CodeInvalidParameter, "RestrictUser", first.named(rate, "1000001"))
		h.ok(t, "RestrictUser", first.named(rate, "1000000"))
		first.ok(t, action, p)

		// At two calls a second, the user's two access keys can make one call each.
		h.ok(t, "RestrictUser", first.named(rate, "2"))
		first.ok(t, action, p)
		second.ok(t, action, p)
		r := first.fails(t, protocol.CodeRejectedThrottling, action, p)
		if r.status != 429 || !strings.Contains(r.message(), "is limited to 2") {
			t.Errorf("got %d %s, want 429 with the limit", r.status, r.raw)
		}
		if got := r.header.Get("Retry-After"); got != "1" {
			t.Errorf("Retry-After is %q, want 1", got)
		}

		// Other users, and other kinds of calls, are not limited.
		for anyAction, p := range requests {
			other.ok(t, anyAction, p)
			if anyAction != action {
				first.ok(t, anyAction, p)
			}
		}
		first.ok(t, "ListKeys", nil)

		// Half a second allows one more call, and a rate of 0 removes the limit.
		h.clock.advance(time.Second / 2)
		second.ok(t, action, p)
		second.fails(t, protocol.CodeRejectedThrottling, action, p)
		h.ok(t, "RestrictUser", first.named(rate, "0"))
		first.ok(t, action, p)
	}
}
