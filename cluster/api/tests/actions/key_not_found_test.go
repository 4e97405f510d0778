package actions_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// In every action, an unknown key, an unknown alias and an unknown version each get their own error code. A parameter
// that accepts no aliases rejects one as unsupported or invalid instead.
func TestEveryActionReportsUnknownKeysAliasesAndVersions(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	const unknownID = "11111111-2222-4333-8444-555555555555"
	for i := range apitest.KMSActions {
		a := &apitest.KMSActions[i]
		for _, spec := range a.Params {
			name := a.Name + " " + spec.Name
			wantCode := func(value, code string) {
				t.Helper()
				p := apitest.With(apitest.Fixtures[a.Name](t, h), spec.Name, value)
				// The sample request of this action also names a key by its ARN. Remove that, because it is another
				// key.
				if a.Name == "SetDeletionProtection" {
					p = apitest.With(p, "ProtectedResourceArn", "-", spec.Name, value)
				}
				r := h.Fails(t, code, a.Name, p)
				isNotFound := code != protocol.CodeUnsupportedAlias && code != protocol.CodeInvalidParameter
				if isNotFound && !strings.Contains(r.Message(), value) {
					t.Errorf("%s: message %q does not name %s", name, r.Message(), value)
				}
			}
			switch {
			case spec.Type == actions.TypeKeyID && spec.Name != "SourceKeyId" && spec.Name != "ProtectedResourceArn":
				wantCode(unknownID, protocol.CodeForbiddenKeyNotFound)
				if spec.Alias {
					wantCode("alias/not-there", protocol.CodeForbiddenAliasNotFound)
				} else {
					wantCode("alias/not-there", protocol.CodeUnsupportedAlias)
				}
			case spec.Type == actions.TypeVersionID:
				wantCode(unknownID, protocol.CodeForbiddenKeyVersionNotFound)
			case spec.Name == "ResourceId" && spec.Required:
				spec.Name = "ResourceId.1"
				wantCode(unknownID, protocol.CodeForbiddenKeyNotFound)
				wantCode("alias/not-there", protocol.CodeInvalidParameter)
			}
		}
	}
	// A ciphertext can also name an unknown key, or another region.
	for _, action := range []string{"Decrypt", "ReEncrypt", "ExportDataKey"} {
		p := apitest.With(apitest.Fixtures[action](t, h), "CiphertextBlob", blobNaming(t, unknownID), "SourceKeyId",
			"-", "EncryptionContext", "-")
		h.Fails(t, protocol.CodeForbiddenKeyNotFound, action, p)
	}
	p := apitest.With(apitest.Fixtures["ExportDataKey"](t, h), "CiphertextBlob", blobOf(t, "cn-shanghai-self", unknownID))
	h.Fails(t, protocol.CodeInvalidParameterWrongRegion, "ExportDataKey", p)
}

func TestWriteToAMalformedKeyIDIsRejectedBeforeItIsProposed(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.FailsBeforeWriting(t, protocol.CodeForbiddenKeyNotFound, "There is no key not-an-id in region "+apitest.RegionID+".",
		"DisableKey", params{"KeyId": "not-an-id"})
}
