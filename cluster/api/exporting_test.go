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
	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

// What is exported is the data key itself, under the caller's public key.
func TestExport(t *testing.T) {
	h := newHarness(t, Limits{})
	pair, err := testTarget()
	if err != nil {
		t.Fatal(err)
	}
	key := h.newKey(t)
	for scheme, hash := range map[string]hash.Hash{"RSAES_OAEP_SHA_256": sha256.New(), "RSAES_OAEP_SHA_1": sha1.New()} {
		p := params{"PublicKeyBlob": testPublicKey(t), "WrappingAlgorithm": scheme, "WrappingKeySpec": "RSA_2048", "EncryptionContext": `{"a":"b"}`}
		blob := h.encrypt(t, key, "hello", "EncryptionContext", `{"a":"b"}`)
		r := h.ok(t, "ExportDataKey", with(p, "CiphertextBlob", blob))
		exported, err := rsa.DecryptOAEP(hash, nil, pair, unb64(t, r.text("ExportedDataKey")), nil)
		if err != nil || string(exported) != "hello" || r.text("KeyId") != key {
			t.Errorf(`%s: DecryptOAEP returned %v %s; want exported = "hello", KeyId = %v and no error`,
				scheme, err, r.raw, key)
		}
		h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "CiphertextBlob", blob, "EncryptionContext", "{}"))

		r = h.ok(t, "GenerateAndExportDataKey", with(p, "KeyId", key, "KeySpec", "AES_128"))
		exported, err = rsa.DecryptOAEP(hash, nil, pair, unb64(t, r.text("ExportedDataKey")), nil)
		opened := h.ok(t, "Decrypt", params{"CiphertextBlob": r.text("CiphertextBlob"), "EncryptionContext": `{"a":"b"}`})
		if err != nil || len(exported) != 16 || opened.text("Plaintext") != b64(string(exported)) {
			t.Errorf("%s: DecryptOAEP returned %v %s; want len(exported) = 16, Plaintext = %v and no error",
				scheme, err, r.raw, b64(string(exported)))
		}
	}
}

// A data key that the public key cannot carry is refused before anything is opened.
func TestExportFits(t *testing.T) {
	h := newHarness(t, Limits{})
	p := params{"KeyId": h.newKey(t), "PublicKeyBlob": testPublicKey(t), "WrappingKeySpec": "RSA_2048"}
	for scheme, most := range map[string]int{"RSAES_OAEP_SHA_256": 190, "RSAES_OAEP_SHA_1": 214} {
		p := with(p, "WrappingAlgorithm", scheme)
		h.ok(t, "GenerateAndExportDataKey", with(p, "NumberOfBytes", decimal(int64(most))))
		h.fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", with(p, "NumberOfBytes", decimal(int64(most+1))))
		h.ok(t, "ExportDataKey", with(p, "CiphertextBlob", h.encrypt(t, p["KeyId"], strings.Repeat("x", most))))
		if r := h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "CiphertextBlob", h.encrypt(t, p["KeyId"], strings.Repeat("x", most+1)))); !strings.Contains(r.message(), decimal(int64(most))) {
			t.Errorf("ExportDataKey failed with %q; want it to contain %q", r.message(), decimal(int64(most)))
		}
	}
}

// Public keys that are none, too weak, or of another kind.
func TestExportToBadKeys(t *testing.T) {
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
	p := params{"CiphertextBlob": h.encrypt(t, h.newKey(t), "hello"), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	for what, key := range map[string]string{
		"of 3072 bits": long, "a curve": der(curve.Public()), "exponent 3": der(&rsa.PublicKey{N: pair.N, E: 3}), "nothing": "AA==",
		"a byte too many": b64(string(unb64(t, good)) + "x"), "cut short": b64(string(unb64(t, good)[:200])),
		"PKCS #1": b64(string(x509.MarshalPKCS1PublicKey(&pair.PublicKey))),
	} {
		if r := h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "PublicKeyBlob", key)); !strings.Contains(r.message(), "PublicKeyBlob") {
			t.Errorf(`%s: ExportDataKey failed with %q; want it to contain "PublicKeyBlob"`, what, r.message())
		}
	}
	p["PublicKeyBlob"] = good
	h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "WrappingAlgorithm", "SM2PKE"))
	h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "WrappingKeySpec", "EC_SM2"))
	h.fails(t, protocol.CodeInvalidParameter, "ExportDataKey", with(p, "WrappingKeySpec", "EC_SM2", "WrappingAlgorithm", "SM2PKE"))

	// An SM2 key of another region.
	sm2 := h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	public := strings.Split(h.ok(t, "GetPublicKey", with(sm2, "Algorithm", "-")).text("PublicKey"), "\n")
	p = with(p, "PublicKeyBlob", strings.Join(public[1:len(public)-2], ""), "WrappingKeySpec", "EC_SM2", "WrappingAlgorithm", "SM2PKE")
	exported := h.ok(t, "ExportDataKey", p).text("ExportedDataKey")
	if r := h.ok(t, "AsymmetricDecrypt", with(sm2, "CiphertextBlob", exported)); r.text("Plaintext") != b64("hello") {
		t.Errorf("AsymmetricDecrypt returned %s; want Plaintext = %v", r.raw, b64("hello"))
	}
}

// Where only pinned regions may be exported to, another public key is refused: by a dry run, too.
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
		if r.status != 403 || strings.Contains(r.raw, "ExportedDataKey") || strings.Contains(r.raw, "CiphertextBlob") {
			t.Errorf(`the response is %s; want status 403 and the response not to contain "ExportedDataKey" and not `+
				`to contain "CiphertextBlob"`, r.raw)
		}
		h.fails(t, protocol.CodeForbiddenExportNotAllowed, action, with(p, "PublicKeyBlob", other, "DryRun", "true"))
		h.newUser(t).fails(t, protocol.CodeForbiddenNoPermission, action, with(p, "PublicKeyBlob", other))
	}
}

// A blob may name any key: one that seals nothing is told to who may use it, and to nobody else.
func TestExportOfWhatAKeyCannotHaveSealed(t *testing.T) {
	h := newHarness(t, Limits{})
	sealing, pair := h.newKey(t), h.newKeyOf(t, "EC_P256", "SIGN/VERIFY")
	from, _ := crypto.ParseKeyID(sealing)
	to, _ := crypto.ParseKeyID(pair)
	blob := strings.Replace(string(unb64(t, h.encrypt(t, sealing, "hello"))), string(from[:]), string(to[:]), 1)
	p := params{"CiphertextBlob": b64(blob), "PublicKeyBlob": testPublicKey(t), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	for _, action := range []string{"ExportDataKey", "Decrypt"} {
		for _, dry := range []string{"false", "true"} {
			if r := h.fails(t, protocol.CodeUnsupportedOperation, action, with(p, "DryRun", dry)); !strings.Contains(r.message(), "EC_P256") {
				t.Errorf(`%s, dry run %s: %s; want the message to contain "EC_P256"`, action, dry, r.raw)
			}
		}
	}
	if r := h.newUser(t).fails(t, protocol.CodeForbiddenNoPermission, "ExportDataKey", p); strings.Contains(r.message(), "EC_P256") {
		t.Errorf(`the error message is %q; want it not to contain "EC_P256"`, r.message())
	}
	h.fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", with(p, "KeyId", pair))
}
