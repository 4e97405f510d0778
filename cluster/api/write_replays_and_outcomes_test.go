package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/internal/auth"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// destroy deletes a key whose waiting period is over, as the leader's background job would.
func (h *harness) destroy(tb testing.TB, key string) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(key)
	destroy := &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}
	h.mustPropose(tb, &storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}})
}

func TestReplayedWriteIsRejectedOnAnotherNode(t *testing.T) {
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
			t.Errorf("%v: the replay gets %d %s, want 400 SignatureNonceUsed", w, second.status, second.raw)
		}
	}
	if n := h.ok(t, "ListKeys", nil).number("TotalCount"); n != len(requestStyles) {
		t.Errorf("the region has %d keys, want %d", n, len(requestStyles))
	}
}

// A used nonce is forgotten when it expires by the leader's clock. Here the leader's clock is ahead, so another node
// might still accept a request's timestamp after its nonce is forgotten. The test replays an EnableKey at the last
// moment at which that node accepts the timestamp. The replay must be rejected, and must not enable the key again.
func TestReplayedWriteIsRejectedWhenTheLeadersClockIsAhead(t *testing.T) {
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
		h.clock.advance(auth.NonceWindow) // the last moment at which a node accepts the request's timestamp
		h.testRegion.stamp = h.clock.now().Add(ahead)
		h.ok(t, "DisableKey", params{"KeyId": key})
		if r := h.send(t, other, requestStyles[0], again); r.code != protocol.CodeSignatureNonceUsed {
			t.Errorf("%v ahead: the replay gets %s, want SignatureNonceUsed", ahead, r.raw)
		}
		if state := h.ok(t, "DescribeKey", params{"KeyId": key}).text("KeyMetadata.KeyState"); state != "Disabled" {
			t.Errorf(`%v ahead: the key is %s; want "Disabled"`, ahead, state)
		}
	}
}

// The response to a failed write says whether it can be retried. An unknown outcome is reported as unknown, and the
// cause of an internal error is not revealed.
func TestWriteOutcomes(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	const unavailable, internal = protocol.CodeServiceUnavailableTemporary, protocol.CodeInternalFailure
	for _, tt := range []struct {
		err    error
		code   string
		status int
		says   string
	}{
		{node.ErrUnavailable, unavailable, 503, "leader"},
		{node.ErrOutcomeUnknown, internal, 500, "unknown"},
		{context.DeadlineExceeded, internal, 500, "unknown"},
		{context.Canceled, internal, 500, "unknown"},
		{node.ErrThrottled, protocol.CodeRejectedThrottling, 429, "writes"},
		{node.ErrDiskFull, unavailable, 503, "disk"},
		{&node.DiskFullError{Leader: "n7"}, unavailable, 503, "node n7, the region's leader"},
		{&node.DiskFullError{Leader: "n7", Node: "n7"}, unavailable, 503, "node n7, the region's leader"},
		{&node.DiskFullError{Leader: "n7", Node: "n8"}, unavailable, 503, "including node n8"},
		{node.ErrSealed, unavailable, 503, "sealed"},
		{node.ErrStopped, unavailable, 503, "shutting down"},
		{node.ErrRejected, internal, 500, "An internal error occurred"},
		{errors.New("secret detail"), internal, 500, "An internal error occurred"},
	} {
		h.proposeErr = tt.err
		r := h.fails(t, tt.code, "DisableKey", params{"KeyId": key})
		if r.status != tt.status || !strings.Contains(r.message(), tt.says) {
			t.Errorf("%v: got %d %s, want %d with %q", tt.err, r.status, r.raw, tt.status, tt.says)
		}
		if strings.Contains(r.raw, "secret detail") {
			t.Errorf("the response reveals the cause: %s", r.raw)
		}
		if retry := r.header.Get("Retry-After"); (retry != "") != (tt.status == 503 || tt.status == 429) {
			t.Errorf("%v: Retry-After is %q; want the header exactly for the statuses 429 and 503", tt.err, retry)
		}
	}
}

// A caller without permission gets the same denial whether or not the key or alias exists.
func TestPermissionComesBeforeExistence(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "Disabled")
	const gone = absentKey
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
		{"ListKeys", nil, "key"},
		{"ListAliases", nil, "alias"},
		{"CreateKey", nil, "key"},
		{"ListAliasesByKeyId", params{"KeyId": gone}, "key/" + gone},
	} {
		r := h.fails(t, protocol.CodeForbiddenNoPermission, tt.action, tt.p)
		want := principal + "user/" + h.user + " is not authorized to perform kms:" + tt.action +
			" on " + arn + tt.resource + "."
		// A request by alias needs the permission on the alias's key. The error must not reveal that key's id.
		if strings.HasPrefix(tt.p["KeyId"], "alias/") {
			want = strings.Replace(want, arn, "the key behind ", 1)
		}
		if r.status != 403 || r.message() != want {
			t.Errorf("%s %v: %d %q, want %q", tt.action, tt.p, r.status, r.message(), want)
		}
	}
	h.failsSaying(t, forbidden, "kms:Decrypt", "Decrypt", params{"CiphertextBlob": blob})
	h.failsSaying(t, forbidden, "kms:ReEncryptFrom", "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": key})
}

// A caller that retries a write signs it with a new nonce, so the server cannot recognize the retry. Each write is sent
// a second time a minute later, which must leave the key as the first call left it.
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
