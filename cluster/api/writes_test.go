package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/auth"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// destroy ends the life of a key whose deletion is due, as the leader does.
func (h *harness) destroy(tb testing.TB, key string) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(key)
	h.mustPropose(tb, &storepb.Command{Version: store.CommandVersion, Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}}})
}

// A write that was captured is good nowhere in the region, on no node.
func TestWriteIsGoodOnce(t *testing.T) {
	h := newHarness(t, Limits{})
	other, _ := h.newServer(t, Limits{})
	for _, w := range requestStyles {
		request := h.request(w, "CreateKey", nil)
		again := cloneRequest(t, request)
		first := h.send(t, h.server, w, request)
		if first.code != "" {
			t.Fatalf("%v: the response is %s; want success", w, first.raw)
		}
		second := h.send(t, other, w, again)
		if second.code != protocol.CodeSignatureNonceUsed || second.status != 400 {
			t.Errorf("%v: another node answers %s", w, second.raw)
		}
	}
	if n := h.ok(t, "ListKeys", nil).number("TotalCount"); n != len(requestStyles) {
		t.Errorf("%d keys after %d writes", n, len(requestStyles))
	}
}

// A write that was captured is good nowhere either when the leader's clock is ahead of the nodes', or once was.
func TestWriteIsGoodOnceWhenTheLeaderIsAhead(t *testing.T) {
	for _, ahead := range []time.Duration{time.Second, auth.NonceWindow, time.Hour} {
		h := newHarness(t, Limits{})
		other, _ := h.newServer(t, Limits{})
		key := h.newKey(t)
		h.testRegion.stamp = h.clock.now().Add(ahead)
		request := h.request(requestStyles[0], "EnableKey", params{"KeyId": key})
		again := cloneRequest(t, request)
		if r := h.send(t, h.server, requestStyles[0], request); r.code != "" {
			t.Fatalf("%v ahead: the response is %s; want success", ahead, r.raw)
		}
		h.clock.advance(auth.NonceWindow) // the last moment at which a node takes it
		h.testRegion.stamp = h.clock.now().Add(ahead)
		h.ok(t, "DisableKey", params{"KeyId": key})
		if r := h.send(t, other, requestStyles[0], again); r.code != protocol.CodeSignatureNonceUsed {
			t.Errorf("%v ahead: another node answers %s", ahead, r.raw)
		}
		if state := h.ok(t, "DescribeKey", params{"KeyId": key}).text("KeyMetadata.KeyState"); state != "Disabled" {
			t.Errorf(`%v ahead: the key is %s; want "Disabled"`, ahead, state)
		}
	}
}

// What a write came to is told as it is: not started, refused, or unknown, which is never told as failed.
func TestWriteOutcomes(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	for _, tt := range []struct {
		err    error
		code   string
		status int
		says   string
	}{
		{cluster.ErrUnavailable, protocol.CodeServiceUnavailableTemporary, 503, "leader"},
		{cluster.ErrOutcomeUnknown, protocol.CodeInternalFailure, 500, "unknown"},
		{context.DeadlineExceeded, protocol.CodeInternalFailure, 500, "unknown"},
		{context.Canceled, protocol.CodeInternalFailure, 500, "unknown"},
		{cluster.ErrThrottled, protocol.CodeRejectedThrottling, 429, "writes"},
		{cluster.ErrDiskFull, protocol.CodeServiceUnavailableTemporary, 503, "disk"},
		{&cluster.DiskFullError{Leader: "n7"}, protocol.CodeServiceUnavailableTemporary, 503, "node n7, the region's leader"},
		{&cluster.DiskFullError{Leader: "n7", Node: "n7"}, protocol.CodeServiceUnavailableTemporary, 503, "node n7, the region's leader"},
		{&cluster.DiskFullError{Leader: "n7", Node: "n8"}, protocol.CodeServiceUnavailableTemporary, 503, "including node n8"},
		{cluster.ErrSealed, protocol.CodeServiceUnavailableTemporary, 503, "sealed"},
		{cluster.ErrStopped, protocol.CodeServiceUnavailableTemporary, 503, "shutting down"},
		{cluster.ErrRejected, protocol.CodeInternalFailure, 500, "An internal error occurred"},
		{errors.New("secret detail"), protocol.CodeInternalFailure, 500, "An internal error occurred"},
	} {
		h.proposeErr = tt.err
		r := h.fails(t, tt.code, "DisableKey", params{"KeyId": key})
		if r.status != tt.status || !strings.Contains(r.message(), tt.says) || strings.Contains(r.raw, "secret detail") {
			t.Errorf("%v: DisableKey returned %d %s; "+
				`want status %d, the message to contain %q and the response not to contain "secret detail"`,
				tt.err, r.status, r.raw, tt.status, tt.says)
		}
		if retry := r.header.Get("Retry-After"); (retry != "") != (tt.status == 503 || tt.status == 429) {
			t.Errorf("%v: Retry-After is %q; want the header exactly for the statuses 429 and 503", tt.err, retry)
		}
	}
}

// Without permission a caller learns nothing of what exists.
func TestPermissionComesBeforeExistence(t *testing.T) {
	h := newHarness(t, Limits{})
	key, gone := h.keyIn(t, "Disabled"), "11111111-2222-4333-8444-555555555555"
	h.ok(t, "CreateAlias", params{"AliasName": "alias/there", "KeyId": key})
	blob := fixtures["Decrypt"](t, h)["CiphertextBlob"]
	h = h.newUser(t)
	arn := "acs:kms:cn-hangzhou:1234567890123456:"
	for _, tt := range []struct {
		action   string
		p        params
		resource string
	}{
		{"DescribeKey", params{"KeyId": key}, "key/" + key},
		{"DescribeKey", params{"KeyId": gone}, "key/" + gone},
		{"DescribeKey", params{"KeyId": "alias/there"}, "alias/there"},
		{"DescribeKey", params{"KeyId": "alias/none"}, "alias/none"},
		{"DescribeKey", params{"KeyId": "nonsense"}, "key/nonsense"},
		{"Encrypt", params{"KeyId": key, "Plaintext": "AA=="}, "key/" + key},
		{"Encrypt", params{"KeyId": gone, "Plaintext": "AA=="}, "key/" + gone},
		{"GenerateDataKey", params{"KeyId": gone}, "key/" + gone},
		{"EnableKey", params{"KeyId": key}, "key/" + key},
		{"EnableKey", params{"KeyId": gone}, "key/" + gone},
		{"CreateAlias", params{"AliasName": "alias/there", "KeyId": gone}, "alias/there"},
		{"DeleteAlias", params{"AliasName": "alias/there"}, "alias/there"},
		{"DeleteAlias", params{"AliasName": "alias/none"}, "alias/none"},
		{"ListKeys", nil, "key"}, {"ListAliases", nil, "alias"}, {"CreateKey", nil, "key"},
		{"ListAliasesByKeyId", params{"KeyId": gone}, "key/" + gone},
	} {
		r := h.fails(t, protocol.CodeForbiddenNoPermission, tt.action, tt.p)
		want := principal + "user/" + h.user + " is not authorized to perform kms:" + tt.action + " on " + arn + tt.resource + "."
		if strings.HasPrefix(tt.p["KeyId"], "alias/") { // a policy for the alias's ARN would not help
			want = strings.Replace(want, arn, "the key behind ", 1)
		}
		if r.status != 403 || r.message() != want {
			t.Errorf("%s %v: %d %q, want %q", tt.action, tt.p, r.status, r.message(), want)
		}
	}
	if r := h.fails(t, protocol.CodeForbiddenNoPermission, "Decrypt", params{"CiphertextBlob": blob}); !strings.Contains(r.message(), "kms:Decrypt") {
		t.Errorf(`Decrypt returned %s; want the message to contain "kms:Decrypt"`, r.raw)
	}
	if r := h.fails(t, protocol.CodeForbiddenNoPermission, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": key}); !strings.Contains(r.message(), "kms:ReEncryptFrom") {
		t.Errorf(`ReEncrypt returned %s; want the message to contain "kms:ReEncryptFrom"`, r.raw)
	}
}

// A caller that does not know the outcome of a write signs it again, so no nonce or command id marks it as a retry.
func TestRetriedWriteLeavesTheKeyUnchanged(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	describe := func() (values []string) {
		r := h.ok(t, "DescribeKey", params{"KeyId": key})
		for _, field := range []string{"Description", "KeyState", "DeleteDate", "PrimaryKeyVersion"} {
			values = append(values, r.text("KeyMetadata."+field))
		}
		return values
	}
	for _, write := range []struct {
		action string
		params params
	}{
		{"UpdateKeyDescription", params{"KeyId": key, "Description": "payments"}},
		{"DisableKey", params{"KeyId": key}},
		{"EnableKey", params{"KeyId": key}},
		{"ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"}},
		{"CancelKeyDeletion", params{"KeyId": key}},
	} {
		h.ok(t, write.action, write.params)
		want := describe()
		h.clock.advance(time.Minute)
		retry := h.call(t, write.action, write.params)
		if got := describe(); !slices.Equal(got, want) {
			t.Errorf("the retry of %s returned %s and left the key as %q; want %q", write.action, retry.raw, got, want)
		}
	}
}
