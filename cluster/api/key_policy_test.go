package api

import (
	"encoding/json"
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

func TestKeyPolicy(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	wantPolicy := func(t *testing.T, request params, want string) {
		t.Helper()
		if got := h.ok(t, "GetKeyPolicy", request).text("Policy"); got != want {
			t.Errorf("the policy is %.200s, want %.200s", got, want)
		}
	}
	// ofSize returns testPolicy, padded to the given size. It pads with letters, because URL encoding does not enlarge
	// them.
	ofSize := func(bytes int) string {
		padding := strings.Repeat("x", bytes-len(testPolicy))
		return strings.Replace(testPolicy, `"Resource":["*"]`, `"Resource":["*`+padding+`"]`, 1)
	}
	longest := ofSize(32768)

	t.Run("a new key has a default policy that SetKeyPolicy accepts", func(t *testing.T) {
		text := h.ok(t, "GetKeyPolicy", params{"KeyId": h.newKey(t)}).text("Policy")
		var policy struct{ Version string }
		if err := json.Unmarshal([]byte(text), &policy); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if policy.Version != "1" || !strings.Contains(text, testAccount) {
			t.Errorf("the policy is %s, want one of version 1 that names the account", text)
		}
		h.ok(t, "SetKeyPolicy", params{"KeyId": key, "Policy": text})
	})

	t.Run("the only policy is named default", func(t *testing.T) {
		h.ok(t, "SetKeyPolicy", params{"KeyId": key, "Policy": testPolicy})
		wantPolicy(t, params{"KeyId": key, "PolicyName": "default"}, testPolicy)
		r := h.fails(t, protocol.CodeForbiddenResourceNotFound, "GetKeyPolicy", params{"KeyId": key, "PolicyName": "other"})
		if r.status != 404 || !strings.Contains(r.message(), "other") {
			t.Errorf("got %d %s, want 404 with the requested name", r.status, r.raw)
		}
	})

	t.Run("a policy may have 32 KiB", func(t *testing.T) {
		tooLong := ofSize(32769)
		h.ok(t, "CreateKey", params{"Policy": longest})
		h.fails(t, protocol.CodeInvalidParameter, "CreateKey", params{"Policy": tooLong})
		h.ok(t, "SetKeyPolicy", params{"KeyId": key, "Policy": longest})
		h.fails(t, protocol.CodeInvalidParameter, "SetKeyPolicy", params{"KeyId": key, "Policy": tooLong})
		wantPolicy(t, params{"KeyId": key}, longest)
	})

	t.Run("a malformed policy replaces nothing", func(t *testing.T) {
		h.ok(t, "SetKeyPolicy", params{"KeyId": key, "Policy": longest})
		for _, bad := range []string{
			`{"Version":"1"}`,
			`{"Version":"2","Statement":[]}`,
			`[]`,
		} {
			r := h.fails(t, protocol.CodeMalformedPolicyDocument, "SetKeyPolicy", params{"KeyId": key, "Policy": bad})
			if r.status != 400 || !strings.Contains(r.message(), "Policy") {
				t.Errorf("got %d %s, want 400 with the parameter's name", r.status, r.raw)
			}
		}
		wantPolicy(t, params{"KeyId": key}, longest)
	})
}
