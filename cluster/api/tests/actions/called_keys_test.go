package actions_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

const waitingPeriod = 30 * 24 * time.Hour // of Harness.MoveTo

// rejectedCallsOf returns how many rejected calls the node reports for a key.
func rejectedCallsOf(h *apitest.Harness, key string) int64 {
	for _, k := range h.Server.CalledKeys() {
		if k.KeyID == key {
			return k.Calls
		}
	}
	return 0
}

func wantRejectedCalls(t *testing.T, h *apitest.Harness, key string, want int64) {
	t.Helper()
	if got := rejectedCallsOf(h, key); got != want {
		t.Errorf("the node reports %d rejected calls, want %d", got, want)
	}
}

// Every cryptographic request of both APIs counts once, and each item or row of a batch counts.
func TestEveryPathReportsADeletedKey(t *testing.T) {
	tier.Slow(t)
	r := newGuardRegion(t)
	try := func(guard guardCase, skips func(guardedPath) bool) {
		for _, path := range slices.DeleteFunc(allGuardedPaths(), skips) {
			key := r.guarded[path.key]["$KEY"]
			before := rejectedCallsOf(r.Harness, key)
			r.check(t, r.caller, path, guard)
			want := int64(1)
			if path.action == "GetPublicKey" { // a read
				want = 0
			} else if !path.isAWS && takesItems(apitest.Entry(path.action)) {
				want = 2
			}
			if got := rejectedCallsOf(r.Harness, key) - before; got != want {
				t.Errorf("%s: %s %s (AWS: %t) counts as %d calls, want %d",
					guard.name, path.action, path.variant, path.isAWS, got, want)
			}
		}
	}
	for _, key := range r.guarded {
		r.MoveTo(t, key["$KEY"], "Disabled")
		r.MoveTo(t, key["$KEY"], "PendingDeletion")
	}
	pending := guardCase{name: "pending", code: protocol.CodeRejectedPendingDeletion, awsCode: apitest.AWSInvalidState}
	try(pending, func(guardedPath) bool { return false })

	r.Clock.Advance(waitingPeriod)
	for _, key := range r.guarded {
		r.Destroy(t, key["$KEY"])
	}
	deleted := guardCase{name: "deleted", code: protocol.CodeForbiddenKeyNotFound, awsCode: "NotFoundException"}
	try(deleted, func(p guardedPath) bool { return p.request["KeyId"] == "$ALIAS" }) // a deleted key has no alias
}

func TestCalledKeyIsReportedFor24Hours(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	decrypt := params{"CiphertextBlob": h.Encrypt(t, key, "hello")}
	h.MoveTo(t, key, "PendingDeletion")
	purgeAt := h.Clock.Now().Add(waitingPeriod + store.UndeleteWindow)
	h.Fails(t, protocol.CodeRejectedPendingDeletion, "Decrypt", decrypt)
	h.Clock.Advance(time.Hour)
	h.Fails(t, protocol.CodeRejectedPendingDeletion, "Decrypt", decrypt)
	want := []protocol.CalledKey{
		{KeyID: key, Region: apitest.RegionID, Calls: 2, LastCall: h.Clock.Now(), PurgeAt: purgeAt},
	}
	h.Clock.Advance(24*time.Hour - time.Second)
	if diff := cmp.Diff(want, h.Server.CalledKeys()); diff != "" {
		t.Errorf("a second before the end (-want +got):\n%s", diff)
	}
	h.Clock.Advance(time.Second)
	wantRejectedCalls(t, h, key, 0)
	if calls := h.OK(t, "DescribeKeyUse", params{"KeyId": key}).Body["Calls"]; fmt.Sprint(calls) != "1" {
		t.Errorf("the key has %v uses, want only its encryption", calls)
	}
}

func TestUndeletionEndsTheReportOfACalledKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingDeletion")
	encrypt := params{"KeyId": key, "Plaintext": "AA=="}
	h.Fails(t, protocol.CodeRejectedPendingDeletion, "Encrypt", encrypt)
	h.OK(t, "CancelKeyDeletion", params{"KeyId": key})
	h.Clock.Advance(time.Second)
	h.MoveTo(t, key, "PendingDeletion") // before the node has noticed the undeletion
	wantRejectedCalls(t, h, key, 0)

	h.Fails(t, protocol.CodeRejectedPendingDeletion, "Encrypt", encrypt)
	wantRejectedCalls(t, h, key, 1)
	h.OK(t, "CancelKeyDeletion", params{"KeyId": key})
	wantRejectedCalls(t, h, key, 0)
}

// The report outlasts the waiting period, and delays neither the deletion nor the purge.
func TestPurgeEndsTheReportOfACalledKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	encrypt := params{"KeyId": key, "Plaintext": "AA=="}
	h.MoveTo(t, key, "PendingDeletion")
	h.Clock.Advance(waitingPeriod)
	h.Fails(t, protocol.CodeRejectedPendingDeletion, "Encrypt", encrypt)
	h.Destroy(t, key)
	wantRejectedCalls(t, h, key, 1)

	h.Clock.Advance(store.UndeleteWindow)
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "Encrypt", encrypt)
	now := h.Clock.Now()
	want := []protocol.CalledKey{
		{KeyID: key, Region: apitest.RegionID, Calls: 1, LastCall: now, PurgeAt: now, Deleted: true},
	}
	if diff := cmp.Diff(want, h.Server.CalledKeys()); diff != "" {
		t.Errorf("before the purge (-want +got):\n%s", diff)
	}
	id, _ := crypto.ParseKeyID(key)
	purge := &storepb.PurgeKeys{KeyIds: [][]byte{id[:]}}
	h.MustPropose(t, &storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: purge}})
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "Encrypt", encrypt)
	wantRejectedCalls(t, h, key, 0)
}

func TestOnlyCryptographicCallsOfDeletedKeysAreReported(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	pending := h.KeyIn(t, "PendingDeletion")
	h.Fails(t, protocol.CodeRejectedPendingDeletion, "CreateKeyVersion", params{"KeyId": pending})
	h.Fails(t, protocol.CodeRejectedPendingDeletion, "Encrypt",
		params{"KeyId": pending, "Plaintext": "AA==", "DryRun": "true"})
	h.Fails(t, protocol.CodeRejectedDisabled, "Encrypt", params{"KeyId": h.KeyIn(t, "Disabled"), "Plaintext": "AA=="})
	if got := h.Server.CalledKeys(); len(got) > 0 {
		t.Errorf("the node reports %v, want nothing", got)
	}
}

// Authorization ignores the tags and the policy of a deleted key, so the error's code does not show who was permitted.
func TestOnlyPermittedCallersOfADeletedKeyAreReported(t *testing.T) {
	t.Run("pending", func(t *testing.T) { checkPermittedCallers(t, false) })
	t.Run("deleted", func(t *testing.T) { checkPermittedCallers(t, true) })
}

func checkPermittedCallers(t *testing.T, isDeleted bool) {
	const denied = apitest.Forbidden
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	decrypt := params{"CiphertextBlob": h.Encrypt(t, key, "hello")}
	h.OK(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"app","TagValue":"pay"}]`})
	byTag := h.NewUser(t, apitest.Allow("kms:Decrypt", "*", apitest.When("StringEquals", "kms:tag/app", "pay")))
	byKeyPolicy := h.NewUser(t)
	barred := h.NewUser(t, apitest.Allow("*", "*"))
	h.SetKeyPolicy(t, key,
		apitest.Allow("kms:Decrypt", "*", apitest.Whom("user/"+byKeyPolicy.User)),
		apitest.Deny("kms:*", "*", apitest.Whom("user/"+barred.User)),
	)
	callers := []struct {
		name                      string
		user                      *apitest.Harness
		whilePending, onceDeleted string
		counts                    int64
	}{
		{"by tag", byTag, protocol.CodeRejectedPendingDeletion, denied, 1},
		{"by key policy", byKeyPolicy, protocol.CodeRejectedPendingDeletion, denied, 1},
		{"denied by key policy", barred, denied, protocol.CodeForbiddenKeyNotFound, 0},
		{"without a policy", h.NewUser(t), denied, denied, 0},
	}
	h.MoveTo(t, key, "PendingDeletion")
	if isDeleted {
		h.Clock.Advance(waitingPeriod)
		h.Destroy(t, key)
	}
	for _, c := range callers {
		code := c.whilePending
		if isDeleted {
			code = c.onceDeleted
		}
		before := rejectedCallsOf(h, key)
		c.user.Fails(t, code, "Decrypt", decrypt)
		if got := rejectedCallsOf(h, key) - before; got != c.counts {
			t.Errorf("%s: the call counts %d times, want %d", c.name, got, c.counts)
		}
	}
}

func TestNodeKeepsTheCalledKeysThatAreLostFirst(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	call := func(key string) {
		h.Fails(t, protocol.CodeRejectedPendingDeletion, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="})
	}
	var keys []string // the first is lost first
	for range protocol.MaxCalledKeys + 2 {
		h.Clock.Advance(time.Second)
		keys = append(keys, h.KeyIn(t, "PendingDeletion"))
	}
	latest := keys[len(keys)-1]
	for _, key := range slices.Backward(keys) {
		call(key)
	}
	call(latest)
	var got []string
	for _, k := range h.Server.CalledKeys() {
		got = append(got, k.KeyID)
	}
	want := slices.Sorted(slices.Values(keys[:protocol.MaxCalledKeys]))
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(got))); diff != "" {
		t.Errorf("the reported keys differ (-want +got):\n%s", diff)
	}

	h.Clock.Advance(protocol.CalledKeyWindow) // expired keys make room
	call(latest)
	wantRejectedCalls(t, h, latest, 1)
}

// The primary region's ciphertext gets another error once the replica is deleted. The steps that undo the deletion are
// those that the command line prints.
func TestDeletedReplicaIsReported(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	decrypt := params{"CiphertextBlob": a.Encrypt(t, key, "hello")}
	a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": b.ID})
	a.OK(t, "ScheduleKeyDeletion", apitest.With(apitest.Everywhere(key), "PendingWindowInDays", "30"))
	a.CatchUp(t)
	a.Clock.Advance(waitingPeriod)
	b.Clock.At.Store(a.Clock.At.Load())
	b.Destroy(t, key)
	a.Destroy(t, key)
	b.Fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", decrypt)
	want := []protocol.CalledKey{{
		KeyID: key, Region: b.ID, Calls: 1, LastCall: b.Clock.Now(), PurgeAt: b.Clock.Now().Add(store.UndeleteWindow),
		Deleted: true, Scope: protocol.DeletedEverywhere, PrimaryRegion: a.ID,
	}}
	if diff := cmp.Diff(want, b.Server.CalledKeys()); diff != "" {
		t.Errorf("the report differs (-want +got):\n%s", diff)
	}
	a.OK(t, "UndeleteKey", params{"KeyId": key})
	b.OK(t, "UndeleteKey", params{"KeyId": key})
	a.OK(t, "KeepKeyDisabled", apitest.Everywhere(key))
	a.OK(t, "EnableKey", apitest.Everywhere(key))
	b.OK(t, "EnableKey", params{"KeyId": key, "Scope": "region"})
	b.OK(t, "Decrypt", decrypt)
}
