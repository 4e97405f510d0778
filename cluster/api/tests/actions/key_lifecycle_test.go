package actions_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

func TestCreateKeyReturnsTheKeysMetadata(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	r := h.OK(t, "CreateKey", params{"Description": "orders <&> \"测试\"", "EnableAutomaticRotation": "TRUE",
		"RotationInterval": "7d"})
	for field, want := range map[string]string{
		"KeyState":           "Enabled",
		"KeySpec":            "Aliyun_AES_256",
		"KeyUsage":           "ENCRYPT/DECRYPT",
		"Origin":             "Aliyun_KMS",
		"ProtectionLevel":    "SOFTWARE",
		"Description":        "orders <&> \"测试\"",
		"Creator":            apitest.Account,
		"CreationDate":       "2026-11-24T08:00:00Z",
		"DeleteDate":         "",
		"MaterialExpireTime": "",
		"LastRotationDate":   "2026-11-24T08:00:00Z",
		"NextRotationDate":   "2026-12-01T08:00:00Z",
		"AutomaticRotation":  "Enabled",
		"RotationInterval":   "604800s",
		"DeletionProtection": "Disabled",
		"Arn":                "acs:kms:cn-hangzhou:1234567890123456:key/" + r.Text("KeyMetadata.KeyId"),
	} {
		if got := r.Text("KeyMetadata." + field); got != want {
			t.Errorf("%s is %q, want %q", field, got, want)
		}
	}
	id := r.Text("KeyMetadata.KeyId")
	described := h.OK(t, "DescribeKey", params{"KeyId": id})
	withoutRequestID := func(s string) string { return s[:strings.Index(s, `"RequestId"`)] }
	if withoutRequestID(described.Raw) != withoutRequestID(r.Raw) {
		t.Errorf("CreateKey returned %s\nDescribeKey returned %s\nwant the same metadata", r.Raw, described.Raw)
	}
	// Disabling the key suspends its rotation, and keeps the schedule.
	h.OK(t, "DisableKey", params{"KeyId": id})
	disabled := h.OK(t, "DescribeKey", params{"KeyId": id})
	disabled.Has(t, params{"KeyMetadata.AutomaticRotation": "Suspended"})
	if disabled.Text("KeyMetadata.NextRotationDate") == "" {
		t.Errorf("the disabled key is described as %s; want a NextRotationDate", disabled.Raw)
	}

	// A key for imported material starts without a version.
	h.OK(t, "CreateKey", params{"Origin": "EXTERNAL"}).Has(t, params{
		"KeyMetadata.KeyState":          "PendingImport",
		"KeyMetadata.PrimaryKeyVersion": "",
		"KeyMetadata.Origin":            "EXTERNAL",
	})
}

func TestCreateKeyRejectsInvalidParameters(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	tags := func(rows ...string) string { return "[" + strings.Join(rows, ",") + "]" }
	tag := func(key, value string) string { return fmt.Sprintf(`{"TagKey":%q,"TagValue":%q}`, key, value) }
	var twentyOne []string
	for i := range 21 {
		twentyOne = append(twentyOne, tag(fmt.Sprint("k", i), "v"))
	}
	statement := `{"Effect":"Allow","Principal":{"RAM":["acs:ram::1:user/a"]},"Action":"kms:*","Resource":"*"}`
	policy := func(statements string) string { return `{"Version":"1","Statement":` + statements + `}` }
	for _, tt := range []struct {
		p    params
		code string
		name string // the error message must contain this
	}{
		{params{"KeySpec": "EC_P256", "KeyUsage": "ENCRYPT/DECRYPT"}, protocol.CodeInvalidParameter, "KeyUsage"},
		{params{"KeySpec": "Aliyun_SM4", "KeyUsage": "SIGN/VERIFY"}, protocol.CodeInvalidParameter, "KeyUsage"},
		{
			params{"KeySpec": "EC_SM2", "EnableAutomaticRotation": "true", "RotationInterval": "7d"},
			protocol.CodeInvalidParameter,
			"EnableAutomaticRotation",
		},
		{params{"KeyUsage": "SIGN/VERIFY"}, protocol.CodeInvalidParameter, "KeyUsage"},
		{params{"Origin": "external"}, protocol.CodeInvalidParameter, "Origin"},
		{params{"ProtectionLevel": "HSM"}, protocol.CodeUnsupportedProtectionLevel, "HSM"},
		{params{"EnableAutomaticRotation": "true"}, protocol.CodeMissingParameter, "RotationInterval"},
		{
			params{"EnableAutomaticRotation": "true", "RotationInterval": "7d", "Origin": "EXTERNAL"},
			protocol.CodeInvalidParameter,
			"EnableAutomaticRotation",
		},
		{params{"Tags": tags(twentyOne...)}, protocol.CodeInvalidParameter, "Tags"},
		{params{"Tags": tags(tag("a", "1"), tag("a", "2"))}, protocol.CodeInvalidParameter, "Tags"},
		{params{"Tags": tags(tag("", "1"))}, protocol.CodeInvalidParameter, "the key must"},
		{params{"Tags": tags(tag(strings.Repeat("é", 129), "1"))}, protocol.CodeInvalidParameter, "the key must"},
		{params{"Tags": tags(tag("k", strings.Repeat("é", 129)))}, protocol.CodeInvalidParameter, "the value must"},
		{params{"Tags": tags(tag("a#b", "1"))}, protocol.CodeInvalidParameter, "Tags"},
		{params{"Tags": tags(tag("a", "<"))}, protocol.CodeInvalidParameter, "Tags"},
		{params{"Tags": tags(tag("aliyun-x", "1"))}, protocol.CodeInvalidParameter, "aliyun"},
		{params{"Tags": tags(tag("acs:x", "1"))}, protocol.CodeInvalidParameter, "acs:"},
		{params{"Tags": tags(`{"TagKey":"a","TagValue":1}`)}, protocol.CodeInvalidParameter, "TagValue"},
		{params{"Tags": tags(`{"tagkey":"a"}`)}, protocol.CodeInvalidParameter, "Tags"},
		{params{"Tags": "null"}, protocol.CodeInvalidParameter, "Tags"},
		{params{"Policy": policy("[]")}, protocol.CodeInvalidParameter, "Policy"},
		{params{"Policy": `{"Version":"2","Statement":[` + statement + `]}`}, protocol.CodeInvalidParameter, "Policy"},
		{params{"Policy": policy(`[` + strings.Replace(statement, "Allow", "Maybe", 1) + `]`)}, protocol.CodeInvalidParameter, "Effect"},
		{
			params{"Policy": policy(`[{"Effect":"Allow","Principal":{"RAM":[]},"Action":"*","Resource":"*"}]`)},
			protocol.CodeInvalidParameter,
			"Principal",
		},
		{
			params{"Policy": policy(`[{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}]`)},
			protocol.CodeInvalidParameter,
			"Principal",
		},
		{
			params{"Policy": policy(`[{"Effect":"Allow","Principal":{"RAM":["a"]},"Resource":"*"}]`)},
			protocol.CodeInvalidParameter,
			"Action",
		},
		{
			params{"Policy": policy(`[{"Effect":"Allow","Principal":{"RAM":["a"]},"Action":"*","Resource":"*","Condition":[]}]`)},
			protocol.CodeInvalidParameter,
			"Condition",
		},
		{
			params{"Policy": policy(`[` + statement + `,{"Effect":"Deny","Principal":{"RAM":["a"]},"Action":"*","Resource":"*"}]`)},
			protocol.CodeInvalidParameter,
			"Deny",
		},
		{params{"Policy": policy(`[`+statement+`]`) + strings.Repeat("x", 32768)}, protocol.CodeInvalidParameter, "Policy"},
	} {
		if r := h.Fails(t, tt.code, "CreateKey", tt.p); !strings.Contains(r.Message(), tt.name) {
			t.Errorf("%v: message %q does not name %s", tt.p, r.Message(), tt.name)
		}
	}
	if n := h.OK(t, "ListKeys", nil).Number("TotalCount"); n != 0 {
		t.Errorf("the rejected calls created %d keys; want 0", n)
	}

	// These requests are valid. The first has 20 tags, and the second uses each allowed kind of character in a tag. The
	// third has a malformed RotationInterval, which is ignored because automatic rotation is off.
	h.OK(t, "CreateKey", params{"Tags": tags(twentyOne[:20]...), "Policy": policy("[" + statement + "]")})
	h.OK(t, "CreateKey", params{"Tags": tags(tag("团队/a\\b_-.+=:@1", ""))})
	h.OK(t, "CreateKey", params{"EnableAutomaticRotation": "false", "RotationInterval": "ignored"})
}

func TestRegionLimitsItsKeysAndAliases(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{Keys: 2, Aliases: 1})
	key := h.NewKey(t)
	h.NewKey(t)
	r := h.Fails(t, protocol.CodeRejectedLimitExceeded, "CreateKey", nil)
	r.MessageContains(t, "2 keys")
	r.StatusIs(t, 400)
	h.OK(t, "CreateAlias", params{"AliasName": "alias/a", "KeyId": key})
	h.Fails(t, protocol.CodeRejectedLimitExceeded, "CreateAlias", params{"AliasName": "alias/b", "KeyId": key}).
		MessageContains(t, "1 aliases")
	h.OK(t, "DeleteAlias", params{"AliasName": "alias/a"})
	h.OK(t, "CreateAlias", params{"AliasName": "alias/b", "KeyId": key})
}

// A key is disabled, scheduled for deletion and brought back. Each error says who changed the key's state, and when.
func TestKeyLifecycle(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	state := func() string { return h.OK(t, "DescribeKey", params{"KeyId": key}).Text("KeyMetadata.KeyState") }

	// The key is disabled at 09:00.
	h.Clock.Advance(time.Hour)
	h.OK(t, "DisableKey", params{"KeyId": key})
	r := h.Fails(t, protocol.CodeRejectedDisabled, "Decrypt", params{"CiphertextBlob": blob})
	r.MessageIs(t, "Key "+key+" is Disabled since 2026-11-24T09:00:00Z by acs:ram::1234567890123456:root.")
	if !strings.HasSuffix(r.Text("Recommend"), "meridian key enable "+key) {
		t.Errorf("recommends %q; want it to end with %q", r.Text("Recommend"), "meridian key enable "+key)
	}

	// At 10:00 it is disabled again, and scheduled for deletion in seven days.
	h.Clock.Advance(time.Hour)
	h.OK(t, "DisableKey", params{"KeyId": key}) // A second disable keeps the time of the first.
	h.Fails(t, protocol.CodeRejectedDisabled, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}).MessageContains(t,
		"T09:00:00Z")
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	r = h.Fails(t, protocol.CodeRejectedPendingDeletion, "Decrypt", params{"CiphertextBlob": blob})
	r.MessageIs(t, "Key "+key+
		" has been pending deletion since 2026-11-24T10:00:00Z by acs:ram::1234567890123456:root and will be deleted at 2026-12-01T10:00:00Z.")
	h.OK(t, "DescribeKey", params{"KeyId": key}).Has(t, params{"KeyMetadata.DeleteDate": "2026-12-01T10:00:00Z"})
	r = h.Fails(t, protocol.CodeRejectedStateModifiedFailed, "EnableKey", params{"KeyId": key})
	r.MessageIs(t, "Key "+key+
		" is PendingDeletion since 2026-11-24T10:00:00Z by acs:ram::1234567890123456:root; EnableKey is not allowed in this state.")

	// Cancelling the deletion enables the key.
	h.OK(t, "CancelKeyDeletion", params{"KeyId": key})
	if state() != "Enabled" {
		t.Errorf("after CancelKeyDeletion the key is %s; want Enabled", state())
	}
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob}).Has(t, params{"Plaintext": apitest.B64("hello")})

	// An empty description replaces the previous one.
	h.OK(t, "UpdateKeyDescription", params{"KeyId": key, "Description": "one"})
	h.OK(t, "UpdateKeyDescription", params{"KeyId": key, "Description": ""})
	if got := h.OK(t, "DescribeKey", params{"KeyId": key}).Text("KeyMetadata.Description"); got != "" {
		t.Errorf("description %q; want an empty string", got)
	}
}

func TestDestroyedKeyIsGone(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	h.OK(t, "CreateAlias", params{"AliasName": "alias/doomed", "KeyId": key})
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	h.Clock.Advance(7*24*time.Hour + time.Second)
	h.Destroy(t, key)
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "DescribeKey", params{"KeyId": key})
	h.Fails(t, protocol.CodeForbiddenAliasNotFound, "DescribeKey", params{"KeyId": "alias/doomed"})
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "Decrypt", params{"CiphertextBlob": blob})
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "CancelKeyDeletion", params{"KeyId": key})
	if n := h.OK(t, "ListKeys", nil).Number("TotalCount"); n != 0 {
		t.Errorf("%d keys are listed; want 0", n)
	}
}
