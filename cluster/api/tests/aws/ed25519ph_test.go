package aws_test

import (
	"crypto"
	"crypto/ed25519"
	"crypto/sha512"
	"crypto/x509"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// Ed25519ph signs a SHA-512 digest. With the MessageType RAW, the service hashes the message. With PRE_HASH, it takes
// the input as the digest. With DIGEST, it hashes the input although that is already a digest, as AWS does. Other
// algorithms reject PRE_HASH.
func TestAWSMessageTypesOfEd25519ph(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.SharedKey(t, "ECC_NIST_EDWARDS25519", apitest.UsageSign)
	public, err := x509.ParsePKIXPublicKey(apitest.Unb64(t,
		h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key}).Text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	const message = "release 1.2"
	digest := sha512.Sum512([]byte(message))
	digestOfDigest := sha512.Sum512(digest[:])
	request := func(algorithm, messageType, sent string) apitest.Fields {
		return apitest.Fields{"KeyId": key, "SigningAlgorithm": algorithm, "MessageType": messageType,
			"Message": apitest.B64(sent)}
	}
	for _, tc := range []struct {
		messageType, sent string
		signed            [sha512.Size]byte
	}{
		{"RAW", message, digest},
		{"PRE_HASH", string(digest[:]), digest},
		{"DIGEST", string(digest[:]), digestOfDigest},
	} {
		f := request("ED25519_PH_SHA_512", tc.messageType, tc.sent)
		signature := h.OkAWS(t, "Sign", f).Text("Signature")
		options := &ed25519.Options{Hash: crypto.SHA512}
		err := ed25519.VerifyWithOptions(public.(ed25519.PublicKey), tc.signed[:], apitest.Unb64(t, signature), options)
		if err != nil {
			t.Errorf("%s: %v", tc.messageType, err)
		}
		h.OkAWS(t, "Verify", with(f, "Signature", signature))
	}
	h.FailsAWS(t, "ValidationException", "Sign", request("ED25519_PH_SHA_512", "PRE_HASH", message))
	h.FailsAWS(t, "ValidationException", "Sign", request("ED25519_SHA_512", "PRE_HASH", string(digest[:])))
	h.FailsAWS(t, "ValidationException", "Sign", request("ECDSA_SHA_512", "PRE_HASH", string(digest[:])))
}
