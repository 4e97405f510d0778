package aws_test

import (
	"crypto/mldsa"
	"crypto/sha3"
	"crypto/x509"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storetest/must"
)

// ML-DSA signs a RAW message or its EXTERNAL_MU, with the same kind of signature. It takes no digest, although a SHA-512
// digest is as long as mu.
func TestAWSMessageTypesOfMLDSA(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKeyOf(t, "ML_DSA_87", apitest.UsageSign)
	described := h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key})
	apitest.Says(t, described, `"SigningAlgorithms":["ML_DSA_SHAKE_256"]`)
	public := must.Get(x509.ParsePKIXPublicKey(apitest.Unb64(t, described.Text("PublicKey")))).(*mldsa.PublicKey)
	message := strings.Repeat("m", 4096)
	mu := string(sha3.SumSHAKE256(slices.Concat(sha3.SumSHAKE256(public.Bytes(), 64), []byte{0, 0}, []byte(message)), 64))
	request := func(messageType, sent string) apitest.Fields {
		return apitest.Fields{
			"KeyId": key, "SigningAlgorithm": "ML_DSA_SHAKE_256", "MessageType": messageType, "Message": apitest.B64(sent),
		}
	}
	for messageType, sent := range map[string]string{"RAW": message, "EXTERNAL_MU": mu} {
		signed := h.OkAWS(t, "Sign", request(messageType, sent))
		apitest.Says(t, signed, `"SigningAlgorithm":"ML_DSA_SHAKE_256"`)
		signature := signed.Text("Signature")
		if err := mldsa.Verify(public, []byte(message), apitest.Unb64(t, signature), nil); err != nil {
			t.Errorf("%s: %v", messageType, err)
		}
		h.OkAWS(t, "Verify", with(request("RAW", message), "Signature", signature))
		h.FailsAWS(t, "KMSInvalidSignatureException", "Verify", with(request("RAW", mu), "Signature", signature))
		h.FailsAWS(t, "UnsupportedOperationException", "Verify", with(request("EXTERNAL_MU", mu), "Signature", signature))
	}
	for _, wrong := range []apitest.Fields{
		request("DIGEST", mu),
		request("PRE_HASH", mu),
		request("EXTERNAL_MU", mu[:32]),
		request("RAW", message+"m"),
		with(request("EXTERNAL_MU", mu), "SigningAlgorithm", "ECDSA_SHA_512"),
		with(request("EXTERNAL_MU", mu), "SigningAlgorithm", "ED25519_SHA_512"),
		with(request("DIGEST", mu), "SigningAlgorithm", "ML_DSA_EXTERNAL_MU"),
	} {
		h.FailsAWS(t, "ValidationException", "Sign", wrong)
	}
	otherKey := h.SharedKey(t, "EC_P256", apitest.UsageSign)
	h.FailsAWS(t, "InvalidKeyUsageException", "Sign", with(request("EXTERNAL_MU", mu), "KeyId", otherKey))
	r := h.FailsAWS(t, "InvalidKeyUsageException", "Sign", with(request("RAW", "m"), "SigningAlgorithm", "ECDSA_SHA_256"))
	apitest.Says(t, r, "must be ML_DSA_SHAKE_256 for this key") // this API has no name for the scheme of mu
}
