package api

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"meridian/cluster/protocol"
)

// The region's limits are three keys and ten key versions. Rotation of the first key is rejected once it has eight
// versions, because the last two are reserved for the two keys that can still be created.
func TestRotationLeavesVersionsForNewKeys(t *testing.T) {
	h := newHarness(t, Limits{Keys: 3, KeyVersions: 10, VersionInterval: -1})
	rotate := params{"KeyId": h.newKey(t)}
	for range 7 {
		h.ok(t, "CreateKeyVersion", rotate)
	}
	says(t, h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", rotate), "reserved for new keys")
	h.newKey(t)
	h.newKey(t)
}

// Decrypt's error gives a hint if the ciphertext was Base64-encoded twice, or names a version that the key lacks.
func TestDecryptExplainsDoubleEncodingAndAMissingVersion(t *testing.T) {
	h := newHarness(t, Limits{})
	sealed := h.ok(t, "Encrypt", sealing(h.newKey(t)))
	blob := sealed.text("CiphertextBlob")
	encodedTwice := params{"CiphertextBlob": b64(blob)}
	says(t, h.fails(t, protocol.CodeInvalidParameter, "Decrypt", encodedTwice), "does not open", "Base64-encoded twice")

	version := uuid.MustParse(sealed.text("KeyVersionId"))
	ofUnknownVersion := strings.Replace(string(unb64(t, blob)), string(version[:]), strings.Repeat("\x01", 16), 1)
	lost := params{"CiphertextBlob": b64(ofUnknownVersion)}
	says(t, h.fails(t, protocol.CodeInvalidParameter, "Decrypt", lost), "does not open", "needs version 01010101-",
		"partner is unreachable")
	h.newUser(t).fails(t, forbidden, "Decrypt", lost) // A caller without permission gets no such hint.
}
