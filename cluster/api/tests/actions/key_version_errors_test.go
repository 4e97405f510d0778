package actions_test

import (
	"strings"
	"testing"
	"uuid"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// The region's limits are three keys and ten key versions. Rotation of the first key is rejected once it has eight
// versions, because the last two are reserved for the two keys that can still be created.
func TestRotationLeavesVersionsForNewKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{Keys: 3, KeyVersions: 10, VersionInterval: -1})
	rotate := params{"KeyId": h.NewKey(t)}
	for range 7 {
		h.OK(t, "CreateKeyVersion", rotate)
	}
	apitest.Says(t, h.Fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", rotate), "reserved for new keys")
	h.NewKey(t)
	h.NewKey(t)
}

// Decrypt's error gives a hint if the ciphertext was Base64-encoded twice, or names a version that the key lacks.
func TestDecryptExplainsDoubleEncodingAndAMissingVersion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	sealed := h.OK(t, "Encrypt", apitest.Sealing(h.NewKey(t)))
	blob := sealed.Text("CiphertextBlob")
	encodedTwice := params{"CiphertextBlob": apitest.B64(blob)}
	apitest.Says(t, h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", encodedTwice), "does not open",
		"Base64-encoded twice")

	version := uuid.MustParse(sealed.Text("KeyVersionId"))
	ofUnknownVersion := strings.Replace(string(apitest.Unb64(t, blob)), string(version[:]), strings.Repeat("\x01", 16), 1)
	lost := params{"CiphertextBlob": apitest.B64(ofUnknownVersion)}
	apitest.Says(t, h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", lost), "does not open", "needs version 01010101-",
		"partner is unreachable")
	h.NewUser(t).Fails(t, apitest.Forbidden, "Decrypt", lost) // A caller without permission gets no such hint.
}
