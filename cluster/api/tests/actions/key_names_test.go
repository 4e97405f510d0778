package actions_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// An action that accepts aliases responds with the key's id, however the request named the key. The other actions
// reject an alias with an error that says so.
func TestKeyCanBeNamedByIDARNOrAlias(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	h.OK(t, "CreateAlias", params{"AliasName": "alias/orders/main", "KeyId": key})
	own := "acs:kms:" + apitest.RegionID + ":" + apitest.Account + ":"
	blob := h.Encrypt(t, key, "hello")

	// These actions accept the key's id, its alias, and the ARN of either. Aliases are case-sensitive.
	takesAlias := map[string]params{
		"DescribeKey": nil, "Encrypt": {"Plaintext": "AA=="}, "GenerateDataKey": nil, "GenerateDataKeyWithoutPlaintext": nil,
	}
	for action, more := range takesAlias {
		for _, name := range []string{key, strings.ToUpper(key), own + "key/" + key, "alias/orders/main", own + "alias/orders/main"} {
			r := h.OK(t, action, apitest.With(more, "KeyId", name))
			if r.Text("KeyId")+r.Text("KeyMetadata.KeyId") != key {
				t.Errorf("%s of %s returned %s; want the key id %s", action, name, r.Raw, key)
			}
		}
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, action, apitest.With(more, "KeyId", "alias/none"))
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, action, apitest.With(more, "KeyId", "alias/not an alias"))
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, action, apitest.With(more, "KeyId", own+"alias/none"))
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, action, apitest.With(more, "KeyId", "alias/ORDERS/main"))
	}

	// These actions reject any alias, whether or not it exists.
	for action, more := range map[string]params{
		"EnableKey":            nil,
		"DisableKey":           nil,
		"ScheduleKeyDeletion":  {"PendingWindowInDays": "7"},
		"CancelKeyDeletion":    nil,
		"UpdateKeyDescription": {"Description": "x"},
		"CreateAlias":          {"AliasName": "alias/b"},
		"UpdateAlias":          {"AliasName": "alias/orders/main"},
		"ListAliasesByKeyId":   nil,
	} {
		for _, name := range []string{"alias/orders/main", "alias/none", own + "alias/orders/main", "acs:kms:cn-shanghai:1:alias/x"} {
			r := h.Fails(t, protocol.CodeUnsupportedAlias, action, apitest.With(more, "KeyId", name))
			r.StatusIs(t, 400)
			r.MessageContains(t, action)
		}
		takesAlias[action] = more
	}

	// The map takesAlias now also holds the actions that reject aliases. Every action in it must reject an unknown id,
	// the ARN of another account, a malformed id, and the ARN of another region.
	const missing = "11111111-2222-4333-8444-555555555555"
	for action, more := range takesAlias {
		h.Fails(t, protocol.CodeForbiddenKeyNotFound, action, apitest.With(more, "KeyId", missing))
		h.Fails(t, protocol.CodeForbiddenKeyNotFound, action, apitest.With(more, "KeyId", own+"key/"+missing))
		h.Fails(t, protocol.CodeForbiddenKeyNotFound, action,
			apitest.With(more, "KeyId", "acs:kms:"+apitest.RegionID+":999:key/"+key))
		h.Fails(t, protocol.CodeForbiddenKeyNotFound, action, apitest.With(more, "KeyId", "nonsense"))
		h.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(more, "KeyId", "bell\a"))
		r := h.Fails(t, protocol.CodeInvalidParameterWrongRegion, action,
			apitest.With(more, "KeyId", "acs:kms:cn-shanghai:"+apitest.Account+":key/"+key))
		r.MessageContains(t, "cn-shanghai", apitest.RegionID, "KeyId")
	}

	// The destination of ReEncrypt is resolved in the same way.
	h.OK(t, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": own + "alias/orders/main"})
	h.Fails(t, protocol.CodeForbiddenAliasNotFound, "ReEncrypt",
		params{"CiphertextBlob": blob, "DestinationKeyId": "alias/none"})
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": missing})
}

// Aliases with unusual but valid names can be created, moved to another key and deleted.
func TestAliasNames(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, other := h.NewKey(t), h.NewKey(t)
	for _, name := range []string{"alias/a", "alias/" + strings.Repeat("x", 255), "alias/Az09_/-", "alias//", "alias/ac", "alias/ACS"} {
		h.OK(t, "CreateAlias", params{"AliasName": name, "KeyId": key})
		h.Fails(t, protocol.CodeAliasAlreadyExists, "CreateAlias",
			params{"AliasName": name, "KeyId": other}).StatusIs(t, 400)
		h.OK(t, "DescribeKey", params{"KeyId": name})
		h.OK(t, "UpdateAlias", params{"AliasName": name, "KeyId": other})
		h.OK(t, "DescribeKey", params{"KeyId": name}).Has(t, params{"KeyMetadata.KeyId": other})
		h.OK(t, "DeleteAlias", params{"AliasName": name})
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, "DescribeKey", params{"KeyId": name})
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, "DeleteAlias", params{"AliasName": name})
		h.Fails(t, protocol.CodeForbiddenAliasNotFound, "UpdateAlias", params{"AliasName": name, "KeyId": other})
	}
}
