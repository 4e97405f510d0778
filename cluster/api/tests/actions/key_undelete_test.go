package actions_test

import (
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A key's scheduled deletion has taken place, but the key is not purged yet. The ordinary actions must no longer find
// it. Only the root user can list it and undelete it, and it comes back disabled, with its tags. The test deletes 101
// keys, one more than fits on a page.
func TestOnlyRootCanListAndUndeleteDeletedKeys(t *testing.T) {
	b := apitest.NewBatches(t)
	before := b.OK(t, "ListKeys", nil).Number("TotalCount")
	var keys []string
	for range 101 {
		keys = append(keys, b.NewKey(t))
	}
	firstKey := params{"KeyId": keys[0]}
	blob := params{"CiphertextBlob": b.Encrypt(t, keys[0], "x")}
	b.OK(t, "TagResource", apitest.With(firstKey, "Tags", `[{"TagKey":"team","TagValue":"blue"}]`))
	for _, key := range keys {
		b.OK(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	}
	b.Clock.Advance(7 * 24 * time.Hour)
	for _, key := range keys {
		b.Destroy(t, key)
	}

	// The ordinary actions no longer find the keys.
	for _, action := range []string{"DescribeKey", "ListKeyVersions", "ListResourceTags", "CancelKeyDeletion"} {
		b.Fails(t, protocol.CodeForbiddenKeyNotFound, action, firstKey)
	}
	b.Fails(t, protocol.CodeForbiddenKeyNotFound, "Decrypt", blob)
	if n := b.OK(t, "ListKeys", nil).Number("TotalCount"); n != before {
		t.Errorf("%d keys are listed; want %d", n, before)
	}

	// Root lists the deleted keys, on a page of 100 and a page of one.
	wantPage := func(from string, want int, more bool) string {
		t.Helper()
		var got struct {
			Keys struct{ Key []struct{} }
			Next string
		}
		_, err := b.Client.CallMeridian(t.Context(), "ListDeletedKeys", params{"From": from}, &got)
		if err != nil || len(got.Keys.Key) != want || more != (got.Next != "") {
			t.Errorf("ListDeletedKeys returned %d keys, the marker %q and the error %v; "+
				"want %d keys, a marker: %t, and no error", len(got.Keys.Key), got.Next, err, want, more)
		}
		return got.Next
	}
	marker := wantPage("", 100, true)
	wantPage(marker, 1, false)
	b.Own(t, protocol.CodeInvalidParameter, "ListDeletedKeys", params{"From": "x"})

	// A user is denied, even with a policy that allows everything.
	user := b.As(t, b.NewUser(t, apitest.Allow("*", "*")))
	for _, action := range []string{"ListDeletedKeys", "UndeleteKey", "RevokeNode"} {
		user.Own(t, protocol.CodeForbiddenNoPermission, action, apitest.With(firstKey, "NodeId", "n1"))
	}

	// Root undeletes the first key. It is then disabled, has its tag, and is no longer listed as deleted.
	b.Own(t, apitest.NoRejection, "UndeleteKey", firstKey)
	b.Own(t, protocol.CodeForbiddenKeyNotFound, "UndeleteKey", firstKey)
	b.Fails(t, protocol.CodeRejectedDisabled, "Decrypt", blob)
	wantPage("", 100, false)
	apitest.Says(t, b.OK(t, "ListResourceTags", firstKey), "blue")
}

func TestKeepKeyDisabledCancelsADeletionWithoutEnablingTheKey(t *testing.T) {
	for _, scope := range []string{"region", "all"} {
		h := apitest.NewHarness(t, api.Limits{})
		key := params{"KeyId": h.NewKey(t)}
		wantState := func(want string) {
			t.Helper()
			if got := h.OK(t, "DescribeKey", key).Text("KeyMetadata.KeyState"); got != want {
				t.Errorf("Scope=%s: the key is %s, want %s", scope, got, want)
			}
		}
		request := apitest.With(key, "Scope", scope)
		h.OK(t, "ScheduleKeyDeletion", apitest.With(key, "PendingWindowInDays", "7"))

		// A single command takes the key from PendingDeletion to Disabled, so it is never enabled in between.
		before := h.Applied()
		h.OK(t, "KeepKeyDisabled", request)
		wantState("Disabled")
		if commands := h.Applied() - before; commands != 1 {
			t.Errorf("Scope=%s: it took %d commands, so the key may have served in between; want 1", scope, commands)
		}

		// The action is rejected for a key that is not pending deletion.
		h.OK(t, "EnableKey", key)
		h.Fails(t, protocol.CodeRejectedStateModifiedFailed, "KeepKeyDisabled", request)
		wantState("Enabled")
	}
}
