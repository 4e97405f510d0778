package api

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// An action that accepts aliases responds with the key's id, however the request named the key. The other actions
// reject an alias with an error that says so.
func TestKeyCanBeNamedByIDARNOrAlias(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.ok(t, "CreateAlias", params{"AliasName": "alias/orders/main", "KeyId": key})
	own := "acs:kms:" + testRegionID + ":" + testAccount + ":"
	blob := h.encrypt(t, key, "hello")

	// These actions accept the key's id, its alias, and the ARN of either. Aliases are case-sensitive.
	takesAlias := map[string]params{
		"DescribeKey": nil, "Encrypt": {"Plaintext": "AA=="}, "GenerateDataKey": nil, "GenerateDataKeyWithoutPlaintext": nil,
	}
	for action, more := range takesAlias {
		for _, name := range []string{key, strings.ToUpper(key), own + "key/" + key, "alias/orders/main", own + "alias/orders/main"} {
			r := h.ok(t, action, with(more, "KeyId", name))
			if r.text("KeyId")+r.text("KeyMetadata.KeyId") != key {
				t.Errorf("%s of %s returned %s; want the key id %s", action, name, r.raw, key)
			}
		}
		h.fails(t, protocol.CodeForbiddenAliasNotFound, action, with(more, "KeyId", "alias/none"))
		h.fails(t, protocol.CodeForbiddenAliasNotFound, action, with(more, "KeyId", "alias/not an alias"))
		h.fails(t, protocol.CodeForbiddenAliasNotFound, action, with(more, "KeyId", own+"alias/none"))
		h.fails(t, protocol.CodeForbiddenAliasNotFound, action, with(more, "KeyId", "alias/ORDERS/main"))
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
			r := h.fails(t, protocol.CodeUnsupportedAlias, action, with(more, "KeyId", name))
			r.statusIs(t, 400)
			r.messageContains(t, action)
		}
		takesAlias[action] = more
	}

	// The map takesAlias now also holds the actions that reject aliases. Every action in it must reject an unknown id,
	// the ARN of another account, a malformed id, and the ARN of another region.
	const missing = "11111111-2222-4333-8444-555555555555"
	for action, more := range takesAlias {
		h.fails(t, protocol.CodeForbiddenKeyNotFound, action, with(more, "KeyId", missing))
		h.fails(t, protocol.CodeForbiddenKeyNotFound, action, with(more, "KeyId", own+"key/"+missing))
		h.fails(t, protocol.CodeForbiddenKeyNotFound, action, with(more, "KeyId", "acs:kms:"+testRegionID+":999:key/"+key))
		h.fails(t, protocol.CodeForbiddenKeyNotFound, action, with(more, "KeyId", "nonsense"))
		h.fails(t, protocol.CodeInvalidParameter, action, with(more, "KeyId", "bell\a"))
		r := h.fails(t, protocol.CodeInvalidParameterWrongRegion, action,
			with(more, "KeyId", "acs:kms:cn-shanghai:"+testAccount+":key/"+key))
		r.messageContains(t, "cn-shanghai", testRegionID, "KeyId")
	}

	// The destination of ReEncrypt is resolved in the same way.
	h.ok(t, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": own + "alias/orders/main"})
	h.fails(t, protocol.CodeForbiddenAliasNotFound, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": "alias/none"})
	h.fails(t, protocol.CodeForbiddenKeyNotFound, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": missing})
}

// Aliases with unusual but valid names can be created, moved to another key and deleted.
func TestAliasNames(t *testing.T) {
	h := newHarness(t, Limits{})
	key, other := h.newKey(t), h.newKey(t)
	for _, name := range []string{"alias/a", "alias/" + strings.Repeat("x", 255), "alias/Az09_/-", "alias//", "alias/ac", "alias/ACS"} {
		h.ok(t, "CreateAlias", params{"AliasName": name, "KeyId": key})
		h.fails(t, protocol.CodeAliasAlreadyExists, "CreateAlias", params{"AliasName": name, "KeyId": other}).statusIs(t, 400)
		h.ok(t, "DescribeKey", params{"KeyId": name})
		h.ok(t, "UpdateAlias", params{"AliasName": name, "KeyId": other})
		h.ok(t, "DescribeKey", params{"KeyId": name}).has(t, params{"KeyMetadata.KeyId": other})
		h.ok(t, "DeleteAlias", params{"AliasName": name})
		h.fails(t, protocol.CodeForbiddenAliasNotFound, "DescribeKey", params{"KeyId": name})
		h.fails(t, protocol.CodeForbiddenAliasNotFound, "DeleteAlias", params{"AliasName": name})
		h.fails(t, protocol.CodeForbiddenAliasNotFound, "UpdateAlias", params{"AliasName": name, "KeyId": other})
	}
}
