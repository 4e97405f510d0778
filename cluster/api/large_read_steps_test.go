package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"meridian/store/storetest/tier"
)

// countViews makes a call that must succeed. It returns the response, and the number of views (read transactions) that
// the server opened for it.
func (h *harness) countViews(t *testing.T, action string, p params) (r reply, views int) {
	t.Helper()
	h.ok(t, "GetCallerIdentity", nil) // caches the caller's identity, so that loading it is not counted below
	steps := h.stepsOf(func() { r = h.ok(t, action, p) })
	return r, len(steps)
}

// addKeysWithLargePolicies adds n keys whose aliases start with "large". Each gets a policy with the given statement
// and about 28 KiB of padding. SearchKeys parses about 128 KiB of policies in one read of the store, which is five of
// these policies.
func (h *harness) addKeysWithLargePolicies(t *testing.T, n int, statement string) (keys []string) {
	t.Helper()
	padding := allow("kms:Decrypt", "*", whom("root"), forApp(strings.Repeat("x", 1000)))
	statements := append(slices.Repeat([]string{padding}, 25), statement)
	for i := range n {
		key := h.namedKey(t, "pay", fmt.Sprint("large-", i))
		h.setKeyPolicy(t, key, statements...)
		keys = append(keys, key)
	}
	return keys
}

// SearchKeys reads the state in steps, each with its own view (a read transaction), so that it never holds one for
// long. A step parses at most five of these large key policies, both while it scans the keys and while it builds the
// page. The test counts the views, and checks that the results are complete.
func TestSearchKeysBoundsThePoliciesThatAStepParses(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	h := newHarness(t, Limits{})
	named := h.newUser(t, allow("kms:ListKeys", "*"))
	lister := h.newUser(t, allow("kms:ListKeys", "*"))
	viewer := h.newViewer(t)
	h.namedKey(t, "pay", "small")
	_, fewest := viewer.countViews(t, "SearchKeys", params{"Text": "small"})
	keys := h.addKeysWithLargePolicies(t, 11, allow("kms:*", "*", whom("user/"+named.user)))
	h.again = func() {} // makes each read run twice, as on a node whose first read was stale

	for name, caller := range map[string]*harness{"a viewer": viewer, "a user in the key policies": named} {
		// At five policies per step, a page of 5, 6 or 11 keys takes 1, 2 or 3 steps to build.
		for size, rowSteps := range map[int]int{5: 1, 6: 2, 11: 3} {
			r, views := caller.countViews(t, "SearchKeys", params{"Text": "large", "PageSize": fmt.Sprint(size)})
			wantTexts(t, r, foundKeys, keys[:size]...)
			wantTexts(t, r, "Keys.Key[].AliasCount", slices.Repeat([]string{"1"}, size)...)
			wantTexts(t, r, "TotalCount", "11")
			// The baseline (the variable fewest) already includes one step for the scan and one for the page. Scanning
			// 11 large policies takes two more.
			if want := fewest + 2 + rowSteps - 1; views != want {
				t.Errorf("a page of %d keys for %s takes %d views, want %d", size, name, views, want)
			}
		}
	}

	// The key policies do not name this user, so they cannot give it a permission, and SearchKeys need not parse them.
	// Its search for the large keys must take no more read transactions than a search that matches nothing.
	_, want := lister.countViews(t, "SearchKeys", params{"Text": "absent"})
	r, views := lister.countViews(t, "SearchKeys", params{"Text": "large"})
	if views != want || r.number("TotalCount") != 0 {
		t.Errorf("a search for hidden keys takes %d views, want %d: %s", views, want, r.raw)
	}
}

// addKeyUsers adds n users who may use every key, and returns their names in order.
func (h *harness) addKeyUsers(t *testing.T, prefix string, n int) (names []string) {
	t.Helper()
	for i := range n {
		name := fmt.Sprintf("%s%02d", prefix, i)
		h.ok(t, "CreateUser", params{"UserName": name})
		h.ok(t, "AttachPolicyToUser",
			params{"UserName": name, "PolicyName": "AliyunKMSCryptoUserAccess", "PolicyType": "System"})
		names = append(names, name)
	}
	return names
}

// ListKeyUsers opens a new view of the state (a read transaction) for every ten users, so that it never holds one for
// long. So 10, 11 and 21 users take one, two and three steps, and each user must be listed once.
func TestListKeyUsersEvaluatesTenUsersInAStep(t *testing.T) {
	h := newHarness(t, Limits{})
	question := params{"KeyId": h.newKey(t)}
	_, fewest := h.countViews(t, "ListKeyUsers", question)
	var names []string
	for i, tt := range []struct{ added, steps int }{{10, 1}, {1, 2}, {10, 3}} {
		names = append(names, h.addKeyUsers(t, fmt.Sprint("u", i), tt.added)...)
		h.again = func() {} // makes each read run twice, as on a node whose first read was stale
		r, views := h.countViews(t, "ListKeyUsers", question)
		h.again = nil
		wantTexts(t, r, "Users.User[].UserName", names...)
		if want := fewest + tt.steps - 1; views != want {
			t.Errorf("%d users take %d views, want %d", len(names), views, want)
		}
	}
}

// With eleven users, ListKeyUsers needs two reads of the store. Between them, the alias is pointed at a key that nobody
// may use. The response must describe only that key, with no users left over from the first read.
func TestListKeyUsersStartsAgainIfTheAliasMoves(t *testing.T) {
	h := newHarness(t, Limits{})
	h.namedKey(t, "pay", "pay")
	closed := h.newKey(t)
	h.setKeyPolicy(t, closed, deny("kms:*", "*", whom("root")))
	h.addKeyUsers(t, "u", 11)
	h.between = func() {
		h.between = nil
		h.ok(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": closed})
	}
	r := h.ok(t, "ListKeyUsers", params{"KeyId": "alias/pay"})
	wantTexts(t, r, "KeyId", closed)
	wantTexts(t, r, "TotalCount", "0")
}

// With this many keys and users, SearchKeys and ListKeyUsers need several read transactions. If the request is canceled
// during the first, they must fail without opening another.
func TestReadsInStepsStopWhenTheCallerHasGone(t *testing.T) {
	h := newHarness(t, Limits{})
	h.addKeyUsers(t, "u", 11)
	h.addKeys(t, 1001)
	style := requestStyle{method: http.MethodPost}
	for action, p := range map[string]params{"SearchKeys": {"Text": "key"}, "ListKeyUsers": {"KeyId": "alias/key-0"}} {
		ctx, cancel := context.WithCancel(t.Context())
		h.between = cancel // runs after the first read transaction
		var r reply
		steps := h.stepsOf(func() { r = h.send(t, h.server, style, h.request(style, action, p).WithContext(ctx)) })
		if r.code == "" || len(steps) != 1 {
			t.Errorf("%s was canceled after its first step, but took the steps %q and returned %.200s; want one step and an error",
				action, steps, r.raw)
		}
	}
}
