package users_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

const describedKeys = "Users.User[].AccessKeys.AccessKey[]."

// DescribeUsers lists each user's policies and access keys, page by page. For each access key it reports the latest use
// on any node.
func TestDescribeUsersPagesAndLastUse(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.Clock.Advance(time.Minute)
	created := h.Clock.Now().Format(wire.TimeLayout)
	ann := h.UserNamed(t, "ann")
	bob := h.UserNamed(t, "bob")
	ann.May(t, apitest.Allow("kms:ListKeys", "*"))
	h.OK(t, "AttachPolicyToUser", ann.Named("PolicyName", apitest.ViewerPolicy, "PolicyType", "System"))

	// Ann calls the first node, and a minute later a second one. Bob never uses his access key.
	elsewhere := ann.OnNewNode(t)
	h.Clock.Advance(time.Minute)
	ann.OK(t, "ListKeys", nil)
	h.Clock.Advance(time.Minute)
	elsewhere.OK(t, "ListKeys", nil)

	// Add a node that is down, and one that is too old to understand the query. The response must list both in
	// SilentNodes, and the older node must be asked only once.
	silent, queries := h.AddIncompletePeers(access.Topic, "AccessKeyIDs")
	r := h.OK(t, "DescribeUsers", params{"MaxItems": "100"})
	apitest.WantTexts(t, r, "Users.User[].Policies.Policy[].PolicyName", "ann", apitest.ViewerPolicy)
	apitest.WantTexts(t, r, "Users.User[].Policies.Policy[].PolicyType", "Custom", "System")
	apitest.WantTexts(t, r, describedKeys+"AccessKeyId", ann.AccessKey, bob.AccessKey)
	apitest.WantTexts(t, r, describedKeys+"LastUsedDate", h.Clock.Now().Format(wire.TimeLayout), "")
	apitest.WantTexts(t, r, describedKeys+"KnownSince", created, created)
	apitest.WantTexts(t, r, "SilentNodes.NodeId[]", silent...)
	if queries() != 1 {
		t.Errorf("another node got %d queries, want 1", queries())
	}
	r.Omits(t, ann.Secret)

	// A page has MaxItems users, and MaxItems may be at most 100.
	r = h.OK(t, "DescribeUsers", params{"MaxItems": "1"})
	apitest.WantTexts(t, r, "Users.User[].UserName", "ann")
	apitest.WantTexts(t, r, "IsTruncated", "true")
	r = h.OK(t, "DescribeUsers", params{"MaxItems": "1", "Marker": r.Text("Marker")})
	apitest.WantTexts(t, r, "Users.User[].UserName", "bob")
	apitest.WantTexts(t, r, "IsTruncated", "false")
	h.Fails(t, protocol.CodeInvalidParameter, "DescribeUsers", params{"MaxItems": "101"})
}

// DescribeUsers lists at most ten of a user's access keys: first the permanent one, then the temporary ones, newest
// first. AccessKeyCount includes the unlisted access keys, but not expired ones.
func TestDescribeUsersShowsTenAccessKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	// This access key expires before the first listing.
	u.NewAccessKey(t, "DurationSeconds", "1")
	want := []string{u.AccessKey}
	for count := 2; count <= 11; count++ {
		h.Clock.Advance(time.Minute)
		want = slices.Insert(want, 1, u.NewAccessKey(t, "DurationSeconds", "3600").AccessKey)
		r := h.OK(t, "DescribeUsers", nil)
		apitest.WantTexts(t, r, describedKeys+"AccessKeyId", want[:min(count, 10)]...)
		apitest.WantTexts(t, r, "Users.User[].AccessKeyCount", fmt.Sprint(count))
	}
}

// The caller may not read ann's policies, bob's access keys, or the last use of cyd's access key. DescribeUsers omits
// exactly those parts, and names the missing permission in each user's field Withheld.
func TestDescribeUsersWithholdsWhatTheCallerMayNotReadOfEachUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	var users []*apitest.Harness
	for _, name := range []string{"ann", "bob", "cyd"} {
		u := h.UserNamed(t, name)
		u.May(t, apitest.Allow("ram:*", "*"), apitest.Deny("ram:ListPoliciesForUser", apitest.RAMARN+"user/ann"),
			apitest.Deny("ram:ListAccessKeys", apitest.RAMARN+"user/bob"), apitest.Deny("ram:GetAccessKeyLastUsed",
				apitest.RAMARN+"user/cyd"))
		u.OK(t, "ListUsers", nil)
		users = append(users, u)
	}
	now := h.Clock.Now().Format(wire.TimeLayout)
	r := users[0].OK(t, "DescribeUsers", nil)
	apitest.WantTexts(t, r, "Users.User[].Withheld.Permission[]",
		"ram:ListPoliciesForUser", "ram:ListAccessKeys", "ram:GetAccessKeyLastUsed")
	apitest.WantTexts(t, r, "Users.User[].Policies.Policy[].PolicyName", "bob", "cyd")
	apitest.WantTexts(t, r, "Users.User[].AccessKeyCount", "1", "0", "1")
	apitest.WantTexts(t, r, describedKeys+"AccessKeyId", users[0].AccessKey, users[2].AccessKey)
	apitest.WantTexts(t, r, describedKeys+"LastUsedDate", now, "")
	apitest.WantTexts(t, r, describedKeys+"KnownSince", now, "")
}
