package actions_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

func TestDecapsulateRejectsOnlyAWrongLength(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for spec, size := range map[string]int{"ML_KEM_768": 1088, "ML_KEM_1024": 1568} {
		key := h.NewKeyOf(t, spec, "")
		p := params{"KeyId": key, "KeyVersionId": h.NewestVersion(t, key)}
		sent := h.OK(t, "Encapsulate", p)
		secret := sent.Text("SharedSecret")
		ciphertext := apitest.Unb64(t, sent.Text("CiphertextBlob"))
		if len(ciphertext) != size {
			t.Fatalf("%s: the ciphertext has %d bytes, want %d", spec, len(ciphertext), size)
		}
		with := func(blob []byte) params { return apitest.With(p, "CiphertextBlob", apitest.B64(string(blob))) }
		received := h.OK(t, "Decapsulate", with(ciphertext))
		received.Has(t, params{"SharedSecret": secret})
		for _, r := range []apitest.Reply{sent, received} {
			records := apitest.AuditRecordsOf(t, h.Server, r)
			if len(records) != 1 || strings.Contains(records[0].Raw, secret) {
				t.Errorf("%s: got the audit records %v, want one without the secret", spec, records)
			}
		}

		ciphertext[0] ^= 1
		other := h.OK(t, "Decapsulate", with(ciphertext)).Text("SharedSecret")
		if other == secret || len(apitest.Unb64(t, other)) != 32 {
			t.Errorf("%s: a corrupt ciphertext gives %s, want 32 other bytes than %s", spec, other, secret)
		}
		for _, wrong := range [][]byte{ciphertext[1:], append(ciphertext, 0)} {
			h.FailsSaying(t, protocol.CodeInvalidParameter, apitest.Decimal(int64(size)), "Decapsulate", with(wrong))
			h.FailsAWS(t, "InvalidCiphertextException", "Decapsulate", apitest.Fields{
				"KeyId": key, "EncapsulationAlgorithm": "ML_KEM", "SharedSecretCiphertextBlob": apitest.B64(string(wrong)),
			})
		}
	}
}

// A second version would decapsulate the first one's ciphertexts to wrong secrets.
func TestMLKEMKeysAreNeitherRotatedNorImported(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKeyOf(t, "ML_KEM_768", "")
	h.FailsSaying(t, protocol.CodeRejectedUnsupportedOperation, "has one version", "CreateKeyVersion", params{"KeyId": key})
	h.Fails(t, protocol.CodeUnsupportedOperation, "UpdateRotationPolicy",
		params{"KeyId": key, "EnableAutomaticRotation": "true", "RotationInterval": "30d"})
	h.FailsSaying(t, protocol.CodeInvalidParameter, "cannot be imported", "CreateKey",
		params{"KeySpec": "ML_KEM_768", "Origin": "EXTERNAL"})
}
