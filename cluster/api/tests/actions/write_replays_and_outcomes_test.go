package actions_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/auth"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

func TestReplayedWriteIsRejectedOnAnotherNode(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	other, _ := h.NewServer(t, api.Limits{})
	for _, w := range apitest.RequestStyles {
		request := h.Request(w, "CreateKey", nil)
		again := apitest.CloneRequest(t, request)
		first := h.Serve(t, h.Server, w, request)
		if first.Code != "" {
			t.Fatalf("%v: the response is %s; want success", w, first.Raw)
		}
		second := h.Serve(t, other, w, again)
		if second.Code != protocol.CodeSignatureNonceUsed || second.Status != 400 {
			t.Errorf("%v: the replay gets %d %s, want 400 SignatureNonceUsed", w, second.Status, second.Raw)
		}
	}
	if n := h.OK(t, "ListKeys", nil).Number("TotalCount"); n != len(apitest.RequestStyles) {
		t.Errorf("the region has %d keys, want %d", n, len(apitest.RequestStyles))
	}
}

// A used nonce is forgotten when it expires by the leader's clock. Here the leader's clock is ahead, so another node
// might still accept a request's timestamp after its nonce is forgotten. The test replays an EnableKey at the last
// moment at which that node accepts the timestamp. The replay must be rejected, and must not enable the key again.
func TestReplayedWriteIsRejectedWhenTheLeadersClockIsAhead(t *testing.T) {
	for _, ahead := range []time.Duration{time.Second, auth.NonceWindow, time.Hour} {
		h := apitest.NewHarness(t, api.Limits{})
		other, _ := h.NewServer(t, api.Limits{})
		key := h.NewKey(t)
		h.Region.Stamp = h.Clock.Now().Add(ahead)
		request := h.Request(apitest.RequestStyles[0], "EnableKey", params{"KeyId": key})
		again := apitest.CloneRequest(t, request)
		if r := h.Serve(t, h.Server, apitest.RequestStyles[0], request); r.Code != "" {
			t.Fatalf("%v ahead: the response is %s; want success", ahead, r.Raw)
		}
		h.Clock.Advance(auth.NonceWindow) // the last moment at which a node accepts the request's timestamp
		h.Region.Stamp = h.Clock.Now().Add(ahead)
		h.OK(t, "DisableKey", params{"KeyId": key})
		if r := h.Serve(t, other, apitest.RequestStyles[0], again); r.Code != protocol.CodeSignatureNonceUsed {
			t.Errorf("%v ahead: the replay gets %s, want SignatureNonceUsed", ahead, r.Raw)
		}
		if state := h.OK(t, "DescribeKey", params{"KeyId": key}).Text("KeyMetadata.KeyState"); state != "Disabled" {
			t.Errorf(`%v ahead: the key is %s; want "Disabled"`, ahead, state)
		}
	}
}

// The response to a failed write says whether it can be retried. An unknown outcome is reported as unknown, and the
// cause of an internal error is not revealed.
func TestWriteOutcomes(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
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
		h.ProposeErr = tt.err
		r := h.Fails(t, tt.code, "DisableKey", params{"KeyId": key})
		if r.Status != tt.status || !strings.Contains(r.Message(), tt.says) {
			t.Errorf("%v: got %d %s, want %d with %q", tt.err, r.Status, r.Raw, tt.status, tt.says)
		}
		if strings.Contains(r.Raw, "secret detail") {
			t.Errorf("the response reveals the cause: %s", r.Raw)
		}
		if retry := r.Header.Get("Retry-After"); (retry != "") != (tt.status == 503 || tt.status == 429) {
			t.Errorf("%v: Retry-After is %q; want the header exactly for the statuses 429 and 503", tt.err, retry)
		}
	}
}

// A caller without permission gets the same denial whether or not the key or alias exists.
func TestPermissionComesBeforeExistence(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "Disabled")
	const gone = apitest.AbsentKey
	h.OK(t, "CreateAlias", params{"AliasName": "alias/there", "KeyId": key})
	blob := apitest.Fixtures["Decrypt"](t, h)["CiphertextBlob"]
	h = h.NewUser(t)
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
		r := h.Fails(t, protocol.CodeForbiddenNoPermission, tt.action, tt.p)
		want := apitest.Principal + "user/" + h.User + " is not authorized to perform kms:" + tt.action +
			" on " + arn + tt.resource + "."
		// A request by alias needs the permission on the alias's key. The error must not reveal that key's id.
		if strings.HasPrefix(tt.p["KeyId"], "alias/") {
			want = strings.Replace(want, arn, "the key behind ", 1)
		}
		if r.Status != 403 || r.Message() != want {
			t.Errorf("%s %v: %d %q, want %q", tt.action, tt.p, r.Status, r.Message(), want)
		}
	}
	h.FailsSaying(t, apitest.Forbidden, "kms:Decrypt", "Decrypt", params{"CiphertextBlob": blob})
	h.FailsSaying(t, apitest.Forbidden, "kms:ReEncryptFrom", "ReEncrypt",
		params{"CiphertextBlob": blob, "DestinationKeyId": key})
}

// A caller that retries a write signs it with a new nonce, so the server cannot recognize the retry. Each write is sent
// a second time a minute later, which must leave the key as the first call left it.
func TestRetriedWriteLeavesTheKeyUnchanged(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	describe := func() (values []string) {
		r := h.OK(t, "DescribeKey", params{"KeyId": key})
		for _, field := range []string{"Description", "KeyState", "DeleteDate", "PrimaryKeyVersion"} {
			values = append(values, r.Text("KeyMetadata."+field))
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
		h.OK(t, write.action, write.params)
		want := describe()
		h.Clock.Advance(time.Minute)
		retry := h.Call(t, write.action, write.params)
		if got := describe(); !slices.Equal(got, want) {
			t.Errorf("the retry of %s returned %s and left the key as %q; want %q", write.action, retry.Raw, got, want)
		}
	}
}
