package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// The MAC actions exist in two API versions. These constants select Meridian's own version. In these tests, the plain
// names "GenerateMac" and "VerifyMac" select Alibaba Cloud's version.
const (
	ownGenerateMac = "GenerateMac@" + protocol.MeridianVersion
	ownVerifyMac   = "VerifyMac@" + protocol.MeridianVersion
)

// materialOf unwraps the primary version of a key.
func (h *harness) materialOf(t *testing.T, keyID string) []byte {
	t.Helper()
	k := h.key(t, keyID)
	version, err := store.FromView(h.store, func(v *store.View) (*store.Version, error) { return v.Version(k.ID, k.PrimaryVersion) })
	if err != nil {
		t.Fatal(err)
	}
	material, err := h.Unwrap(crypto.MaterialBinding(h.id, k.ID, version.ID, version.Algorithm), version.Wrapped)
	if err != nil {
		t.Fatal(err)
	}
	return material
}

func TestBothAPIsComputeTheStandardHMAC(t *testing.T) {
	h := newHarness(t, Limits{})
	message := strings.Repeat("m", protocol.MaxMessageBytes)
	for bits, newHash := range map[string]func() hash.Hash{
		"224": sha256.New224, "256": sha256.New, "384": sha512.New384, "512": sha512.New,
	} {
		key := h.okAWS(t, "CreateKey", fields{"KeySpec": "HMAC_" + bits, "KeyUsage": "GENERATE_VERIFY_MAC"})
		says(t, key, `"MacAlgorithms":["HMAC_SHA_`+bits+`"]`)
		id := key.text("KeyMetadata.KeyId")
		reference := hmac.New(newHash, h.materialOf(t, id))
		reference.Write([]byte(message))
		mac := string(reference.Sum(nil))
		p := params{"KeyId": id, "Message": b64(message)}
		request := fields{"KeyId": id, "Message": b64(message), "MacAlgorithm": "HMAC_SHA_" + bits}
		says(t, h.ok(t, "GenerateMac", p), `"Algorithm":"HMAC_SHA_`+bits+`"`, `"Mac":"`+b64(mac)+`"`)
		says(t, h.ok(t, ownGenerateMac, p), `"KeyVersionId":"`+h.newestVersion(t, id)+`"`, `"Mac":"`+b64(mac)+`"`)
		says(t, h.okAWS(t, "GenerateMac", request), `"Mac":"`+b64(mac)+`"`)

		// The right MAC verifies, and a shorter or longer one does not. Only the AWS API reports an invalid MAC as an
		// error.
		for claimed, errorType := range map[string]string{
			mac:              "",
			mac[:len(mac)-1]: "KMSInvalidMacException",
			mac + "x":        "KMSInvalidMacException",
		} {
			for action, field := range map[string]string{"VerifyMac": "Value", ownVerifyMac: "Valid"} {
				want := errorType == ""
				if r := h.ok(t, action, with(p, "Mac", b64(claimed))); r.body[field] != want {
					t.Errorf("%s of a MAC of %d bytes: got %s, want %s = %t", action, len(claimed), r.raw, field, want)
				}
			}
			request["Mac"] = b64(claimed)
			h.failsAWS(t, errorType, "VerifyMac", request)
		}
	}
}

func TestInvalidUsesOfHMACKeysAreRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	p := macFixture(t, h)
	const unsupported = protocol.CodeRejectedUnsupportedOperation

	// The MAC actions reject an empty or oversized message, another key spec's algorithm, and an encryption key. A dry
	// run passes even with a wrong MAC.
	for _, action := range []string{"GenerateMac", "VerifyMac", ownGenerateMac, ownVerifyMac} {
		h.fails(t, protocol.CodeMissingParameter, action, with(p, "Message", ""))
		h.fails(t, protocol.CodeInvalidParameter, action, with(p, "Message", zeros(protocol.MaxMessageBytes+1)))
		h.fails(t, protocol.CodeInvalidParameter, action, with(p, "Algorithm", "HMAC_SHA_512"))
		h.fails(t, unsupported, action, with(p, "KeyId", h.newKey(t)))
		h.fails(t, protocol.CodeDryRunOperationError, action, with(p, "DryRun", "true", "Mac", "AA=="))
	}

	// An HMAC key cannot encrypt, has no public key, and cannot be rotated or created for signing.
	h.fails(t, protocol.CodeUnsupportedOperation, "Encrypt", sealing(p["KeyId"]))
	h.fails(t, unsupported, "GetPublicKey", with(p, "KeyVersionId", h.newestVersion(t, p["KeyId"])))
	h.fails(t, unsupported, "CreateKeyVersion", p)
	for _, more := range [][]string{
		{"KeyUsage", crypto.UsageSign},
		{"EnableAutomaticRotation", "true", "RotationInterval", "30d"},
	} {
		h.fails(t, protocol.CodeInvalidParameter, "CreateKey", with(params{"KeySpec": "HMAC_256"}, more...))
	}
}

func TestHMACAndNewerAsymmetricKeysWorkInThePartner(t *testing.T) {
	p := newPairedWorld(t, 0)
	mac := macFixture(t, p.a.harness)
	says(t, p.b.ok(t, "VerifyMac", mac), `"Value":true`)
	says(t, p.b.ok(t, ownVerifyMac, mac), `"Valid":true`)
	agreement := moreFixtures["DeriveSharedSecret"](t, p.a.harness)
	says(t, p.b.ok(t, "DeriveSharedSecret", agreement), p.a.ok(t, "DeriveSharedSecret", agreement).text("SharedSecret"))
	for _, a := range []crypto.Algorithm{
		crypto.AlgorithmRSA4096, crypto.AlgorithmECP384, crypto.AlgorithmECP521, crypto.AlgorithmEd25519,
	} {
		key := p.a.newKeyOf(t, a.Spec(), crypto.UsageSign)
		signing := withSignedInput(params{"KeyId": key, "KeyVersionId": p.a.newestVersion(t, key)}, a.SignatureSchemes()[0])
		signature := p.b.ok(t, "AsymmetricSign", signing).text("Value")
		says(t, p.a.ok(t, "AsymmetricVerify", with(signing, "Value", signature)), `"Value":true`)
	}
	p.requireReady()
}
