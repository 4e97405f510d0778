package api

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

const describedKeys = "Users.User[].AccessKeys.AccessKey[]."

// DescribeUsers lists each user's policies and access keys, page by page. For each access key it reports the latest use
// on any node.
func TestDescribeUsersPagesAndLastUse(t *testing.T) {
	h := newHarness(t, Limits{})
	h.clock.advance(time.Minute)
	created := h.clock.now().Format(wire.TimeLayout)
	ann := h.userNamed(t, "ann")
	bob := h.userNamed(t, "bob")
	ann.may(t, allow("kms:ListKeys", "*"))
	h.ok(t, "AttachPolicyToUser", ann.named("PolicyName", viewerPolicy, "PolicyType", "System"))

	// Ann calls the first node, and a minute later a second one. Bob never uses his access key.
	elsewhere := ann.onNewNode(t)
	h.clock.advance(time.Minute)
	ann.ok(t, "ListKeys", nil)
	h.clock.advance(time.Minute)
	elsewhere.ok(t, "ListKeys", nil)

	// Add a node that is down, and one that is too old to understand the query. The response must list both in
	// SilentNodes, and the older node must be asked only once.
	silent, queries := h.addIncompletePeers(access.Topic, "AccessKeyIDs")
	r := h.ok(t, "DescribeUsers", params{"MaxItems": "100"})
	wantTexts(t, r, "Users.User[].Policies.Policy[].PolicyName", "ann", viewerPolicy)
	wantTexts(t, r, "Users.User[].Policies.Policy[].PolicyType", "Custom", "System")
	wantTexts(t, r, describedKeys+"AccessKeyId", ann.accessKey, bob.accessKey)
	wantTexts(t, r, describedKeys+"LastUsedDate", h.clock.now().Format(wire.TimeLayout), "")
	wantTexts(t, r, describedKeys+"KnownSince", created, created)
	wantTexts(t, r, "SilentNodes.NodeId[]", silent...)
	if queries() != 1 {
		t.Errorf("another node got %d queries, want 1", queries())
	}
	r.omits(t, ann.secret)

	// A page has MaxItems users, and MaxItems may be at most 100.
	r = h.ok(t, "DescribeUsers", params{"MaxItems": "1"})
	wantTexts(t, r, "Users.User[].UserName", "ann")
	wantTexts(t, r, "IsTruncated", "true")
	r = h.ok(t, "DescribeUsers", params{"MaxItems": "1", "Marker": r.text("Marker")})
	wantTexts(t, r, "Users.User[].UserName", "bob")
	wantTexts(t, r, "IsTruncated", "false")
	h.fails(t, protocol.CodeInvalidParameter, "DescribeUsers", params{"MaxItems": "101"})
}

// DescribeUsers lists at most ten of a user's access keys: first the permanent one, then the temporary ones, newest
// first. AccessKeyCount includes the unlisted access keys, but not expired ones.
func TestDescribeUsersShowsTenAccessKeys(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	// This access key expires before the first listing.
	u.newAccessKey(t, "DurationSeconds", "1")
	want := []string{u.accessKey}
	for count := 2; count <= 11; count++ {
		h.clock.advance(time.Minute)
		want = slices.Insert(want, 1, u.newAccessKey(t, "DurationSeconds", "3600").accessKey)
		r := h.ok(t, "DescribeUsers", nil)
		wantTexts(t, r, describedKeys+"AccessKeyId", want[:min(count, 10)]...)
		wantTexts(t, r, "Users.User[].AccessKeyCount", fmt.Sprint(count))
	}
}

// The caller may not read ann's policies, bob's access keys, or the last use of cyd's access key. DescribeUsers omits
// exactly those parts, and names the missing permission in each user's field Withheld.
func TestDescribeUsersWithholdsWhatTheCallerMayNotReadOfEachUser(t *testing.T) {
	h := newHarness(t, Limits{})
	var users []*harness
	for _, name := range []string{"ann", "bob", "cyd"} {
		u := h.userNamed(t, name)
		u.may(t, allow("ram:*", "*"), deny("ram:ListPoliciesForUser", ramARN+"user/ann"),
			deny("ram:ListAccessKeys", ramARN+"user/bob"), deny("ram:GetAccessKeyLastUsed", ramARN+"user/cyd"))
		u.ok(t, "ListUsers", nil)
		users = append(users, u)
	}
	now := h.clock.now().Format(wire.TimeLayout)
	r := users[0].ok(t, "DescribeUsers", nil)
	wantTexts(t, r, "Users.User[].Withheld.Permission[]",
		"ram:ListPoliciesForUser", "ram:ListAccessKeys", "ram:GetAccessKeyLastUsed")
	wantTexts(t, r, "Users.User[].Policies.Policy[].PolicyName", "bob", "cyd")
	wantTexts(t, r, "Users.User[].AccessKeyCount", "1", "0", "1")
	wantTexts(t, r, describedKeys+"AccessKeyId", users[0].accessKey, users[2].accessKey)
	wantTexts(t, r, describedKeys+"LastUsedDate", now, "")
	wantTexts(t, r, describedKeys+"KnownSince", now, "")
}
