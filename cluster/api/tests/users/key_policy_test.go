package users_test

import (
	"encoding/json"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

func TestKeyPolicy(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	wantPolicy := func(t *testing.T, request params, want string) {
		t.Helper()
		if got := h.OK(t, "GetKeyPolicy", request).Text("Policy"); got != want {
			t.Errorf("the policy is %.200s, want %.200s", got, want)
		}
	}
	// ofSize returns Policy, padded to the given size. It pads with letters, because URL encoding does not enlarge
	// them.
	ofSize := func(bytes int) string {
		padding := strings.Repeat("x", bytes-len(apitest.Policy))
		return strings.Replace(apitest.Policy, `"Resource":["*"]`, `"Resource":["*`+padding+`"]`, 1)
	}
	longest := ofSize(32768)

	t.Run("a new key has a default policy that SetKeyPolicy accepts", func(t *testing.T) {
		text := h.OK(t, "GetKeyPolicy", params{"KeyId": h.NewKey(t)}).Text("Policy")
		var policy struct{ Version string }
		if err := json.Unmarshal([]byte(text), &policy); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if policy.Version != "1" || !strings.Contains(text, apitest.Account) {
			t.Errorf("the policy is %s, want one of version 1 that names the account", text)
		}
		h.OK(t, "SetKeyPolicy", params{"KeyId": key, "Policy": text})
	})

	t.Run("the only policy is named default", func(t *testing.T) {
		h.OK(t, "SetKeyPolicy", params{"KeyId": key, "Policy": apitest.Policy})
		wantPolicy(t, params{"KeyId": key, "PolicyName": "default"}, apitest.Policy)
		r := h.Fails(t, protocol.CodeForbiddenResourceNotFound, "GetKeyPolicy", params{"KeyId": key, "PolicyName": "other"})
		if r.Status != 404 || !strings.Contains(r.Message(), "other") {
			t.Errorf("got %d %s, want 404 with the requested name", r.Status, r.Raw)
		}
	})

	t.Run("a policy may have 32 KiB", func(t *testing.T) {
		tooLong := ofSize(32769)
		h.OK(t, "CreateKey", params{"Policy": longest})
		h.Fails(t, protocol.CodeInvalidParameter, "CreateKey", params{"Policy": tooLong})
		h.OK(t, "SetKeyPolicy", params{"KeyId": key, "Policy": longest})
		h.Fails(t, protocol.CodeInvalidParameter, "SetKeyPolicy", params{"KeyId": key, "Policy": tooLong})
		wantPolicy(t, params{"KeyId": key}, longest)
	})

	t.Run("a malformed policy replaces nothing", func(t *testing.T) {
		h.OK(t, "SetKeyPolicy", params{"KeyId": key, "Policy": longest})
		for _, bad := range []string{
			`{"Version":"1"}`,
			`{"Version":"2","Statement":[]}`,
			`[]`,
		} {
			r := h.Fails(t, protocol.CodeMalformedPolicyDocument, "SetKeyPolicy", params{"KeyId": key, "Policy": bad})
			if r.Status != 400 || !strings.Contains(r.Message(), "Policy") {
				t.Errorf("got %d %s, want 400 with the parameter's name", r.Status, r.Raw)
			}
		}
		wantPolicy(t, params{"KeyId": key}, longest)
	})
}
