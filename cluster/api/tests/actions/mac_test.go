package actions_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// materialOf unwraps the primary version of a key.
func materialOf(t *testing.T, h *apitest.Harness, keyID string) []byte {
	t.Helper()
	k := h.Key(t, keyID)
	version, err := store.FromView(h.Store, func(v *store.View) (*store.Version, error) {
		return v.Version(k.ID, k.PrimaryVersion)
	})
	if err != nil {
		t.Fatal(err)
	}
	material, err := h.Unwrap(crypto.MaterialBinding(h.ID, k.ID, version.ID, version.Algorithm), version.Wrapped)
	if err != nil {
		t.Fatal(err)
	}
	return material
}

func TestBothAPIsComputeTheStandardHMAC(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	message := strings.Repeat("m", protocol.MaxMessageBytes)
	for bits, newHash := range map[string]func() hash.Hash{
		"224": sha256.New224, "256": sha256.New, "384": sha512.New384, "512": sha512.New,
	} {
		key := h.OkAWS(t, "CreateKey", apitest.Fields{"KeySpec": "HMAC_" + bits, "KeyUsage": "GENERATE_VERIFY_MAC"})
		apitest.Says(t, key, `"MacAlgorithms":["HMAC_SHA_`+bits+`"]`)
		id := key.Text("KeyMetadata.KeyId")
		reference := hmac.New(newHash, materialOf(t, h, id))
		reference.Write([]byte(message))
		mac := string(reference.Sum(nil))
		p := params{"KeyId": id, "Message": apitest.B64(message)}
		request := apitest.Fields{"KeyId": id, "Message": apitest.B64(message), "MacAlgorithm": "HMAC_SHA_" + bits}
		apitest.Says(t, h.OK(t, "GenerateMac", p), `"Algorithm":"HMAC_SHA_`+bits+`"`, `"Mac":"`+apitest.B64(mac)+`"`)
		apitest.Says(t, h.OK(t, apitest.OwnGenerateMac, p), `"KeyVersionId":"`+h.NewestVersion(t, id)+`"`,
			`"Mac":"`+apitest.B64(mac)+`"`)
		apitest.Says(t, h.OkAWS(t, "GenerateMac", request), `"Mac":"`+apitest.B64(mac)+`"`)

		// The right MAC verifies, and a shorter or longer one does not. Only the AWS API reports an invalid MAC as an
		// error.
		for claimed, errorType := range map[string]string{
			mac:              "",
			mac[:len(mac)-1]: "KMSInvalidMacException",
			mac + "x":        "KMSInvalidMacException",
		} {
			for action, field := range map[string]string{"VerifyMac": "Value", apitest.OwnVerifyMac: "Valid"} {
				want := errorType == ""
				if r := h.OK(t, action, apitest.With(p, "Mac", apitest.B64(claimed))); r.Body[field] != want {
					t.Errorf("%s of a MAC of %d bytes: got %s, want %s = %t", action, len(claimed), r.Raw, field, want)
				}
			}
			request["Mac"] = apitest.B64(claimed)
			h.FailsAWS(t, errorType, "VerifyMac", request)
		}
	}
}

func TestInvalidUsesOfHMACKeysAreRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.MacFixture(t, h)
	const unsupported = protocol.CodeRejectedUnsupportedOperation

	// The MAC actions reject an empty or oversized message, another key spec's algorithm, and an encryption key. A dry
	// run passes even with a wrong MAC.
	for _, action := range []string{"GenerateMac", "VerifyMac", apitest.OwnGenerateMac, apitest.OwnVerifyMac} {
		h.Fails(t, protocol.CodeMissingParameter, action, apitest.With(p, "Message", ""))
		h.Fails(t, protocol.CodeInvalidParameter, action,
			apitest.With(p, "Message", apitest.Zeros(protocol.MaxMessageBytes+1)))
		h.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(p, "Algorithm", "HMAC_SHA_512"))
		h.Fails(t, unsupported, action, apitest.With(p, "KeyId", h.NewKey(t)))
		h.Fails(t, protocol.CodeDryRunOperationError, action, apitest.With(p, "DryRun", "true", "Mac", "AA=="))
	}

	// An HMAC key cannot encrypt, has no public key, and cannot be rotated or created for signing.
	h.Fails(t, protocol.CodeUnsupportedOperation, "Encrypt", apitest.Sealing(p["KeyId"]))
	h.Fails(t, unsupported, "GetPublicKey", apitest.With(p, "KeyVersionId", h.NewestVersion(t, p["KeyId"])))
	h.Fails(t, unsupported, "CreateKeyVersion", p)
	for _, more := range [][]string{
		{"KeyUsage", crypto.UsageSign},
		{"EnableAutomaticRotation", "true", "RotationInterval", "30d"},
	} {
		h.Fails(t, protocol.CodeInvalidParameter, "CreateKey", apitest.With(params{"KeySpec": "HMAC_256"}, more...))
	}
}
