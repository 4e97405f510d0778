package api

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"runtime"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/protocol"
	meridian "meridian/crypto"
)

// pair returns the parameters KeyId, KeyVersionId and Algorithm for an asymmetric key of this spec and usage. The
// harness reuses one key for each spec and usage.
func (h *harness) pair(tb testing.TB, spec, usage, algorithm string) params {
	tb.Helper()
	key := h.sharedKey(tb, spec, usage)
	return params{"KeyId": key, "KeyVersionId": h.newestVersion(tb, key), "Algorithm": algorithm}
}

// publicKey fetches a public key and parses it with the standard library.
func (h *harness) publicKey(tb testing.TB, p params) any {
	tb.Helper()
	block, rest := pem.Decode([]byte(h.ok(tb, "GetPublicKey", with(p, "Algorithm", "-")).text("PublicKey")))
	if block == nil || block.Type != "PUBLIC KEY" || len(rest) != 0 {
		tb.Fatalf("GetPublicKey returned the PEM block %v, and %d more bytes; want only a PUBLIC KEY block", block, len(rest))
	}
	public, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		tb.Fatal(err)
	}
	return public
}

// AsymmetricVerify accepts a signature of each algorithm, and reports an altered signature or another digest as
// invalid. Go's standard library must also accept the RSA and P-256 signatures.
func TestSignatureVerifiesOnlyUnchangedAndForItsDigest(t *testing.T) {
	h := newHarness(t, Limits{})
	digest := sha256.Sum256([]byte("hello"))
	stdlibVerifiers := map[string]func(public any, signature []byte) bool{
		"RSA_PSS_SHA_256": func(public any, s []byte) bool {
			return rsa.VerifyPSS(public.(*rsa.PublicKey), crypto.SHA256, digest[:], s, &rsa.PSSOptions{SaltLength: 32}) == nil
		},
		"RSA_PKCS1_SHA_256": func(public any, s []byte) bool {
			return rsa.VerifyPKCS1v15(public.(*rsa.PublicKey), crypto.SHA256, digest[:], s) == nil
		},
		"EC_P256": func(public any, s []byte) bool { return ecdsa.VerifyASN1(public.(*ecdsa.PublicKey), digest[:], s) },
	}
	for spec, algorithms := range map[string][]string{
		"RSA_2048": {"RSA_PSS_SHA_256", "RSA_PKCS1_SHA_256"}, "RSA_3072": {"RSA_PSS_SHA_256", "RSA_PKCS1_SHA_256"},
		"EC_P256": {"ECDSA_SHA_256"}, "EC_P256K": {"ECDSA_SHA_256"}, "EC_SM2": {"SM2DSA"},
	} {
		for _, algorithm := range algorithms {
			p := with(h.pair(t, spec, usageSign, algorithm), "Digest", b64(string(digest[:])))
			signed := h.ok(t, "AsymmetricSign", p)
			signature := unb64(t, signed.text("Value"))
			verify := stdlibVerifiers[algorithm]
			if verify == nil {
				verify = stdlibVerifiers[spec]
			}
			if verify != nil && !verify(h.publicKey(t, with(p, "Digest", "-")), signature) {
				t.Errorf("%s %s: the standard library rejects the signature", spec, algorithm)
			}
			for name, c := range map[string]struct {
				digest, value []byte
				want          bool
			}{
				"unchanged":       {digest[:], signature, true},
				"another digest":  {make([]byte, 32), signature, false},
				"a changed bit":   {digest[:], flipped(signature), false},
				"cut short":       {digest[:], signature[:len(signature)-1], false},
				"a byte too many": {digest[:], append(append([]byte{}, signature...), 0), false},
			} {
				r := h.ok(t, "AsymmetricVerify", with(p, "Digest", b64(string(c.digest)), "Value", b64(string(c.value))))
				if got, ok := r.body["Value"].(bool); !ok || got != c.want {
					t.Errorf("%s %s, %s: the signature is valid: %v, want %v", spec, algorithm, name, r.body["Value"], c.want)
				}
			}
		}
	}
}

func flipped(b []byte) []byte {
	b = append([]byte{}, b...)
	b[len(b)/2] ^= 1
	return b
}

// Each algorithm encrypts and decrypts a plaintext of its maximum length, and rejects a longer one. All invalid
// ciphertexts get the same error message, so that it reveals nothing.
func TestAsymmetricEncryptAndDecrypt(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, c := range []struct {
		spec, algorithm          string
		maxPlaintext, ciphertext int // sizes in bytes
	}{
		{"RSA_2048", "RSAES_OAEP_SHA_256", 190, 256}, {"RSA_2048", "RSAES_OAEP_SHA_1", 214, 256},
		{"RSA_3072", "RSAES_OAEP_SHA_256", 318, 384}, {"RSA_3072", "RSAES_OAEP_SHA_1", 342, 384},
		{"EC_SM2", "SM2PKE", 6047, 6144},
	} {
		t.Run(c.spec+" "+c.algorithm, func(t *testing.T) {
			p := h.pair(t, c.spec, usageEncrypt, c.algorithm)
			plaintext := strings.Repeat("x", c.maxPlaintext)
			encrypted := h.ok(t, "AsymmetricEncrypt", with(p, "Plaintext", b64(plaintext)))
			blob := unb64(t, encrypted.text("CiphertextBlob"))
			if len(blob) != c.ciphertext {
				t.Errorf("the ciphertext has %d bytes, want %d", len(blob), c.ciphertext)
			}
			h.ok(t, "AsymmetricDecrypt", with(p, "CiphertextBlob", b64(string(blob)))).
				has(t, params{"Plaintext": b64(plaintext)})
			h.fails(t, protocol.CodeInvalidParameter, "AsymmetricEncrypt", with(p, "Plaintext", b64(plaintext+"x"))).
				messageContains(t, decimal(int64(c.maxPlaintext)))

			for name, text := range map[string]string{
				"a changed bit":   b64(string(flipped(blob))),
				"cut short":       b64(string(blob[:len(blob)-1])),
				"a byte too many": b64(string(blob) + "x"),
				"one byte":        "AA==",
				"zeros":           zeros(int64(len(blob))),
			} {
				r := h.fails(t, protocol.CodeInvalidParameter, "AsymmetricDecrypt", with(p, "CiphertextBlob", text))
				if r.message() != notDecrypted {
					t.Errorf("%s: AsymmetricDecrypt failed with %q; want %q", name, r.message(), notDecrypted)
				}
			}
			// Invalid Base64 gets its own message, which reveals nothing about the ciphertext.
			for _, text := range []string{"AA=", "A?==", "AB==", "AA=\n=\n\n\n"} {
				r := h.fails(t, protocol.CodeInvalidParameter, "AsymmetricDecrypt", with(p, "CiphertextBlob", text))
				if !strings.Contains(r.message(), errBase64) {
					t.Errorf("%q: AsymmetricDecrypt failed with %q; want it to contain %q", text, r.message(), errBase64)
				}
			}
		})
	}
	t.Run("encrypted by the caller with the public key", func(t *testing.T) {
		p := h.pair(t, "RSA_2048", usageEncrypt, "RSAES_OAEP_SHA_256")
		blob, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, h.publicKey(t, p).(*rsa.PublicKey), []byte("hello"), nil)
		if err != nil {
			t.Fatal(err)
		}
		p["CiphertextBlob"] = b64(string(blob))
		h.ok(t, "AsymmetricDecrypt", p).has(t, params{"Plaintext": b64("hello")})
		h.fails(t, protocol.CodeInvalidParameter, "AsymmetricDecrypt", with(p, "Algorithm", "RSAES_OAEP_SHA_1")).
			messageIs(t, notDecrypted)
	})
}

// A dry run does not decrypt, but it rejects a ciphertext of an impossible length. An RSA ciphertext has a fixed
// length. An SM2 ciphertext grows with its plaintext, and the shortest one (98 bytes) has a plaintext of one byte.
func TestDryRunOfAsymmetricDecryptChecksTheLength(t *testing.T) {
	h := newHarness(t, Limits{})
	rsaKey := h.pair(t, "RSA_2048", usageEncrypt, "RSAES_OAEP_SHA_256")
	sm2Key := h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	for _, test := range []struct {
		name  string
		key   params
		bytes int64
		want  string
	}{
		{name: "RSA, too short", key: rsaKey, bytes: 255, want: protocol.CodeValidationError},
		{name: "RSA, exact", key: rsaKey, bytes: 256, want: protocol.CodeDryRunOperationError},
		{name: "RSA, too long", key: rsaKey, bytes: 257, want: protocol.CodeValidationError},
		{name: "SM2, too short", key: sm2Key, bytes: 97, want: protocol.CodeValidationError},
		{name: "SM2, shortest", key: sm2Key, bytes: 98, want: protocol.CodeDryRunOperationError},
		{name: "SM2, longer", key: sm2Key, bytes: 99, want: protocol.CodeDryRunOperationError},
	} {
		t.Run(test.name, func(t *testing.T) {
			h.fails(t, test.want, "AsymmetricDecrypt", with(test.key, "CiphertextBlob", zeros(test.bytes), "DryRun", "true"))
		})
	}
}

// Ed25519 signs a message, and ECDSA signs a digest. If the caller sends the other input, the error says which to send.
func TestSigningTheWrongKindOfInputNamesTheRightOne(t *testing.T) {
	h := newHarness(t, Limits{})
	ed25519Key := h.pair(t, "ECC_NIST_EDWARDS25519", usageSign, string(meridian.Ed25519))
	h.failsSaying(t, protocol.CodeInvalidParameter, "signs the message itself: send Message",
		"AsymmetricSign", with(ed25519Key, "Digest", zeros(64)))
	ecdsaKey := h.pair(t, "EC_P256", usageSign, "ECDSA_SHA_256")
	h.failsSaying(t, protocol.CodeInvalidParameter, "signs a digest: send only Digest",
		"AsymmetricSign", with(ecdsaKey, "Message", zeros(32)))
}

func TestAsymmetricKeyRejectsOtherUsagesAndAlgorithms(t *testing.T) {
	h := newHarness(t, Limits{})
	signing := h.pair(t, "RSA_2048", usageSign, "")
	encrypting := h.pair(t, "RSA_2048", usageEncrypt, "")
	symmetric := h.newKey(t)
	version := h.newestVersion(t, symmetric)
	for _, c := range []struct {
		action string
		p      params
		code   string
	}{
		{
			"AsymmetricSign", with(encrypting, "Algorithm", "RSA_PSS_SHA_256", "Digest", testDigest),
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricVerify", with(encrypting, "Algorithm", "RSA_PSS_SHA_256", "Digest", testDigest, "Value", "AA=="),
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricEncrypt", with(signing, "Algorithm", "RSAES_OAEP_SHA_256", "Plaintext", "AA=="),
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricDecrypt", with(signing, "Algorithm", "RSAES_OAEP_SHA_256", "CiphertextBlob", "AA=="),
			protocol.CodeRejectedUnsupportedOperation,
		},
		// These algorithms do not fit an RSA key.
		{"AsymmetricSign", with(signing, "Algorithm", "ECDSA_SHA_256", "Digest", testDigest), protocol.CodeInvalidParameter},
		{"AsymmetricSign", with(signing, "Algorithm", "SM2DSA", "Digest", testDigest), protocol.CodeInvalidParameter},
		{"AsymmetricVerify", with(signing, "Algorithm", "SM2DSA", "Digest", testDigest, "Value", "AA=="), protocol.CodeInvalidParameter},
		{"AsymmetricEncrypt", with(encrypting, "Algorithm", "SM2PKE", "Plaintext", "AA=="), protocol.CodeInvalidParameter},
		{"AsymmetricDecrypt", with(encrypting, "Algorithm", "SM2PKE", "CiphertextBlob", "AA=="), protocol.CodeInvalidParameter},
		// The last cases name a symmetric key, or its version.
		{"GetPublicKey", params{"KeyId": symmetric, "KeyVersionId": version}, protocol.CodeRejectedUnsupportedOperation},
		{
			"AsymmetricSign",
			params{"KeyId": symmetric, "KeyVersionId": version, "Algorithm": "ECDSA_SHA_256", "Digest": testDigest},
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricSign",
			with(signing, "KeyVersionId", version, "Algorithm", "RSA_PSS_SHA_256", "Digest", testDigest),
			protocol.CodeForbiddenKeyVersionNotFound,
		},
	} {
		h.fails(t, c.code, c.action, c.p)
	}
}

// ReEncrypt moves a ciphertext from an asymmetric key to a symmetric key.
func TestReEncryptFromAsymmetricKey(t *testing.T) {
	h := newHarness(t, Limits{})
	p, destination := h.pair(t, "RSA_2048", usageEncrypt, "RSAES_OAEP_SHA_256"), h.newKey(t)
	blob := h.ok(t, "AsymmetricEncrypt", with(p, "Plaintext", b64("hello"))).text("CiphertextBlob")
	move := params{
		"CiphertextBlob":               blob,
		"SourceKeyId":                  p["KeyId"],
		"SourceKeyVersionId":           p["KeyVersionId"],
		"SourceEncryptionAlgorithm":    p["Algorithm"],
		"DestinationKeyId":             destination,
		"DestinationEncryptionContext": `{"a":"b"}`,
	}
	moved := h.ok(t, "ReEncrypt", move)
	if moved.text("KeyId") != destination {
		t.Errorf("ReEncrypt returned %s; want KeyId = %v", moved.raw, destination)
	}
	decrypt := params{"CiphertextBlob": moved.text("CiphertextBlob"), "EncryptionContext": `{"a":"b"}`}
	h.ok(t, "Decrypt", decrypt).has(t, params{"Plaintext": b64("hello")})
	h.fails(t, protocol.CodeDryRunOperationError, "ReEncrypt", with(move, "DryRun", "true"))

	// Each of the following requests has one fault. Passing the value "-" to the helper with() removes a parameter.
	for _, name := range []string{"SourceKeyId", "SourceKeyVersionId", "SourceEncryptionAlgorithm"} {
		h.fails(t, protocol.CodeMissingParameter, "ReEncrypt", with(move, name, "-")).messageContains(t, name)
	}
	corrupt := b64(string(flipped(unb64(t, blob))))
	h.fails(t, protocol.CodeInvalidParameter, "ReEncrypt", with(move, "CiphertextBlob", corrupt)).messageIs(t, notDecrypted)
	h.fails(t, protocol.CodeForbiddenKeyVersionNotFound, "ReEncrypt",
		with(move, "SourceKeyVersionId", "11111111-2222-4333-8444-555555555555"))
	h.fails(t, protocol.CodeForbiddenKeyVersionNotFound, "ReEncrypt", with(move, "SourceKeyVersionId", "none")).
		messageContains(t, "none")
	h.fails(t, protocol.CodeInvalidParameter, "ReEncrypt", with(move, "SourceEncryptionContext", `{"a":"b"}`))
	h.fails(t, protocol.CodeInvalidParameter, "ReEncrypt", with(move, "SourceEncryptionAlgorithm", "SM2PKE"))
	h.fails(t, protocol.CodeUnsupportedOperation, "ReEncrypt", with(move, "DestinationKeyId", p["KeyId"]))
	signing := h.pair(t, "RSA_2048", usageSign, "")
	h.fails(t, protocol.CodeUnsupportedOperation, "ReEncrypt",
		with(move, "SourceKeyId", signing["KeyId"], "SourceKeyVersionId", signing["KeyVersionId"]))
	// A valid symmetric ciphertext is rejected if the request names an asymmetric source key.
	h.fails(t, protocol.CodeInvalidParameter, "ReEncrypt", with(move, "CiphertextBlob", h.encrypt(t, destination, "hello")))
}

// A signature verifies only under the version that created it. An asymmetric key has no primary version.
func TestVersionsOfAnAsymmetricKeyAreIndependent(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKeyOf(t, "EC_P256", "")
	first := h.newestVersion(t, key)
	h.clock.advance(1e9) // one second
	second := h.ok(t, "CreateKeyVersion", params{"KeyId": key}).text("KeyVersion.KeyVersionId")
	sign := params{"KeyId": key, "KeyVersionId": first, "Algorithm": "ECDSA_SHA_256", "Digest": testDigest}
	signature := h.ok(t, "AsymmetricSign", sign).text("Value")
	for version, want := range map[string]bool{first: true, second: false} {
		r := h.ok(t, "AsymmetricVerify", with(sign, "KeyVersionId", version, "Value", signature))
		if r.body["Value"] != want {
			t.Errorf("version %s: AsymmetricVerify returned %s; want Value = %v", version, r.raw, want)
		}
	}
	metadata := h.ok(t, "DescribeKey", params{"KeyId": key}).body["KeyMetadata"].(map[string]any)
	if primary, found := metadata["PrimaryKeyVersion"]; found {
		t.Errorf("the key has the primary version %v, want none", primary)
	}
	if metadata["KeyUsage"] != usageSign {
		t.Errorf("the key's usage is %v, want %v", metadata["KeyUsage"], usageSign)
	}
}

func TestKeySpecSetsTheDefaultUsageAndTheCipher(t *testing.T) {
	h := newHarness(t, Limits{})
	for spec, want := range map[string]string{
		"Aliyun_AES_256": usageEncrypt,
		"Aliyun_SM4":     usageEncrypt,
		"RSA_2048":       usageEncrypt,
		"EC_P256":        usageSign,
		"EC_P256K":       usageSign,
		"EC_SM2":         usageEncrypt,
	} {
		h.ok(t, "CreateKey", params{"KeySpec": spec}).
			has(t, params{"KeyMetadata.KeyUsage": want, "KeyMetadata.KeySpec": spec})
	}
	// An SM4 key works like an AES key, and the second byte of its ciphertexts names the cipher.
	key := h.sharedKey(t, "Aliyun_SM4", "")
	blob := h.encrypt(t, key, "hello", "EncryptionContext", `{"a":"b"}`)
	h.ok(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`}).
		has(t, params{"Plaintext": b64("hello"), "KeyId": key})
	h.fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": blob})
	if got := unb64(t, blob)[1]; got != byte(meridian.AlgorithmXSM4GCM) {
		t.Errorf("the ciphertext names algorithm %d, want %d (XSM4-GCM)", got, byte(meridian.AlgorithmXSM4GCM))
	}
}

// Asymmetric operations queue for a limited number of CPU slots. While all slots are busy, rejected requests and cheap
// actions still get their response. Only a valid, authorized AsymmetricSign has to wait.
func TestRejectedRequestsDoNotWaitForACPUSlot(t *testing.T) {
	h := newHarness(t, Limits{})
	p := with(h.pair(t, "EC_P256", usageSign, "ECDSA_SHA_256"), "Digest", testDigest)
	symmetric := h.newKey(t)
	release := h.takeSlots(t)
	h.fails(t, protocol.CodeForbiddenKeyNotFound, "AsymmetricSign", with(p, "KeyId", "11111111-2222-4333-8444-555555555555"))
	h.fails(t, protocol.CodeInvalidParameter, "AsymmetricSign", with(p, "Algorithm", "SM2DSA"))
	h.fails(t, protocol.CodeDryRunOperationError, "AsymmetricSign", with(p, "DryRun", "true"))
	h.ok(t, "GetPublicKey", with(p, "Algorithm", "-", "Digest", "-"))
	h.ok(t, "Encrypt", params{"KeyId": symmetric, "Plaintext": "AA=="})
	h.newUser(t).fails(t, protocol.CodeForbiddenNoPermission, "AsymmetricSign", p)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := h.request(requestStyle{method: "POST"}, "AsymmetricSign", p).WithContext(ctx)
	if got := h.send(t, h.server, requestStyle{method: "POST"}, r); got.code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("a valid request was canceled while it waited, and got %s; want ServiceUnavailableTemporary", got.raw)
	}
	release()
	h.ok(t, "AsymmetricSign", p)
}

// The hook h.between disables the key after a call has read the key, but before the call responds. Each asymmetric
// action must then fail with Rejected.Disabled, and so must a ReEncrypt from an asymmetric key.
func TestKeyDisabledDuringAnAsymmetricOperationYieldsNoResult(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, action := range []string{"AsymmetricSign", "AsymmetricEncrypt", "AsymmetricDecrypt", "GetPublicKey"} {
		p := fixtures[action](t, h)
		h.between = func() { h.between = nil; h.ok(t, "DisableKey", params{"KeyId": p["KeyId"]}) }
		h.fails(t, protocol.CodeRejectedDisabled, action, p)
	}
	p := h.pair(t, "RSA_2048", usageEncrypt, "RSAES_OAEP_SHA_256")
	blob := h.ok(t, "AsymmetricEncrypt", with(p, "Plaintext", b64("hello"))).text("CiphertextBlob")
	h.between = func() { h.between = nil; h.ok(t, "DisableKey", params{"KeyId": p["KeyId"]}) }
	h.fails(t, protocol.CodeRejectedDisabled, "ReEncrypt", params{
		"CiphertextBlob":            blob,
		"SourceKeyId":               p["KeyId"],
		"SourceKeyVersionId":        p["KeyVersionId"],
		"SourceEncryptionAlgorithm": p["Algorithm"],
		"DestinationKeyId":          h.newKey(t),
	})
}

// takeSlots occupies all the CPU slots that limit concurrent asymmetric operations, until the returned function is
// called. To occupy a slot, it starts to create an asymmetric key, and blocks the server in its self-test of the new
// key pair.
func (h *harness) takeSlots(t *testing.T) (release func()) {
	taken, free := make(chan struct{}), make(chan struct{})
	h.checking = func() { taken <- struct{}{}; <-free }
	var makers sync.WaitGroup
	for range max(1, runtime.GOMAXPROCS(0)-1) {
		makers.Go(func() { h.newKeyOf(t, "EC_P256", usageSign) })
		<-taken
	}
	return func() {
		close(free)
		makers.Wait()
		h.checking = nil
	}
}
