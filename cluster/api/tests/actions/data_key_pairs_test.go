package actions_test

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

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

func TestDataKeyPairDecryptsToItsPrivateKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	context := apitest.Fields{"app": "pay"}
	for _, spec := range []string{"RSA_2048", "RSA_4096", "ECC_NIST_P256", "ECC_NIST_P521", "ECC_NIST_EDWARDS25519", "ML_DSA_65"} {
		request := apitest.Fields{"KeyId": key, "KeyPairSpec": spec, "EncryptionContext": context}
		for operation, hasPlaintext := range map[string]bool{"GenerateDataKeyPair": true, "GenerateDataKeyPairWithoutPlaintext": false} {
			r := h.OkAWS(t, operation, request)
			blob := apitest.Fields{"CiphertextBlob": r.Text("PrivateKeyCiphertextBlob")}
			h.FailsAWS(t, "InvalidCiphertextException", "Decrypt", blob)
			blob["EncryptionContext"] = context
			plaintext := h.OkAWS(t, "Decrypt", blob).Text("Plaintext")
			private, err := x509.ParsePKCS8PrivateKey(apitest.Unb64(t, plaintext))
			if err != nil {
				t.Fatalf("%s: %v", spec, err)
			}
			public, err := x509.MarshalPKIXPublicKey(private.(stdcrypto.Signer).Public())
			if err != nil || !bytes.Equal(public, apitest.Unb64(t, r.Text("PublicKey"))) || r.Text("KeyPairSpec") != spec {
				t.Errorf("%s: the public key is not that of the private key: %v", spec, err)
			}
			if got, found := r.Body["PrivateKeyPlaintext"]; found != hasPlaintext || found && got != plaintext {
				t.Errorf("%s of %s has the wrong PrivateKeyPlaintext", operation, spec)
			}
		}
	}
}

// GenerateDataKeyPair checks a request before it generates the key pair, so a rejected request costs no generation. It
// checks the master key's state again afterwards. The test's generator counts its calls, and disables the master key as
// a side effect.
func TestDataKeyPairIsCheckedBeforeAndAfterItsGeneration(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"KeyId": h.NewKey(t), "KeyPairSpec": "EC_P256"}
	generated := 0
	node := h.OnNewNode(t, func(cfg *api.Config) {
		cfg.GenerateKey = func(a crypto.Algorithm) (*crypto.PrivateKey, error) {
			generated++
			h.OK(t, "DisableKey", p)
			return crypto.GenerateKey(a)
		}
	})
	const action = "GenerateDataKeyPair"

	// These four calls are rejected before the generation.
	node.Fails(t, protocol.CodeDryRunOperationError, action, apitest.With(p, "DryRun", "true"))
	node.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(p, "KeyPairSpec", "HMAC_256"))
	node.Fails(t, protocol.CodeUnsupportedOperation, action, apitest.With(p, "KeyId", h.NewKeyOf(t, "EC_P256", "")))
	node.NewUser(t).Fails(t, apitest.Forbidden, action, p)

	// This call generates a key pair, and then finds that the test's generator has disabled the master key.
	node.Fails(t, protocol.CodeRejectedDisabled, action, p)
	// The key is already disabled, so this call generates nothing.
	node.Fails(t, protocol.CodeRejectedDisabled, action, p)
	if generated != 1 {
		t.Errorf("%d pairs were generated, want 1", generated)
	}
}

// DeriveSharedSecret returns the same secret that the other party computes with crypto/ecdh.
func TestDeriveSharedSecretAgreesWithThePeersECDH(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for spec, curve := range map[string]elliptic.Curve{
		"ECC_NIST_P256": elliptic.P256(), "ECC_NIST_P384": elliptic.P384(), "ECC_NIST_P521": elliptic.P521(),
	} {
		key := h.OkAWS(t, "CreateKey", apitest.Fields{"KeySpec": spec,
			"KeyUsage": "KEY_AGREEMENT"}).Text("KeyMetadata.KeyId")
		described := h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key})
		apitest.Says(t, described, `"KeyAgreementAlgorithms":["ECDH"]`)
		ours := must.Get(must.Get(x509.ParsePKIXPublicKey(apitest.Unb64(t, described.Text("PublicKey")))).(*ecdsa.PublicKey).ECDH())
		peer := must.Get(must.Get(ecdsa.GenerateKey(curve, rand.Reader)).ECDH())
		der := must.Get(x509.MarshalPKIXPublicKey(peer.Public()))
		request := apitest.Fields{"KeyId": key, "KeyAgreementAlgorithm": "ECDH", "PublicKey": apitest.B64(string(der))}
		apitest.Says(t, h.OkAWS(t, "DeriveSharedSecret", request),
			`"SharedSecret":"`+apitest.B64(string(must.Get(peer.ECDH(ours))))+`"`)

		// A signing key is rejected. So is a public key that is invalid, or on another curve.
		signingKey := h.OkAWS(t, "CreateKey", apitest.Fields{"KeySpec": spec,
			"KeyUsage": "SIGN_VERIFY"}).Text("KeyMetadata.KeyId")
		request["KeyId"] = signingKey
		h.FailsAWS(t, "InvalidKeyUsageException", "DeriveSharedSecret", request)
		request["KeyId"] = key
		der[len(der)-1] ^= 1 // the point is no longer on the curve
		for _, wrong := range [][]byte{der, apitest.MustGenerate(t, crypto.AlgorithmECP256K).Public().DER()} {
			request["PublicKey"] = apitest.B64(string(wrong))
			h.FailsAWS(t, "ValidationException", "DeriveSharedSecret", request)
		}
	}
}

// With MessageType DIGEST, AWS KMS hashes the input again before it signs with Ed25519ph. So the signature must verify
// against the SHA-512 of the digest. (Alibaba Cloud's API signs the digest as it is.)
func TestAWSHashesTheDigestOfEd25519phAgain(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKeyOf(t, "ECC_NIST_EDWARDS25519", "")
	der := apitest.Unb64(t, h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key}).Text("PublicKey"))
	public := must.Get(x509.ParsePKIXPublicKey(der)).(ed25519.PublicKey)
	once := sha512.Sum512([]byte("message"))
	twice := sha512.Sum512(once[:])
	request := apitest.Fields{"KeyId": key, "SigningAlgorithm": crypto.Ed25519ph, "MessageType": "DIGEST",
		"Message": apitest.B64(string(once[:]))}
	signature := apitest.Unb64(t, h.OkAWS(t, "Sign", request).Text("Signature"))
	if err := ed25519.VerifyWithOptions(public, twice[:], signature, &ed25519.Options{Hash: stdcrypto.SHA512}); err != nil {
		t.Error(err)
	}

	// Pure Ed25519 does not accept a digest.
	request["SigningAlgorithm"] = crypto.Ed25519
	h.FailsAWS(t, "ValidationException", "Sign", request)
}

// The dry run of a valid request gets DryRunOperationException. After one bit of its ciphertext, signature or MAC is
// flipped, the dry run gets the same error as a real call.
func TestDryRunOfTheAWSAPIFailsLikeTheRealCall(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	mac := apitest.MacFixture(t, h)
	signer := h.NewKeyOf(t, "EC_P256", "")
	signing := apitest.Fields{"KeyId": signer, "Message": "AA==", "SigningAlgorithm": "ECDSA_SHA_256"}
	signing["Signature"] = h.OkAWS(t, "Sign", signing).Text("Signature")
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "secret")
	rsa := apitest.Fields{"KeyId": h.NewKeyOf(t, "RSA_2048", ""), "EncryptionAlgorithm": "RSAES_OAEP_SHA_256",
		"Plaintext": "AA=="}
	rsa["CiphertextBlob"] = h.OkAWS(t, "Encrypt", rsa).Text("CiphertextBlob")
	delete(rsa, "Plaintext")
	for _, tt := range []struct {
		operation, damaged, errorType string
		request                       apitest.Fields
	}{
		{"Decrypt", "CiphertextBlob", "InvalidCiphertextException", apitest.Fields{"CiphertextBlob": blob}},
		{"Decrypt", "CiphertextBlob", "InvalidCiphertextException", rsa},
		{"ReEncrypt", "CiphertextBlob", "InvalidCiphertextException",
			apitest.Fields{"CiphertextBlob": blob, "DestinationKeyId": key}},
		{"Verify", "Signature", "KMSInvalidSignatureException", signing},
		{
			"VerifyMac", "Mac", "KMSInvalidMacException",
			apitest.Fields{"KeyId": mac["KeyId"], "Message": mac["Message"], "Mac": mac["Mac"],
				"MacAlgorithm": "HMAC_SHA_256"},
		},
	} {
		tt.request["DryRun"] = true
		h.FailsAWS(t, "DryRunOperationException", tt.operation, tt.request)
		value := apitest.Unb64(t, tt.request[tt.damaged].(string))
		value[len(value)-1] ^= 1
		tt.request[tt.damaged] = apitest.B64(string(value))
		h.FailsAWS(t, tt.errorType, tt.operation, tt.request)
	}
}
