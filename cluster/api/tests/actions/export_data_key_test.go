package actions_test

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

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

func TestExportEncryptsTheDataKeyUnderTheCallersPublicKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	pair, err := apitest.Target()
	if err != nil {
		t.Fatal(err)
	}
	key := h.NewKey(t)
	for scheme, hash := range map[string]hash.Hash{"RSAES_OAEP_SHA_256": sha256.New(), "RSAES_OAEP_SHA_1": sha1.New()} {
		p := params{
			"PublicKeyBlob":     apitest.PublicKey(t),
			"WrappingAlgorithm": scheme,
			"WrappingKeySpec":   "RSA_2048",
			"EncryptionContext": `{"a":"b"}`,
		}
		blob := h.Encrypt(t, key, "hello", "EncryptionContext", `{"a":"b"}`)
		r := h.OK(t, "ExportDataKey", apitest.With(p, "CiphertextBlob", blob))
		exported, err := rsa.DecryptOAEP(hash, nil, pair, apitest.Unb64(t, r.Text("ExportedDataKey")), nil)
		if err != nil || string(exported) != "hello" {
			t.Errorf(`%s: the exported key decrypts to %q, %v; want "hello"`, scheme, exported, err)
		}
		r.Has(t, params{"KeyId": key})
		h.Fails(t, protocol.CodeInvalidParameter, "ExportDataKey",
			apitest.With(p, "CiphertextBlob", blob, "EncryptionContext", "{}"))

		r = h.OK(t, "GenerateAndExportDataKey", apitest.With(p, "KeyId", key, "KeySpec", "AES_128"))
		exported, err = rsa.DecryptOAEP(hash, nil, pair, apitest.Unb64(t, r.Text("ExportedDataKey")), nil)
		if err != nil || len(exported) != 16 {
			t.Errorf("%s: the generated key decrypts to %d bytes, %v; want 16", scheme, len(exported), err)
		}
		h.OK(t, "Decrypt", params{"CiphertextBlob": r.Text("CiphertextBlob"), "EncryptionContext": `{"a":"b"}`}).
			Has(t, params{"Plaintext": apitest.B64(string(exported))})
	}
}

// A data key is exported only if it fits into one RSA-OAEP block. With RSA-2048, that is 190 bytes for SHA-256, and 214
// bytes for SHA-1.
func TestExportFits(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"KeyId": h.NewKey(t), "PublicKeyBlob": apitest.PublicKey(t), "WrappingKeySpec": "RSA_2048"}
	for scheme, limit := range map[string]int{"RSAES_OAEP_SHA_256": 190, "RSAES_OAEP_SHA_1": 214} {
		p := apitest.With(p, "WrappingAlgorithm", scheme)
		h.OK(t, "GenerateAndExportDataKey", apitest.With(p, "NumberOfBytes", apitest.Decimal(int64(limit))))
		h.Fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey",
			apitest.With(p, "NumberOfBytes", apitest.Decimal(int64(limit+1))))
		h.OK(t, "ExportDataKey", apitest.With(p, "CiphertextBlob", h.Encrypt(t, p["KeyId"], strings.Repeat("x", limit))))
		tooLong := h.Encrypt(t, p["KeyId"], strings.Repeat("x", limit+1))
		h.Fails(t, protocol.CodeInvalidParameter, "ExportDataKey", apitest.With(p, "CiphertextBlob", tooLong)).
			MessageContains(t, apitest.Decimal(int64(limit)))
	}
}

func TestExportRejectsMalformedWeakOrMismatchedPublicKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	der := func(public any) string {
		b, err := x509.MarshalPKIXPublicKey(public)
		if err != nil {
			t.Fatal(err)
		}
		return apitest.B64(string(b))
	}
	long := apitest.B64(string(apitest.CheapPair(t, crypto.AlgorithmRSA3072).Public().DER()))
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	good := apitest.PublicKey(t)
	pair, err := apitest.Target()
	if err != nil {
		t.Fatal(err)
	}
	p := params{
		"CiphertextBlob":    h.Encrypt(t, h.NewKey(t), "hello"),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	}
	for name, key := range map[string]string{
		"of 3072 bits": long, "a curve": der(curve.Public()), "exponent 3": der(&rsa.PublicKey{N: pair.N, E: 3}), "nothing": "AA==",
		"a byte too many": apitest.B64(string(apitest.Unb64(t,
			good)) + "x"), "cut short": apitest.B64(string(apitest.Unb64(t, good)[:200])),
		"PKCS #1": apitest.B64(string(x509.MarshalPKCS1PublicKey(&pair.PublicKey))),
	} {
		r := h.Fails(t, protocol.CodeInvalidParameter, "ExportDataKey", apitest.With(p, "PublicKeyBlob", key))
		if !strings.Contains(r.Message(), "PublicKeyBlob") {
			t.Errorf(`%s: ExportDataKey failed with %q; want it to contain "PublicKeyBlob"`, name, r.Message())
		}
	}

	// A valid RSA key is rejected if the request names SM2 as its algorithm, its spec, or both.
	p["PublicKeyBlob"] = good
	h.Fails(t, protocol.CodeInvalidParameter, "ExportDataKey", apitest.With(p, "WrappingAlgorithm", "SM2PKE"))
	h.Fails(t, protocol.CodeInvalidParameter, "ExportDataKey", apitest.With(p, "WrappingKeySpec", "EC_SM2"))
	h.Fails(t, protocol.CodeInvalidParameter, "ExportDataKey",
		apitest.With(p, "WrappingKeySpec", "EC_SM2", "WrappingAlgorithm", "SM2PKE"))

	// A valid SM2 key is accepted. PublicKeyBlob is its PEM text without the first and last lines.
	sm2 := h.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
	public := strings.Split(h.OK(t, "GetPublicKey", apitest.With(sm2, "Algorithm", "-")).Text("PublicKey"), "\n")
	p = apitest.With(p, "PublicKeyBlob", strings.Join(public[1:len(public)-2], ""), "WrappingKeySpec", "EC_SM2",
		"WrappingAlgorithm", "SM2PKE")
	exported := h.OK(t, "ExportDataKey", p).Text("ExportedDataKey")
	h.OK(t, "AsymmetricDecrypt", apitest.With(sm2, "CiphertextBlob", exported)).Has(t,
		params{"Plaintext": apitest.B64("hello")})
}

// If the settings pin the public keys that may receive exports, any other key is rejected, even in a dry run.
func TestExportIsAllowedToPinnedPeersOnly(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	pinned := apitest.PublicKey(t)
	other := apitest.B64(string(apitest.CheapPair(t, crypto.AlgorithmRSA2048).Public().DER()))
	h.Peers = actions.Peers{Pinned: [][sha256.Size]byte{sha256.Sum256([]byte("another")),
		sha256.Sum256(apitest.Unb64(t, pinned))}}
	h.Server, h.Identity = h.NewServer(t, api.Limits{})
	p := params{"KeyId": h.NewKey(t), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	for _, action := range []string{"ExportDataKey", "GenerateAndExportDataKey"} {
		p := apitest.With(p, "CiphertextBlob", h.Encrypt(t, p["KeyId"], "hello"))
		h.OK(t, action, apitest.With(p, "PublicKeyBlob", pinned))
		r := h.Fails(t, protocol.CodeForbiddenExportNotAllowed, action, apitest.With(p, "PublicKeyBlob", other))
		r.StatusIs(t, 403)
		r.Omits(t, "ExportedDataKey", "CiphertextBlob")
		h.Fails(t, protocol.CodeForbiddenExportNotAllowed, action,
			apitest.With(p, "PublicKeyBlob", other, "DryRun", "true"))
		h.NewUser(t).Fails(t, protocol.CodeForbiddenNoPermission, action, apitest.With(p, "PublicKeyBlob", other))
	}
}

// A forged ciphertext names a signing key. The error reveals that key's spec only to a caller who may use the key.
func TestCiphertextThatNamesASigningKeyIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	symmetric, signing := h.NewKey(t), h.NewKeyOf(t, "EC_P256", "SIGN/VERIFY")
	from, _ := crypto.ParseKeyID(symmetric)
	to, _ := crypto.ParseKeyID(signing)
	blob := strings.Replace(string(apitest.Unb64(t, h.Encrypt(t, symmetric, "hello"))), string(from[:]), string(to[:]), 1)
	p := params{
		"CiphertextBlob":    apitest.B64(blob),
		"PublicKeyBlob":     apitest.PublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	}
	for _, action := range []string{"ExportDataKey", "Decrypt"} {
		for _, dry := range []string{"false", "true"} {
			r := h.Fails(t, protocol.CodeUnsupportedOperation, action, apitest.With(p, "DryRun", dry))
			if !strings.Contains(r.Message(), "EC_P256") {
				t.Errorf(`%s, dry run %s: %s; want the message to contain "EC_P256"`, action, dry, r.Raw)
			}
		}
	}
	r := h.NewUser(t).Fails(t, protocol.CodeForbiddenNoPermission, "ExportDataKey", p)
	if strings.Contains(r.Message(), "EC_P256") {
		t.Errorf(`the error message is %q; want it not to contain "EC_P256"`, r.Message())
	}
	h.Fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", apitest.With(p, "KeyId", signing))
}
