package actions_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storetest/tier"
)

// addKeysWithLargePolicies adds n keys whose aliases start with "large". Each gets a policy with the given statement
// and about 28 KiB of padding. SearchKeys parses about 128 KiB of policies in one read of the store, which is five of
// these policies.
func addKeysWithLargePolicies(t *testing.T, h *apitest.Harness, n int, statement string) (keys []string) {
	t.Helper()
	padding := apitest.Allow("kms:Decrypt", "*", apitest.Whom("root"), apitest.ForApp(strings.Repeat("x", 1000)))
	statements := append(slices.Repeat([]string{padding}, 25), statement)
	for i := range n {
		key := namedKey(t, h, "pay", fmt.Sprint("large-", i))
		h.SetKeyPolicy(t, key, statements...)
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
	h := apitest.NewHarness(t, api.Limits{})
	named := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"))
	lister := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"))
	viewer := h.NewViewer(t)
	namedKey(t, h, "pay", "small")
	_, fewest := viewer.CountViews(t, "SearchKeys", params{"Text": "small"})
	keys := addKeysWithLargePolicies(t, h, 11, apitest.Allow("kms:*", "*", apitest.Whom("user/"+named.User)))
	h.Again = func() {} // makes each read run twice, as on a node whose first read was stale

	for name, caller := range map[string]*apitest.Harness{"a viewer": viewer, "a user in the key policies": named} {
		// At five policies per step, a page of 5, 6 or 11 keys takes 1, 2 or 3 steps to build.
		for size, rowSteps := range map[int]int{5: 1, 6: 2, 11: 3} {
			r, views := caller.CountViews(t, "SearchKeys", params{"Text": "large", "PageSize": fmt.Sprint(size)})
			apitest.WantTexts(t, r, foundKeys, keys[:size]...)
			apitest.WantTexts(t, r, "Keys.Key[].AliasCount", slices.Repeat([]string{"1"}, size)...)
			apitest.WantTexts(t, r, "TotalCount", "11")
			// The baseline (the variable fewest) already includes one step for the scan and one for the page. Scanning
			// 11 large policies takes two more.
			if want := fewest + 2 + rowSteps - 1; views != want {
				t.Errorf("a page of %d keys for %s takes %d views, want %d", size, name, views, want)
			}
		}
	}

	// The key policies do not name this user, so they cannot give it a permission, and SearchKeys need not parse them.
	// Its search for the large keys must take no more read transactions than a search that matches nothing.
	_, want := lister.CountViews(t, "SearchKeys", params{"Text": "absent"})
	r, views := lister.CountViews(t, "SearchKeys", params{"Text": "large"})
	if views != want || r.Number("TotalCount") != 0 {
		t.Errorf("a search for hidden keys takes %d views, want %d: %s", views, want, r.Raw)
	}
}

// addKeyUsers adds n users who may use every key, and returns their names in order.
func addKeyUsers(t *testing.T, h *apitest.Harness, prefix string, n int) (names []string) {
	t.Helper()
	for i := range n {
		name := fmt.Sprintf("%s%02d", prefix, i)
		h.OK(t, "CreateUser", params{"UserName": name})
		h.OK(t, "AttachPolicyToUser",
			params{"UserName": name, "PolicyName": "AliyunKMSCryptoUserAccess", "PolicyType": "System"})
		names = append(names, name)
	}
	return names
}

// ListKeyUsers opens a new view of the state (a read transaction) for every ten users, so that it never holds one for
// long. So 10, 11 and 21 users take one, two and three steps, and each user must be listed once.
func TestListKeyUsersEvaluatesTenUsersInAStep(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	question := params{"KeyId": h.NewKey(t)}
	_, fewest := h.CountViews(t, "ListKeyUsers", question)
	var names []string
	for i, tt := range []struct{ added, steps int }{{10, 1}, {1, 2}, {10, 3}} {
		names = append(names, addKeyUsers(t, h, fmt.Sprint("u", i), tt.added)...)
		h.Again = func() {} // makes each read run twice, as on a node whose first read was stale
		r, views := h.CountViews(t, "ListKeyUsers", question)
		h.Again = nil
		apitest.WantTexts(t, r, "Users.User[].UserName", names...)
		if want := fewest + tt.steps - 1; views != want {
			t.Errorf("%d users take %d views, want %d", len(names), views, want)
		}
	}
}

// With eleven users, ListKeyUsers needs two reads of the store. Between them, the alias is pointed at a key that nobody
// may use. The response must describe only that key, with no users left over from the first read.
func TestListKeyUsersStartsAgainIfTheAliasMoves(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	namedKey(t, h, "pay", "pay")
	closed := h.NewKey(t)
	h.SetKeyPolicy(t, closed, apitest.Deny("kms:*", "*", apitest.Whom("root")))
	addKeyUsers(t, h, "u", 11)
	h.Between = func() {
		h.Between = nil
		h.OK(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": closed})
	}
	r := h.OK(t, "ListKeyUsers", params{"KeyId": "alias/pay"})
	apitest.WantTexts(t, r, "KeyId", closed)
	apitest.WantTexts(t, r, "TotalCount", "0")
}

// With this many keys and users, SearchKeys and ListKeyUsers need several read transactions. If the request is canceled
// during the first, they must fail without opening another.
func TestReadsInStepsStopWhenTheCallerHasGone(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	addKeyUsers(t, h, "u", 11)
	h.AddKeys(t, 1001)
	style := apitest.RequestStyle{Method: http.MethodPost}
	for action, p := range map[string]params{"SearchKeys": {"Text": "key"}, "ListKeyUsers": {"KeyId": "alias/key-0"}} {
		ctx, cancel := context.WithCancel(t.Context())
		h.Between = cancel // runs after the first read transaction
		var r apitest.Reply
		steps := h.StepsOf(func() { r = h.Serve(t, h.Server, style, h.Request(style, action, p).WithContext(ctx)) })
		if r.Code == "" || len(steps) != 1 {
			t.Errorf("%s was canceled after its first step, but took the steps %q and returned %.200s; want one step and an error",
				action, steps, r.Raw)
		}
	}
}
