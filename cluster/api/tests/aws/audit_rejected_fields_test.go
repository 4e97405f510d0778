package aws_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// Each AWS request has one invalid field. The audit record must name that field, and its description of the problem
// must contain the case's expected text. The name of an unknown field may be a secret, so it is not recorded.
func TestAWSRejectedFieldIsRecorded(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	encrypt := apitest.Fields{"KeyId": key, "Plaintext": "AA=="}
	verify := apitest.Fields{"KeyId": h.SharedKey(t, "EC_P256", apitest.UsageSign), "Message": "AA==", "Signature": "AA=="}
	for _, tc := range []struct {
		operation       string
		input           apitest.Fields
		parameter, part string
	}{
		{"Decrypt", apitest.Fields{"CiphertextBlob": blob, "EncryptionContext": apitest.Fields{"a": "b"}},
			"CiphertextBlob", "context does not match"},
		{"Decrypt", apitest.Fields{"CiphertextBlob": apitest.WithLineBreak(blob)}, "CiphertextBlob", "without line breaks"},
		{"Decrypt", apitest.Fields{"CiphertextBlob": blob, "Recipient": apitest.Fields{"a": "b"}}, "Recipient",
			"not supported"},
		{"Encrypt", with(encrypt, "EncryptionContext", apitest.Fields{apitest.MisplacedSecret: 7}), "EncryptionContext",
			"not a string"},
		{"Encrypt", with(encrypt, "Plaintext", apitest.B64(strings.Repeat("x", 5000))), "Plaintext",
			"longer than 4096 bytes"},
		{"Encrypt", with(encrypt, "KeyId", 7), "KeyId", "must be a string"},
		{"Encrypt", with(encrypt, apitest.MisplacedSecret, true), "", "does not take such a field"},
		{"Encrypt", with(encrypt, "EncryptionAlgorithm", apitest.MisplacedSecret), "EncryptionAlgorithm", "it must be"},
		{"Verify", with(verify, "SigningAlgorithm", "ECDSA_SHA_384"), "SigningAlgorithm", "ECDSA_SHA_256 for this key"},
	} {
		h.WantCause(t, h.CallAWS(t, tc.operation, tc.input), tc.parameter, tc.part)
	}
}
