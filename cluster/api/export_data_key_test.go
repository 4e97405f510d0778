package api

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"hash"
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

func TestExportEncryptsTheDataKeyUnderTheCallersPublicKey(t *testing.T) {
	h := newHarness(t, Limits{})
	pair, err := testTarget()
	if err != nil {
		t.Fatal(err)
	}
	key := h.newKey(t)
	for scheme, hash := range map[string]hash.Hash{"RSAES_OAEP_SHA_256": sha256.New(), "RSAES_OAEP_SHA_1": sha1.New()} {
		p := params{
			"PublicKeyBlob":     testPublicKey(t),
			"WrappingAlgorithm": scheme,
			"WrappingKeySpec":   "RSA_2048",
			"EncryptionContext": `{"a":"b"}`,
		}
		blob := h.encrypt(t, key, "hello", "EncryptionContext", `{"a":"b"}`)
		r := h.ok(t, "ExportDataKey", with(p, "CiphertextBlob", blob))
		exported, err := rsa.DecryptOAEP(hash, nil, pair, unb64(t, r.text("ExportedDataKey")), nil)
		if err != nil || string(exported) != "hello" {
			t.Errorf(`%s: the exported key decrypts to %q, %v; want "hello"`, scheme, exported, err)
		}
		r.has(t, params{"KeyId": key})
		h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "CiphertextBlob", blob, "EncryptionContext", "{}"))

		r = h.ok(t, "GenerateAndExportDataKey", with(p, "KeyId", key, "KeySpec", "AES_128"))
		exported, err = rsa.DecryptOAEP(hash, nil, pair, unb64(t, r.text("ExportedDataKey")), nil)
		if err != nil || len(exported) != 16 {
			t.Errorf("%s: the generated key decrypts to %d bytes, %v; want 16", scheme, len(exported), err)
		}
		h.ok(t, "Decrypt", params{"CiphertextBlob": r.text("CiphertextBlob"), "EncryptionContext": `{"a":"b"}`}).
			has(t, params{"Plaintext": b64(string(exported))})
	}
}

// A data key is exported only if it fits into one RSA-OAEP block. With RSA-2048, that is 190 bytes for SHA-256, and 214
// bytes for SHA-1.
func TestExportFits(t *testing.T) {
	h := newHarness(t, Limits{})
	p := params{"KeyId": h.newKey(t), "PublicKeyBlob": testPublicKey(t), "WrappingKeySpec": "RSA_2048"}
	for scheme, limit := range map[string]int{"RSAES_OAEP_SHA_256": 190, "RSAES_OAEP_SHA_1": 214} {
		p := with(p, "WrappingAlgorithm", scheme)
		h.ok(t, "GenerateAndExportDataKey", with(p, "NumberOfBytes", decimal(int64(limit))))
		h.fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", with(p, "NumberOfBytes", decimal(int64(limit+1))))
		h.ok(t, "ExportDataKey", with(p, "CiphertextBlob", h.encrypt(t, p["KeyId"], strings.Repeat("x", limit))))
		tooLong := h.encrypt(t, p["KeyId"], strings.Repeat("x", limit+1))
		h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "CiphertextBlob", tooLong)).
			messageContains(t, decimal(int64(limit)))
	}
}

func TestExportRejectsMalformedWeakOrMismatchedPublicKeys(t *testing.T) {
	h := newHarness(t, Limits{})
	der := func(public any) string {
		b, err := x509.MarshalPKIXPublicKey(public)
		if err != nil {
			t.Fatal(err)
		}
		return b64(string(b))
	}
	long := b64(string(cheapPair(t, crypto.AlgorithmRSA3072).Public().DER()))
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	good := testPublicKey(t)
	pair, err := testTarget()
	if err != nil {
		t.Fatal(err)
	}
	p := params{
		"CiphertextBlob":    h.encrypt(t, h.newKey(t), "hello"),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	}
	for name, key := range map[string]string{
		"of 3072 bits": long, "a curve": der(curve.Public()), "exponent 3": der(&rsa.PublicKey{N: pair.N, E: 3}), "nothing": "AA==",
		"a byte too many": b64(string(unb64(t, good)) + "x"), "cut short": b64(string(unb64(t, good)[:200])),
		"PKCS #1": b64(string(x509.MarshalPKCS1PublicKey(&pair.PublicKey))),
	} {
		r := h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "PublicKeyBlob", key))
		if !strings.Contains(r.message(), "PublicKeyBlob") {
			t.Errorf(`%s: ExportDataKey failed with %q; want it to contain "PublicKeyBlob"`, name, r.message())
		}
	}

	// A valid RSA key is rejected if the request names SM2 as its algorithm, its spec, or both.
	p["PublicKeyBlob"] = good
	h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "WrappingAlgorithm", "SM2PKE"))
	h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "WrappingKeySpec", "EC_SM2"))
	h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "WrappingKeySpec", "EC_SM2", "WrappingAlgorithm", "SM2PKE"))

	// A valid SM2 key is accepted. PublicKeyBlob is its PEM text without the first and last lines.
	sm2 := h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	public := strings.Split(h.ok(t, "GetPublicKey", with(sm2, "Algorithm", "-")).text("PublicKey"), "\n")
	p = with(p, "PublicKeyBlob", strings.Join(public[1:len(public)-2], ""), "WrappingKeySpec", "EC_SM2", "WrappingAlgorithm", "SM2PKE")
	exported := h.ok(t, "ExportDataKey", p).text("ExportedDataKey")
	h.ok(t, "AsymmetricDecrypt", with(sm2, "CiphertextBlob", exported)).has(t, params{"Plaintext": b64("hello")})
}

// If the settings pin the public keys that may receive exports, any other key is rejected, even in a dry run.
func TestExportIsAllowedToPinnedPeersOnly(t *testing.T) {
	h := newHarness(t, Limits{})
	pinned := testPublicKey(t)
	other := b64(string(cheapPair(t, crypto.AlgorithmRSA2048).Public().DER()))
	h.peers = actions.Peers{Pinned: [][sha256.Size]byte{sha256.Sum256([]byte("another")), sha256.Sum256(unb64(t, pinned))}}
	h.server, h.identity = h.newServer(t, Limits{})
	p := params{"KeyId": h.newKey(t), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	for _, action := range []string{"ExportDataKey", "GenerateAndExportDataKey"} {
		p := with(p, "CiphertextBlob", h.encrypt(t, p["KeyId"], "hello"))
		h.ok(t, action, with(p, "PublicKeyBlob", pinned))
		r := h.fails(t, protocol.CodeForbiddenExportNotAllowed, action, with(p, "PublicKeyBlob", other))
		r.statusIs(t, 403)
		r.omits(t, "ExportedDataKey", "CiphertextBlob")
		h.fails(t, protocol.CodeForbiddenExportNotAllowed, action, with(p, "PublicKeyBlob", other, "DryRun", "true"))
		h.newUser(t).fails(t, protocol.CodeForbiddenNoPermission, action, with(p, "PublicKeyBlob", other))
	}
}

// A forged ciphertext names a signing key. The error reveals that key's spec only to a caller who may use the key.
func TestCiphertextThatNamesASigningKeyIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	symmetric, signing := h.newKey(t), h.newKeyOf(t, "EC_P256", "SIGN/VERIFY")
	from, _ := crypto.ParseKeyID(symmetric)
	to, _ := crypto.ParseKeyID(signing)
	blob := strings.Replace(string(unb64(t, h.encrypt(t, symmetric, "hello"))), string(from[:]), string(to[:]), 1)
	p := params{
		"CiphertextBlob":    b64(blob),
		"PublicKeyBlob":     testPublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	}
	for _, action := range []string{"ExportDataKey", "Decrypt"} {
		for _, dry := range []string{"false", "true"} {
			r := h.fails(t, protocol.CodeUnsupportedOperation, action, with(p, "DryRun", dry))
			if !strings.Contains(r.message(), "EC_P256") {
				t.Errorf(`%s, dry run %s: %s; want the message to contain "EC_P256"`, action, dry, r.raw)
			}
		}
	}
	r := h.newUser(t).fails(t, protocol.CodeForbiddenNoPermission, "ExportDataKey", p)
	if strings.Contains(r.message(), "EC_P256") {
		t.Errorf(`the error message is %q; want it not to contain "EC_P256"`, r.message())
	}
	h.fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", with(p, "KeyId", signing))
}
