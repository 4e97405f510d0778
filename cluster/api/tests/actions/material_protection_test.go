package actions_test

import (
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

func TestDeletionProtectionCoversImportedMaterial(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.ImportedKey(t)
	protect := params{"KeyId": key, "EnableDeletionProtection": "true"}
	h.OK(t, "SetDeletionProtection", protect)
	h.FailsBeforeWriting(t, protocol.CodeRejectedDeletionProtection, "Key "+key+" has deletion protection enabled.",
		"DeleteKeyMaterial", params{"KeyId": key})
	h.FailsAWS(t, "KMSInvalidStateException", "DeleteImportedKeyMaterial", apitest.Fields{"KeyId": key})
	h.NewUser(t).Fails(t, protocol.CodeForbiddenNoPermission, "DeleteKeyMaterial", params{"KeyId": key})

	h.OK(t, "SetDeletionProtection", apitest.With(protect, "EnableDeletionProtection", "false"))
	h.OK(t, "DeleteKeyMaterial", params{"KeyId": key})
}
