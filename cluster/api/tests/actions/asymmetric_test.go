package actions_test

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

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	meridian "meridian/crypto"
)

// publicKey fetches a public key and parses it with the standard library.
func publicKey(tb testing.TB, h *apitest.Harness, p params) any {
	tb.Helper()
	block, rest := pem.Decode([]byte(h.OK(tb, "GetPublicKey", apitest.With(p, "Algorithm", "-")).Text("PublicKey")))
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
	h := apitest.NewHarness(t, api.Limits{})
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
			p := apitest.With(h.Pair(t, spec, apitest.UsageSign, algorithm), "Digest", apitest.B64(string(digest[:])))
			signed := h.OK(t, "AsymmetricSign", p)
			signature := apitest.Unb64(t, signed.Text("Value"))
			verify := stdlibVerifiers[algorithm]
			if verify == nil {
				verify = stdlibVerifiers[spec]
			}
			if verify != nil && !verify(publicKey(t, h, apitest.With(p, "Digest", "-")), signature) {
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
				r := h.OK(t, "AsymmetricVerify", apitest.With(p, "Digest", apitest.B64(string(c.digest)), "Value",
					apitest.B64(string(c.value))))
				if got, ok := r.Body["Value"].(bool); !ok || got != c.want {
					t.Errorf("%s %s, %s: the signature is valid: %v, want %v", spec, algorithm, name, r.Body["Value"],
						c.want)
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
	h := apitest.NewHarness(t, api.Limits{})
	for _, c := range []struct {
		spec, algorithm          string
		maxPlaintext, ciphertext int // sizes in bytes
	}{
		{"RSA_2048", "RSAES_OAEP_SHA_256", 190, 256}, {"RSA_2048", "RSAES_OAEP_SHA_1", 214, 256},
		{"RSA_3072", "RSAES_OAEP_SHA_256", 318, 384}, {"RSA_3072", "RSAES_OAEP_SHA_1", 342, 384},
		{"EC_SM2", "SM2PKE", 6047, 6144},
	} {
		t.Run(c.spec+" "+c.algorithm, func(t *testing.T) {
			p := h.Pair(t, c.spec, apitest.UsageEncrypt, c.algorithm)
			plaintext := strings.Repeat("x", c.maxPlaintext)
			encrypted := h.OK(t, "AsymmetricEncrypt", apitest.With(p, "Plaintext", apitest.B64(plaintext)))
			blob := apitest.Unb64(t, encrypted.Text("CiphertextBlob"))
			if len(blob) != c.ciphertext {
				t.Errorf("the ciphertext has %d bytes, want %d", len(blob), c.ciphertext)
			}
			h.OK(t, "AsymmetricDecrypt", apitest.With(p, "CiphertextBlob", apitest.B64(string(blob)))).
				Has(t, params{"Plaintext": apitest.B64(plaintext)})
			h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricEncrypt",
				apitest.With(p, "Plaintext", apitest.B64(plaintext+"x"))).
				MessageContains(t, apitest.Decimal(int64(c.maxPlaintext)))

			for name, text := range map[string]string{
				"a changed bit":   apitest.B64(string(flipped(blob))),
				"cut short":       apitest.B64(string(blob[:len(blob)-1])),
				"a byte too many": apitest.B64(string(blob) + "x"),
				"one byte":        "AA==",
				"zeros":           apitest.Zeros(int64(len(blob))),
			} {
				r := h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricDecrypt", apitest.With(p, "CiphertextBlob", text))
				if r.Message() != apitest.NotDecrypted {
					t.Errorf("%s: AsymmetricDecrypt failed with %q; want %q", name, r.Message(), apitest.NotDecrypted)
				}
			}
			// Invalid Base64 gets its own message, which reveals nothing about the ciphertext.
			for _, text := range []string{"AA=", "A?==", "AB==", "AA=\n=\n\n\n"} {
				r := h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricDecrypt", apitest.With(p, "CiphertextBlob", text))
				if !strings.Contains(r.Message(), apitest.ErrBase64) {
					t.Errorf("%q: AsymmetricDecrypt failed with %q; want it to contain %q", text, r.Message(),
						apitest.ErrBase64)
				}
			}
		})
	}
	t.Run("encrypted by the caller with the public key", func(t *testing.T) {
		p := h.Pair(t, "RSA_2048", apitest.UsageEncrypt, "RSAES_OAEP_SHA_256")
		blob, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, publicKey(t, h, p).(*rsa.PublicKey), []byte("hello"), nil)
		if err != nil {
			t.Fatal(err)
		}
		p["CiphertextBlob"] = apitest.B64(string(blob))
		h.OK(t, "AsymmetricDecrypt", p).Has(t, params{"Plaintext": apitest.B64("hello")})
		h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricDecrypt", apitest.With(p, "Algorithm", "RSAES_OAEP_SHA_1")).
			MessageIs(t, apitest.NotDecrypted)
	})
}

// A dry run does not decrypt, but it rejects a ciphertext of an impossible length. An RSA ciphertext has a fixed
// length. An SM2 ciphertext grows with its plaintext, and the shortest one (98 bytes) has a plaintext of one byte.
func TestDryRunOfAsymmetricDecryptChecksTheLength(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	rsaKey := h.Pair(t, "RSA_2048", apitest.UsageEncrypt, "RSAES_OAEP_SHA_256")
	sm2Key := h.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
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
			h.Fails(t, test.want, "AsymmetricDecrypt",
				apitest.With(test.key, "CiphertextBlob", apitest.Zeros(test.bytes), "DryRun", "true"))
		})
	}
}

// Ed25519 signs a message, and ECDSA signs a digest. If the caller sends the other input, the error says which to send.
func TestSigningTheWrongKindOfInputNamesTheRightOne(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ed25519Key := h.Pair(t, "ECC_NIST_EDWARDS25519", apitest.UsageSign, string(meridian.Ed25519))
	h.FailsSaying(t, protocol.CodeInvalidParameter, "signs the message itself: send Message",
		"AsymmetricSign", apitest.With(ed25519Key, "Digest", apitest.Zeros(64)))
	ecdsaKey := h.Pair(t, "EC_P256", apitest.UsageSign, "ECDSA_SHA_256")
	h.FailsSaying(t, protocol.CodeInvalidParameter, "signs a digest: send only Digest",
		"AsymmetricSign", apitest.With(ecdsaKey, "Message", apitest.Zeros(32)))
}

func TestAsymmetricKeyRejectsOtherUsagesAndAlgorithms(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	signing := h.Pair(t, "RSA_2048", apitest.UsageSign, "")
	encrypting := h.Pair(t, "RSA_2048", apitest.UsageEncrypt, "")
	symmetric := h.NewKey(t)
	version := h.NewestVersion(t, symmetric)
	for _, c := range []struct {
		action string
		p      params
		code   string
	}{
		{
			"AsymmetricSign", apitest.With(encrypting, "Algorithm", "RSA_PSS_SHA_256", "Digest", apitest.Digest),
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricVerify", apitest.With(encrypting, "Algorithm", "RSA_PSS_SHA_256", "Digest", apitest.Digest,
				"Value", "AA=="),
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricEncrypt", apitest.With(signing, "Algorithm", "RSAES_OAEP_SHA_256", "Plaintext", "AA=="),
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricDecrypt", apitest.With(signing, "Algorithm", "RSAES_OAEP_SHA_256", "CiphertextBlob", "AA=="),
			protocol.CodeRejectedUnsupportedOperation,
		},
		// These algorithms do not fit an RSA key.
		{"AsymmetricSign", apitest.With(signing, "Algorithm", "ECDSA_SHA_256", "Digest", apitest.Digest),
			protocol.CodeInvalidParameter},
		{"AsymmetricSign", apitest.With(signing, "Algorithm", "SM2DSA", "Digest", apitest.Digest),
			protocol.CodeInvalidParameter},
		{"AsymmetricVerify", apitest.With(signing, "Algorithm", "SM2DSA", "Digest", apitest.Digest, "Value", "AA=="),
			protocol.CodeInvalidParameter},
		{"AsymmetricEncrypt", apitest.With(encrypting, "Algorithm", "SM2PKE", "Plaintext", "AA=="),
			protocol.CodeInvalidParameter},
		{"AsymmetricDecrypt", apitest.With(encrypting, "Algorithm", "SM2PKE", "CiphertextBlob", "AA=="),
			protocol.CodeInvalidParameter},
		// The last cases name a symmetric key, or its version.
		{"GetPublicKey", params{"KeyId": symmetric, "KeyVersionId": version}, protocol.CodeRejectedUnsupportedOperation},
		{
			"AsymmetricSign",
			params{"KeyId": symmetric, "KeyVersionId": version, "Algorithm": "ECDSA_SHA_256", "Digest": apitest.Digest},
			protocol.CodeRejectedUnsupportedOperation,
		},
		{
			"AsymmetricSign",
			apitest.With(signing, "KeyVersionId", version, "Algorithm", "RSA_PSS_SHA_256", "Digest", apitest.Digest),
			protocol.CodeForbiddenKeyVersionNotFound,
		},
	} {
		h.Fails(t, c.code, c.action, c.p)
	}
}

// ReEncrypt moves a ciphertext from an asymmetric key to a symmetric key.
func TestReEncryptFromAsymmetricKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p, destination := h.Pair(t, "RSA_2048", apitest.UsageEncrypt, "RSAES_OAEP_SHA_256"), h.NewKey(t)
	blob := h.OK(t, "AsymmetricEncrypt", apitest.With(p, "Plaintext", apitest.B64("hello"))).Text("CiphertextBlob")
	move := params{
		"CiphertextBlob":               blob,
		"SourceKeyId":                  p["KeyId"],
		"SourceKeyVersionId":           p["KeyVersionId"],
		"SourceEncryptionAlgorithm":    p["Algorithm"],
		"DestinationKeyId":             destination,
		"DestinationEncryptionContext": `{"a":"b"}`,
	}
	moved := h.OK(t, "ReEncrypt", move)
	if moved.Text("KeyId") != destination {
		t.Errorf("ReEncrypt returned %s; want KeyId = %v", moved.Raw, destination)
	}
	decrypt := params{"CiphertextBlob": moved.Text("CiphertextBlob"), "EncryptionContext": `{"a":"b"}`}
	h.OK(t, "Decrypt", decrypt).Has(t, params{"Plaintext": apitest.B64("hello")})
	h.Fails(t, protocol.CodeDryRunOperationError, "ReEncrypt", apitest.With(move, "DryRun", "true"))

	// Each of the following requests has one fault. Passing the value "-" to the helper with() removes a parameter.
	for _, name := range []string{"SourceKeyId", "SourceKeyVersionId", "SourceEncryptionAlgorithm"} {
		h.Fails(t, protocol.CodeMissingParameter, "ReEncrypt", apitest.With(move, name, "-")).MessageContains(t, name)
	}
	corrupt := apitest.B64(string(flipped(apitest.Unb64(t, blob))))
	h.Fails(t, protocol.CodeInvalidParameter, "ReEncrypt", apitest.With(move, "CiphertextBlob", corrupt)).MessageIs(t,
		apitest.NotDecrypted)
	h.Fails(t, protocol.CodeForbiddenKeyVersionNotFound, "ReEncrypt",
		apitest.With(move, "SourceKeyVersionId", "11111111-2222-4333-8444-555555555555"))
	h.Fails(t, protocol.CodeForbiddenKeyVersionNotFound, "ReEncrypt", apitest.With(move, "SourceKeyVersionId", "none")).
		MessageContains(t, "none")
	h.Fails(t, protocol.CodeInvalidParameter, "ReEncrypt", apitest.With(move, "SourceEncryptionContext", `{"a":"b"}`))
	h.Fails(t, protocol.CodeInvalidParameter, "ReEncrypt", apitest.With(move, "SourceEncryptionAlgorithm", "SM2PKE"))
	h.Fails(t, protocol.CodeUnsupportedOperation, "ReEncrypt", apitest.With(move, "DestinationKeyId", p["KeyId"]))
	signing := h.Pair(t, "RSA_2048", apitest.UsageSign, "")
	h.Fails(t, protocol.CodeUnsupportedOperation, "ReEncrypt",
		apitest.With(move, "SourceKeyId", signing["KeyId"], "SourceKeyVersionId", signing["KeyVersionId"]))
	// A valid symmetric ciphertext is rejected if the request names an asymmetric source key.
	h.Fails(t, protocol.CodeInvalidParameter, "ReEncrypt",
		apitest.With(move, "CiphertextBlob", h.Encrypt(t, destination, "hello")))
}

// A signature verifies only under the version that created it. An asymmetric key has no primary version.
func TestVersionsOfAnAsymmetricKeyAreIndependent(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKeyOf(t, "EC_P256", "")
	first := h.NewestVersion(t, key)
	h.Clock.Advance(1e9) // one second
	second := h.OK(t, "CreateKeyVersion", params{"KeyId": key}).Text("KeyVersion.KeyVersionId")
	sign := params{"KeyId": key, "KeyVersionId": first, "Algorithm": "ECDSA_SHA_256", "Digest": apitest.Digest}
	signature := h.OK(t, "AsymmetricSign", sign).Text("Value")
	for version, want := range map[string]bool{first: true, second: false} {
		r := h.OK(t, "AsymmetricVerify", apitest.With(sign, "KeyVersionId", version, "Value", signature))
		if r.Body["Value"] != want {
			t.Errorf("version %s: AsymmetricVerify returned %s; want Value = %v", version, r.Raw, want)
		}
	}
	metadata := h.OK(t, "DescribeKey", params{"KeyId": key}).Body["KeyMetadata"].(map[string]any)
	if primary, found := metadata["PrimaryKeyVersion"]; found {
		t.Errorf("the key has the primary version %v, want none", primary)
	}
	if metadata["KeyUsage"] != apitest.UsageSign {
		t.Errorf("the key's usage is %v, want %v", metadata["KeyUsage"], apitest.UsageSign)
	}
}

func TestKeySpecSetsTheDefaultUsageAndTheCipher(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for spec, want := range map[string]string{
		"Aliyun_AES_256": apitest.UsageEncrypt,
		"Aliyun_SM4":     apitest.UsageEncrypt,
		"RSA_2048":       apitest.UsageEncrypt,
		"EC_P256":        apitest.UsageSign,
		"EC_P256K":       apitest.UsageSign,
		"EC_SM2":         apitest.UsageEncrypt,
	} {
		h.OK(t, "CreateKey", params{"KeySpec": spec}).
			Has(t, params{"KeyMetadata.KeyUsage": want, "KeyMetadata.KeySpec": spec})
	}
	// An SM4 key works like an AES key, and the second byte of its ciphertexts names the cipher.
	key := h.SharedKey(t, "Aliyun_SM4", "")
	blob := h.Encrypt(t, key, "hello", "EncryptionContext", `{"a":"b"}`)
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`}).
		Has(t, params{"Plaintext": apitest.B64("hello"), "KeyId": key})
	h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": blob})
	if got := apitest.Unb64(t, blob)[1]; got != byte(meridian.AlgorithmXSM4GCM) {
		t.Errorf("the ciphertext names algorithm %d, want %d (XSM4-GCM)", got, byte(meridian.AlgorithmXSM4GCM))
	}
}

// Asymmetric operations queue for a limited number of CPU slots. While all slots are busy, rejected requests and cheap
// actions still get their response. Only a valid, authorized AsymmetricSign has to wait.
func TestRejectedRequestsDoNotWaitForACPUSlot(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.With(h.Pair(t, "EC_P256", apitest.UsageSign, "ECDSA_SHA_256"), "Digest", apitest.Digest)
	symmetric := h.NewKey(t)
	release := takeSlots(t, h)
	h.Fails(t, protocol.CodeForbiddenKeyNotFound, "AsymmetricSign",
		apitest.With(p, "KeyId", "11111111-2222-4333-8444-555555555555"))
	h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricSign", apitest.With(p, "Algorithm", "SM2DSA"))
	h.Fails(t, protocol.CodeDryRunOperationError, "AsymmetricSign", apitest.With(p, "DryRun", "true"))
	h.OK(t, "GetPublicKey", apitest.With(p, "Algorithm", "-", "Digest", "-"))
	h.OK(t, "Encrypt", params{"KeyId": symmetric, "Plaintext": "AA=="})
	h.NewUser(t).Fails(t, protocol.CodeForbiddenNoPermission, "AsymmetricSign", p)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := h.Request(apitest.RequestStyle{Method: "POST"}, "AsymmetricSign", p).WithContext(ctx)
	if got := h.Serve(t, h.Server, apitest.RequestStyle{Method: "POST"},
		r); got.Code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("a valid request was canceled while it waited, and got %s; want ServiceUnavailableTemporary", got.Raw)
	}
	release()
	h.OK(t, "AsymmetricSign", p)
}

// The hook h.between disables the key after a call has read the key, but before the call responds. Each asymmetric
// action must then fail with Rejected.Disabled, and so must a ReEncrypt from an asymmetric key.
func TestKeyDisabledDuringAnAsymmetricOperationYieldsNoResult(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, action := range []string{"AsymmetricSign", "AsymmetricEncrypt", "AsymmetricDecrypt", "GetPublicKey"} {
		p := apitest.Fixtures[action](t, h)
		h.Between = func() { h.Between = nil; h.OK(t, "DisableKey", params{"KeyId": p["KeyId"]}) }
		h.Fails(t, protocol.CodeRejectedDisabled, action, p)
	}
	p := h.Pair(t, "RSA_2048", apitest.UsageEncrypt, "RSAES_OAEP_SHA_256")
	blob := h.OK(t, "AsymmetricEncrypt", apitest.With(p, "Plaintext", apitest.B64("hello"))).Text("CiphertextBlob")
	h.Between = func() { h.Between = nil; h.OK(t, "DisableKey", params{"KeyId": p["KeyId"]}) }
	h.Fails(t, protocol.CodeRejectedDisabled, "ReEncrypt", params{
		"CiphertextBlob":            blob,
		"SourceKeyId":               p["KeyId"],
		"SourceKeyVersionId":        p["KeyVersionId"],
		"SourceEncryptionAlgorithm": p["Algorithm"],
		"DestinationKeyId":          h.NewKey(t),
	})
}

// takeSlots occupies all the CPU slots that limit concurrent asymmetric operations, until the returned function is
// called. To occupy a slot, it starts to create an asymmetric key, and blocks the server in its self-test of the new
// key pair.
func takeSlots(t *testing.T, h *apitest.Harness) (release func()) {
	taken, free := make(chan struct{}), make(chan struct{})
	h.Checking = func() { taken <- struct{}{}; <-free }
	var makers sync.WaitGroup
	for range max(1, runtime.GOMAXPROCS(0)-1) {
		makers.Go(func() { h.NewKeyOf(t, "EC_P256", apitest.UsageSign) })
		<-taken
	}
	return func() {
		close(free)
		makers.Wait()
		h.Checking = nil
	}
}
