package actions_test

import (
	"crypto/hmac"
	"crypto/sha512"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

func TestImportedKeyPairKeepsItsPublicKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, spec := range []string{"RSA_2048", "EC_P256", "EC_P256K", "ECC_NIST_P521", "ECC_NIST_EDWARDS25519", "ML_DSA_65"} {
		if crypto.AlgorithmOf(spec).Available() != nil {
			continue
		}
		key := h.NewExternalKey(t, spec, "KeyUsage", apitest.UsageSign)
		h.FailsAWS(t, apitest.AWSInvalidState, "GetPublicKey", apitest.Fields{"KeyId": key})
		material, public := apitest.NewForeignPair(t, spec)
		h.OK(t, "ImportKeyMaterial", h.KeyWrapParams(t, key, material))
		if got := h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key}).Text("PublicKey"); got != apitest.B64(string(public.DER())) {
			t.Errorf("%s: the public key is %s, want that of the material", spec, got)
		}
		h.Fails(t, protocol.CodeUnsupportedOrigin, "CreateKeyVersion", params{"KeyId": key})
	}
}

func TestImportedKeyPairExpiresAndAcceptsOnlyItsOwnMaterial(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewExternalKey(t, "EC_P256")
	material, public := apitest.NewForeignPair(t, "EC_P256")
	other, _ := apitest.NewForeignPair(t, "EC_P256")
	larger, _ := apitest.NewForeignPair(t, "ECC_NIST_P384")
	rejects := func(material, reason string) {
		t.Helper()
		h.FailsSaying(t, protocol.CodeInvalidKeyMaterial, reason, "ImportKeyMaterial", h.KeyWrapParams(t, key, material))
	}

	// The material must be a private key of the key's spec.
	rejects(larger, "ECC_NIST_P384, not EC_P256")
	rejects(apitest.Material, "not a private key")

	// Import the right material, which expires after one minute.
	expires := apitest.Decimal(h.Clock.Now().Unix() + 60)
	h.OK(t, "ImportKeyMaterial", h.KeyWrapParams(t, key, material, "KeyMaterialExpireUnix", expires))
	h.WantSigner(t, key, public)
	signing := params{
		"KeyId": key, "KeyVersionId": h.NewestVersion(t, key), "Algorithm": "ECDSA_SHA_256", "Digest": apitest.Digest,
	}

	// After the expiry, the key signs again only once the same material has been imported again.
	h.Clock.Advance(time.Minute)
	h.Fails(t, protocol.CodeRejectedPendingImport, "AsymmetricSign", signing)
	rejects(other, "previously imported")
	h.OK(t, "ImportKeyMaterial", h.KeyWrapParams(t, key, material))
	h.OK(t, "AsymmetricSign", signing)
	h.OK(t, "DeleteKeyMaterial", params{"KeyId": key})
	h.Fails(t, protocol.CodeRejectedPendingImport, "AsymmetricSign", signing)
}

// An imported HMAC key may have 32 to 512 bytes. Vault allows the same range, so any of its HMAC keys can be imported.
func TestImportedHMACKeyMayHave32To512Bytes(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for size, isValid := range map[int]bool{31: false, 32: true, 512: true, 513: false} {
		key := h.NewExternalKey(t, "HMAC_512")
		material := strings.Repeat("k", size)
		if !isValid {
			h.FailsSaying(t, protocol.CodeInvalidKeyMaterial, "32 to 512", "ImportKeyMaterial",
				h.KeyWrapParams(t, key, material))
			continue
		}
		h.OK(t, "ImportKeyMaterial", h.KeyWrapParams(t, key, material))
		want := hmac.New(sha512.New, []byte(material))
		want.Write([]byte("hello"))
		message := params{"KeyId": key, "Message": apitest.B64("hello")}
		if got := h.OK(t, "GenerateMac", message).Text("Mac"); got != apitest.B64(string(want.Sum(nil))) {
			t.Errorf("%d bytes: the MAC is %s, want that of the material", size, got)
		}
		h.OK(t, "DeleteKeyMaterial", params{"KeyId": key})
		h.Fails(t, protocol.CodeRejectedPendingImport, "GenerateMac", message)
	}
}

func TestKeyPairsAndHMACKeysAreImportedOnlyWithAESKeyWrap(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for spec, scheme := range map[string]string{"RSA_2048": "RSAES_OAEP_SHA_256", "HMAC_256": "RSAES_PKCS1_V1_5"} {
		p := params{"KeyId": h.NewExternalKey(t, spec), "WrappingAlgorithm": scheme, "WrappingKeySpec": "RSA_2048"}
		h.FailsSaying(t, protocol.CodeInvalidParameter, "use "+apitest.KeyWrap, "GetParametersForImport", p)
	}
}

func TestAWSKeyKeepsTheIDOfDeletedMaterial(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	id := h.NewExternalKey(t, "Aliyun_AES_256")
	key := apitest.Fields{"KeyId": id}
	current := func() string { return h.OkAWS(t, "DescribeKey", key).Text("KeyMetadata.CurrentKeyMaterialId") }
	if got := current(); got != "" {
		t.Errorf("the material id before the import is %q; want none", got)
	}
	h.OK(t, "ImportKeyMaterial", h.KeyWrapParams(t, id, apitest.Material))
	imported := current()
	h.OkAWS(t, "DeleteImportedKeyMaterial", key)
	if got := current(); got == "" || got != imported {
		t.Errorf("the material id after the deletion is %q; want %q, as before", got, imported)
	}
}
