package api

import (
	"testing"

	"meridian/cluster/protocol"
)

func TestDeletionProtectionCoversImportedMaterial(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.importedKey(t)
	protect := params{"KeyId": key, "EnableDeletionProtection": "true"}
	h.ok(t, "SetDeletionProtection", protect)
	h.failsBeforeWriting(t, protocol.CodeRejectedDeletionProtection, "Key "+key+" has deletion protection enabled.",
		"DeleteKeyMaterial", params{"KeyId": key})
	h.failsAWS(t, "KMSInvalidStateException", "DeleteImportedKeyMaterial", fields{"KeyId": key})
	h.newUser(t).fails(t, protocol.CodeForbiddenNoPermission, "DeleteKeyMaterial", params{"KeyId": key})

	h.ok(t, "SetDeletionProtection", with(protect, "EnableDeletionProtection", "false"))
	h.ok(t, "DeleteKeyMaterial", params{"KeyId": key})
}
