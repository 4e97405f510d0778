package api

import (
	"bytes"
	stdcrypto "crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha512"
	"crypto/x509"
	"testing"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

func TestDataKeyPairDecryptsToItsPrivateKey(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	context := fields{"app": "pay"}
	for _, spec := range []string{"RSA_2048", "RSA_4096", "ECC_NIST_P256", "ECC_NIST_P521", "ECC_NIST_EDWARDS25519"} {
		request := fields{"KeyId": key, "KeyPairSpec": spec, "EncryptionContext": context}
		for operation, hasPlaintext := range map[string]bool{"GenerateDataKeyPair": true, "GenerateDataKeyPairWithoutPlaintext": false} {
			r := h.okAWS(t, operation, request)
			blob := fields{"CiphertextBlob": r.text("PrivateKeyCiphertextBlob")}
			h.failsAWS(t, "InvalidCiphertextException", "Decrypt", blob)
			blob["EncryptionContext"] = context
			plaintext := h.okAWS(t, "Decrypt", blob).text("Plaintext")
			private, err := x509.ParsePKCS8PrivateKey(unb64(t, plaintext))
			if err != nil {
				t.Fatalf("%s: %v", spec, err)
			}
			public, err := x509.MarshalPKIXPublicKey(private.(stdcrypto.Signer).Public())
			if err != nil || !bytes.Equal(public, unb64(t, r.text("PublicKey"))) || r.text("KeyPairSpec") != spec {
				t.Errorf("%s: the public key is not that of the private key: %v", spec, err)
			}
			if got, found := r.body["PrivateKeyPlaintext"]; found != hasPlaintext || found && got != plaintext {
				t.Errorf("%s of %s has the wrong PrivateKeyPlaintext", operation, spec)
			}
		}
	}
}

// GenerateDataKeyPair checks a request before it generates the key pair, so a rejected request costs no generation. It
// checks the master key's state again afterwards. The test's generator counts its calls, and disables the master key as
// a side effect.
func TestDataKeyPairIsCheckedBeforeAndAfterItsGeneration(t *testing.T) {
	h := newHarness(t, Limits{})
	p := params{"KeyId": h.newKey(t), "KeyPairSpec": "EC_P256"}
	generated := 0
	node := h.onNewNode(t, func(cfg *Config) {
		cfg.generateKey = func(a crypto.Algorithm) (*crypto.PrivateKey, error) {
			generated++
			h.ok(t, "DisableKey", p)
			return crypto.GenerateKey(a)
		}
	})
	const action = "GenerateDataKeyPair"

	// These four calls are rejected before the generation.
	node.fails(t, protocol.CodeDryRunOperationError, action, with(p, "DryRun", "true"))
	node.fails(t, protocol.CodeInvalidParameter, action, with(p, "KeyPairSpec", "HMAC_256"))
	node.fails(t, protocol.CodeUnsupportedOperation, action, with(p, "KeyId", h.newKeyOf(t, "EC_P256", "")))
	node.newUser(t).fails(t, forbidden, action, p)

	// This call generates a key pair, and then finds that the test's generator has disabled the master key.
	node.fails(t, protocol.CodeRejectedDisabled, action, p)
	// The key is already disabled, so this call generates nothing.
	node.fails(t, protocol.CodeRejectedDisabled, action, p)
	if generated != 1 {
		t.Errorf("%d pairs were generated, want 1", generated)
	}
}

// DeriveSharedSecret returns the same secret that the other party computes with crypto/ecdh.
func TestDeriveSharedSecretAgreesWithThePeersECDH(t *testing.T) {
	h := newHarness(t, Limits{})
	for spec, curve := range map[string]elliptic.Curve{
		"ECC_NIST_P256": elliptic.P256(), "ECC_NIST_P384": elliptic.P384(), "ECC_NIST_P521": elliptic.P521(),
	} {
		key := h.okAWS(t, "CreateKey", fields{"KeySpec": spec, "KeyUsage": "KEY_AGREEMENT"}).text("KeyMetadata.KeyId")
		described := h.okAWS(t, "GetPublicKey", fields{"KeyId": key})
		says(t, described, `"KeyAgreementAlgorithms":["ECDH"]`)
		ours := must(must(x509.ParsePKIXPublicKey(unb64(t, described.text("PublicKey")))).(*ecdsa.PublicKey).ECDH())
		peer := must(must(ecdsa.GenerateKey(curve, rand.Reader)).ECDH())
		der := must(x509.MarshalPKIXPublicKey(peer.Public()))
		request := fields{"KeyId": key, "KeyAgreementAlgorithm": "ECDH", "PublicKey": b64(string(der))}
		says(t, h.okAWS(t, "DeriveSharedSecret", request), `"SharedSecret":"`+b64(string(must(peer.ECDH(ours))))+`"`)

		// A signing key is rejected. So is a public key that is invalid, or on another curve.
		signingKey := h.okAWS(t, "CreateKey", fields{"KeySpec": spec, "KeyUsage": "SIGN_VERIFY"}).text("KeyMetadata.KeyId")
		request["KeyId"] = signingKey
		h.failsAWS(t, "InvalidKeyUsageException", "DeriveSharedSecret", request)
		request["KeyId"] = key
		der[len(der)-1] ^= 1 // the point is no longer on the curve
		for _, wrong := range [][]byte{der, mustGenerate(t, crypto.AlgorithmECP256K).Public().DER()} {
			request["PublicKey"] = b64(string(wrong))
			h.failsAWS(t, "ValidationException", "DeriveSharedSecret", request)
		}
	}
}

// With MessageType DIGEST, AWS KMS hashes the input again before it signs with Ed25519ph. So the signature must verify
// against the SHA-512 of the digest. (Alibaba Cloud's API signs the digest as it is.)
func TestAWSHashesTheDigestOfEd25519phAgain(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKeyOf(t, "ECC_NIST_EDWARDS25519", "")
	der := unb64(t, h.okAWS(t, "GetPublicKey", fields{"KeyId": key}).text("PublicKey"))
	public := must(x509.ParsePKIXPublicKey(der)).(ed25519.PublicKey)
	once := sha512.Sum512([]byte("message"))
	twice := sha512.Sum512(once[:])
	request := fields{"KeyId": key, "SigningAlgorithm": crypto.Ed25519ph, "MessageType": "DIGEST", "Message": b64(string(once[:]))}
	signature := unb64(t, h.okAWS(t, "Sign", request).text("Signature"))
	if err := ed25519.VerifyWithOptions(public, twice[:], signature, &ed25519.Options{Hash: stdcrypto.SHA512}); err != nil {
		t.Error(err)
	}

	// Pure Ed25519 does not accept a digest.
	request["SigningAlgorithm"] = crypto.Ed25519
	h.failsAWS(t, "ValidationException", "Sign", request)
}

// The dry run of a valid request gets DryRunOperationException. After one bit of its ciphertext, signature or MAC is
// flipped, the dry run gets the same error as a real call.
func TestDryRunOfTheAWSAPIFailsLikeTheRealCall(t *testing.T) {
	h := newHarness(t, Limits{})
	mac := macFixture(t, h)
	signer := h.newKeyOf(t, "EC_P256", "")
	signing := fields{"KeyId": signer, "Message": "AA==", "SigningAlgorithm": "ECDSA_SHA_256"}
	signing["Signature"] = h.okAWS(t, "Sign", signing).text("Signature")
	key := h.newKey(t)
	blob := h.encrypt(t, key, "secret")
	rsa := fields{"KeyId": h.newKeyOf(t, "RSA_2048", ""), "EncryptionAlgorithm": "RSAES_OAEP_SHA_256", "Plaintext": "AA=="}
	rsa["CiphertextBlob"] = h.okAWS(t, "Encrypt", rsa).text("CiphertextBlob")
	delete(rsa, "Plaintext")
	for _, tt := range []struct {
		operation, damaged, errorType string
		request                       fields
	}{
		{"Decrypt", "CiphertextBlob", "InvalidCiphertextException", fields{"CiphertextBlob": blob}},
		{"Decrypt", "CiphertextBlob", "InvalidCiphertextException", rsa},
		{"ReEncrypt", "CiphertextBlob", "InvalidCiphertextException", fields{"CiphertextBlob": blob, "DestinationKeyId": key}},
		{"Verify", "Signature", "KMSInvalidSignatureException", signing},
		{
			"VerifyMac", "Mac", "KMSInvalidMacException",
			fields{"KeyId": mac["KeyId"], "Message": mac["Message"], "Mac": mac["Mac"], "MacAlgorithm": "HMAC_SHA_256"},
		},
	} {
		tt.request["DryRun"] = true
		h.failsAWS(t, "DryRunOperationException", tt.operation, tt.request)
		value := unb64(t, tt.request[tt.damaged].(string))
		value[len(value)-1] ^= 1
		tt.request[tt.damaged] = b64(string(value))
		h.failsAWS(t, tt.errorType, tt.operation, tt.request)
	}
}

// must returns the result of a call that fails only if the test is wrong.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
