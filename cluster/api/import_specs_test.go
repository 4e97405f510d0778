package api

import (
	"crypto/hmac"
	"crypto/sha512"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

const keyWrap = string(crypto.RSAAESKeyWrapSHA256)

// newForeignPair returns a private key in PKCS #8 that no region knows, and its public key.
func newForeignPair(t *testing.T, spec string) (material string, public *crypto.PublicKey) {
	t.Helper()
	pair, err := crypto.GenerateKey(crypto.AlgorithmOf(spec))
	if err != nil {
		t.Fatal(err)
	}
	der, err := pair.PKCS8()
	if err != nil {
		t.Fatal(err)
	}
	return string(der), pair.Public()
}

// wrapFor wraps material under the public key in the response of GetParametersForImport.
func wrapFor(t *testing.T, parameters reply, spec, scheme, material string) string {
	t.Helper()
	public, err := crypto.ParsePublicKey(crypto.AlgorithmOf(spec), unb64(t, parameters.text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	wrapped, err := public.WrapImport(crypto.EncryptionScheme(scheme), []byte(material))
	if err != nil {
		t.Fatal(err)
	}
	return b64(string(wrapped))
}

// keyWrapParams is like importParams, but wraps the material with RSA_AES_KEY_WRAP_SHA_256.
func (h *harness) keyWrapParams(t *testing.T, key, material string, more ...string) params {
	t.Helper()
	r := h.ok(t, "GetParametersForImport", params{"KeyId": key, "WrappingAlgorithm": keyWrap, "WrappingKeySpec": "RSA_2048"})
	wrapped := wrapFor(t, r, "RSA_2048", keyWrap, material)
	return with(params{"KeyId": key, "ImportToken": r.text("ImportToken"), "EncryptedKeyMaterial": wrapped}, more...)
}

func (h *harness) newExternalKey(t *testing.T, spec string, more ...string) string {
	t.Helper()
	return h.ok(t, "CreateKey", with(params{"KeySpec": spec, "Origin": "EXTERNAL"}, more...)).text("KeyMetadata.KeyId")
}

// wantSigner requires that the signatures of a P-256 key verify under a public key.
func (h *harness) wantSigner(t *testing.T, key string, public *crypto.PublicKey) {
	t.Helper()
	r := h.okAWS(t, "Sign", fields{
		"KeyId": key, "Message": testDigest, "MessageType": "DIGEST", "SigningAlgorithm": "ECDSA_SHA_256",
	})
	isValid, err := public.Verify("ECDSA_SHA_256", unb64(t, testDigest), unb64(t, r.text("Signature")))
	if err != nil || !isValid {
		t.Errorf("the signature of %s does not verify under the imported key: %v", h.id, err)
	}
}

func TestImportedKeyPairKeepsItsPublicKey(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, spec := range []string{"RSA_2048", "EC_P256", "EC_P256K", "ECC_NIST_P521", "ECC_NIST_EDWARDS25519"} {
		if crypto.AlgorithmOf(spec).Available() != nil {
			continue
		}
		key := h.newExternalKey(t, spec, "KeyUsage", usageSign)
		h.failsAWS(t, awsInvalidState, "GetPublicKey", fields{"KeyId": key})
		material, public := newForeignPair(t, spec)
		h.ok(t, "ImportKeyMaterial", h.keyWrapParams(t, key, material))
		if got := h.okAWS(t, "GetPublicKey", fields{"KeyId": key}).text("PublicKey"); got != b64(string(public.DER())) {
			t.Errorf("%s: the public key is %s, want that of the material", spec, got)
		}
		h.fails(t, protocol.CodeUnsupportedOrigin, "CreateKeyVersion", params{"KeyId": key})
	}
}

func TestImportedKeyPairExpiresAndAcceptsOnlyItsOwnMaterial(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newExternalKey(t, "EC_P256")
	material, public := newForeignPair(t, "EC_P256")
	other, _ := newForeignPair(t, "EC_P256")
	larger, _ := newForeignPair(t, "ECC_NIST_P384")
	rejects := func(material, reason string) {
		t.Helper()
		h.failsSaying(t, protocol.CodeInvalidKeyMaterial, reason, "ImportKeyMaterial", h.keyWrapParams(t, key, material))
	}

	// The material must be a private key of the key's spec.
	rejects(larger, "ECC_NIST_P384, not EC_P256")
	rejects(testMaterial, "not a private key")

	// Import the right material, which expires after one minute.
	expires := decimal(h.clock.now().Unix() + 60)
	h.ok(t, "ImportKeyMaterial", h.keyWrapParams(t, key, material, "KeyMaterialExpireUnix", expires))
	h.wantSigner(t, key, public)
	signing := params{
		"KeyId": key, "KeyVersionId": h.newestVersion(t, key), "Algorithm": "ECDSA_SHA_256", "Digest": testDigest,
	}

	// After the expiry, the key signs again only once the same material has been imported again.
	h.clock.advance(time.Minute)
	h.fails(t, protocol.CodeRejectedPendingImport, "AsymmetricSign", signing)
	rejects(other, "previously imported")
	h.ok(t, "ImportKeyMaterial", h.keyWrapParams(t, key, material))
	h.ok(t, "AsymmetricSign", signing)
	h.ok(t, "DeleteKeyMaterial", params{"KeyId": key})
	h.fails(t, protocol.CodeRejectedPendingImport, "AsymmetricSign", signing)
}

// An imported HMAC key may have 32 to 512 bytes. Vault allows the same range, so any of its HMAC keys can be imported.
func TestImportedHMACKeyMayHave32To512Bytes(t *testing.T) {
	h := newHarness(t, Limits{})
	for size, isValid := range map[int]bool{31: false, 32: true, 512: true, 513: false} {
		key := h.newExternalKey(t, "HMAC_512")
		material := strings.Repeat("k", size)
		if !isValid {
			h.failsSaying(t, protocol.CodeInvalidKeyMaterial, "32 to 512", "ImportKeyMaterial", h.keyWrapParams(t, key, material))
			continue
		}
		h.ok(t, "ImportKeyMaterial", h.keyWrapParams(t, key, material))
		want := hmac.New(sha512.New, []byte(material))
		want.Write([]byte("hello"))
		message := params{"KeyId": key, "Message": b64("hello")}
		if got := h.ok(t, "GenerateMac", message).text("Mac"); got != b64(string(want.Sum(nil))) {
			t.Errorf("%d bytes: the MAC is %s, want that of the material", size, got)
		}
		h.ok(t, "DeleteKeyMaterial", params{"KeyId": key})
		h.fails(t, protocol.CodeRejectedPendingImport, "GenerateMac", message)
	}
}

func TestKeyPairsAndHMACKeysAreImportedOnlyWithAESKeyWrap(t *testing.T) {
	h := newHarness(t, Limits{})
	for spec, scheme := range map[string]string{"RSA_2048": "RSAES_OAEP_SHA_256", "HMAC_256": "RSAES_PKCS1_V1_5"} {
		p := params{"KeyId": h.newExternalKey(t, spec), "WrappingAlgorithm": scheme, "WrappingKeySpec": "RSA_2048"}
		h.failsSaying(t, protocol.CodeInvalidParameter, "use "+keyWrap, "GetParametersForImport", p)
	}
}

// This test takes a key through the AWS API's import: invalid requests, an import with an expiry, the deletion of the
// material, and a second import.
func TestAWSImportsKeyMaterial(t *testing.T) {
	const incorrect = "IncorrectKeyMaterialException"
	h := newHarness(t, Limits{})
	created := h.okAWS(t, "CreateKey", fields{"Origin": "EXTERNAL", "KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"})
	key := fields{"KeyId": created.text("KeyMetadata.KeyId")}
	wantKey := func(state, model string) {
		t.Helper()
		r := h.okAWS(t, "DescribeKey", key)
		if r.text("KeyMetadata.KeyState") != state || r.text("KeyMetadata.ExpirationModel") != model ||
			r.text("KeyMetadata.Origin") != "EXTERNAL" {
			t.Errorf("DescribeKey returns %s; want an EXTERNAL key that is %s, with %q", r.raw, state, model)
		}
	}
	wantKey("PendingImport", "")
	material, public := newForeignPair(t, "EC_P256")
	request := func(spec, material string) fields {
		r := h.okAWS(t, "GetParametersForImport", key.with("WrappingAlgorithm", keyWrap).with("WrappingKeySpec", spec))
		return fields{
			"KeyId": key["KeyId"], "ImportToken": r.text("ImportToken"), "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
			"EncryptedKeyMaterial": wrapFor(t, r, spec, keyWrap, material),
		}
	}
	valid := request("RSA_3072", material)
	// Without ExpirationModel, the material expires, so the request needs ValidTo. 4102444800 is in the year 2100.
	expiring := valid.with("ExpirationModel", nil)
	for _, tc := range []struct {
		input            fields
		errorType, cause string
	}{
		{expiring, awsInvalid, "ValidTo"},
		{expiring.with("ValidTo", 0), awsInvalid, "ValidTo"},
		{expiring.with("ValidTo", 1e300), awsInvalid, "ValidTo"},
		{valid.with("ValidTo", 4102444800), awsInvalid, "ValidTo"},
		{valid.with("ImportToken", zeros(32)), "InvalidImportTokenException", "token"},
		{valid.with("EncryptedKeyMaterial", zeros(400)), "InvalidCiphertextException", keyWrap},
		{valid.with("ImportType", "EXISTING_KEY_MATERIAL"), incorrect, "never had"},
		{request("RSA_2048", testMaterial), incorrect, "not a private key"},
	} {
		says(t, h.failsAWS(t, tc.errorType, "ImportKeyMaterial", tc.input), tc.cause)
	}
	h.okAWS(t, "ImportKeyMaterial", expiring.with("ValidTo", 4102444800))
	wantKey("Enabled", "KEY_MATERIAL_EXPIRES")
	h.wantSigner(t, created.text("KeyMetadata.KeyId"), public)

	// After the deletion of the material, a second import fails with an expired token, and succeeds with a new one.
	h.okAWS(t, "DeleteImportedKeyMaterial", key)
	wantKey("PendingImport", "")
	late := request("RSA_2048", material)
	h.clock.advance(importTokenTime)
	h.failsAWS(t, "ExpiredImportTokenException", "ImportKeyMaterial", late)
	h.okAWS(t, "ImportKeyMaterial", request("RSA_2048", material).with("ImportType", "EXISTING_KEY_MATERIAL"))
	wantKey("Enabled", "KEY_MATERIAL_DOES_NOT_EXPIRE")
}

func TestAWSKeyKeepsTheIDOfDeletedMaterial(t *testing.T) {
	h := newHarness(t, Limits{})
	id := h.newExternalKey(t, "Aliyun_AES_256")
	key := fields{"KeyId": id}
	current := func() string { return h.okAWS(t, "DescribeKey", key).text("KeyMetadata.CurrentKeyMaterialId") }
	if got := current(); got != "" {
		t.Errorf("the material id before the import is %q; want none", got)
	}
	h.ok(t, "ImportKeyMaterial", h.keyWrapParams(t, id, testMaterial))
	imported := current()
	h.okAWS(t, "DeleteImportedKeyMaterial", key)
	if got := current(); got == "" || got != imported {
		t.Errorf("the material id after the deletion is %q; want %q, as before", got, imported)
	}
}

// An imported private key is replicated to the partner region, and signs there even after a restore. The key's material
// is then deleted. Restoring an older backup must not bring the material back, because the restore reapplies later
// deletions from the region's revocation list.
func TestImportedKeyPairIsReplicatedAndStaysDeletedAfterARestore(t *testing.T) {
	w := newPairedWorld(t, 0)
	w.a.learnPartnerLevel(t)
	key := w.a.newExternalKey(t, "EC_P256")
	material, public := newForeignPair(t, "EC_P256")
	w.a.ok(t, "ImportKeyMaterial", w.a.keyWrapParams(t, key, material))
	w.settle()
	w.b.wantSigner(t, key, public)

	// Region b is restored from a backup. It takes over from its partner, and still signs with the key.
	backup := w.b.backUp()
	w.b.restore(backup, true)
	w.b.takeOver()
	w.b.wantSigner(t, key, public)

	// Region b deletes the material, and is restored from the same backup. The restore reapplies that deletion from the
	// revocation list, so the material must stay deleted.
	w.b.ok(t, "DeleteKeyMaterial", params{"KeyId": key})
	w.b.writeList()
	w.b.restore(backup, true)
	w.b.failsAWS(t, awsInvalidState, "GetPublicKey", fields{"KeyId": key})
}

// learnPartnerLevel makes the region ask its partner for its feature level, as the leader does in the background.
func (h *harness) learnPartnerLevel(t *testing.T) {
	t.Helper()
	if _, err := h.server.replication.service.NewPairInspector().Step(t.Context()); err != nil {
		t.Fatal(err)
	}
}
