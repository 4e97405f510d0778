package users_test

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// The node remembers at most two request nonces for each user. After one call with each of a user's two access keys,
// both access keys are throttled. Another user is not.
func TestAccessKeysOfAUserShareOneNonceLimit(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	first := h.NewUser(t)
	other := h.NewUser(t)
	second := first.NewAccessKey(t)
	h.Server.Parts().Nonces.PerKey = 2
	first.OK(t, "GetCallerIdentity", nil)
	second.OK(t, "GetCallerIdentity", nil)
	for _, u := range []*apitest.Harness{first, second} {
		u.FailsSaying(t, protocol.CodeRejectedThrottling, "user "+u.User, "GetCallerIdentity", nil)
	}
	other.OK(t, "GetCallerIdentity", nil)
}

func TestRateLimitCoversOneKindOfCallForAllAccessKeysOfAUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	first := h.NewUser(t, apitest.Allow("kms:*", "*"))
	other := h.NewUser(t, apitest.Allow("kms:*", "*"))
	second := first.NewAccessKey(t)
	calls := map[string]string{"SymmetricRate": "Encrypt", "AsymmetricRate": "AsymmetricSign", "KeyMakingRate": "CreateKey"}
	requests := map[string]params{}
	for _, action := range calls {
		requests[action] = apitest.Fixtures[action](t, h)
	}
	for rate, action := range calls {
		p := requests[action]

		// The highest rate that can be set is a million calls a second.
		h.Fails(t, protocol.CodeInvalidParameter, "RestrictUser", first.Named(rate, "1000001"))
		h.OK(t, "RestrictUser", first.Named(rate, "1000000"))
		first.OK(t, action, p)

		// At two calls a second, the user's two access keys can make one call each.
		h.OK(t, "RestrictUser", first.Named(rate, "2"))
		first.OK(t, action, p)
		second.OK(t, action, p)
		r := first.Fails(t, protocol.CodeRejectedThrottling, action, p)
		if r.Status != 429 || !strings.Contains(r.Message(), "is limited to 2") {
			t.Errorf("got %d %s, want 429 with the limit", r.Status, r.Raw)
		}
		if got := r.Header.Get("Retry-After"); got != "1" {
			t.Errorf("Retry-After is %q, want 1", got)
		}

		// Other users, and other kinds of calls, are not limited.
		for anyAction, p := range requests {
			other.OK(t, anyAction, p)
			if anyAction != action {
				first.OK(t, anyAction, p)
			}
		}
		first.OK(t, "ListKeys", nil)

		// Half a second allows one more call, and a rate of 0 removes the limit.
		h.Clock.Advance(time.Second / 2)
		second.OK(t, action, p)
		second.Fails(t, protocol.CodeRejectedThrottling, action, p)
		h.OK(t, "RestrictUser", first.Named(rate, "0"))
		first.OK(t, action, p)
	}
}
