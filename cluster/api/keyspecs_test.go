package api

import (
	"encoding/json"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// CreateKey accepts each key spec. A signing key must then sign and verify with each of its algorithms, also through the
// AWS API if AWS has the spec.
func TestEveryKeySpecWorks(t *testing.T) {
	tier.Slow(t)
	for _, spec := range crypto.KeySpecs() {
		t.Run(spec, func(t *testing.T) {
			a := crypto.AlgorithmOf(spec)
			h := newHarness(t, Limits{})
			p := params{"KeySpec": spec}
			if len(a.SignatureSchemes()) > 0 {
				p["KeyUsage"] = crypto.UsageSign
			}
			created := h.ok(t, "CreateKey", p)
			for _, scheme := range a.SignatureSchemes() {
				checkSigns(t, h, created.text("KeyMetadata.KeyId"), scheme)
			}
			if _, chinaOnly := a.AWSSpec(); !chinaOnly && len(a.SignatureSchemes()) > 0 {
				checkSignsThroughAWS(t, h, a)
			}
		})
	}
}

// withSignedInput adds a signing algorithm to the parameters, and a digest or a message that fits it.
func withSignedInput(p params, scheme crypto.SignatureScheme) params {
	p = with(p, "Algorithm", string(scheme))
	if scheme.DigestBytes() == 0 {
		return with(p, "Message", b64(strings.Repeat("m", protocol.MaxMessageBytes)))
	}
	return with(p, "Digest", b64(strings.Repeat("d", scheme.DigestBytes())))
}

func mustGenerate(tb testing.TB, a crypto.Algorithm) *crypto.PrivateKey {
	tb.Helper()
	pair, err := crypto.GenerateKey(a)
	if err != nil {
		tb.Fatal(err)
	}
	return pair
}

// checkSigns checks that a key signs and verifies with a scheme. It also checks that the key rejects a digest of the
// wrong length, too long a message, and a message in place of a digest.
func checkSigns(t *testing.T, h *harness, key string, scheme crypto.SignatureScheme) {
	t.Helper()
	size := scheme.DigestBytes()
	p := withSignedInput(params{"KeyId": key, "KeyVersionId": h.newestVersion(t, key)}, scheme)
	for _, wrong := range append(crypto.DigestLengths(), max(size-1, 1), size+1) {
		if wrong != size {
			h.fails(t, protocol.CodeInvalidParameter, "AsymmetricSign", with(p, "Digest", zeros(int64(wrong))))
		}
	}
	h.fails(t, protocol.CodeInvalidParameter, "AsymmetricSign", with(p, "Message", zeros(protocol.MaxMessageBytes+1)))
	if size != 0 {
		h.fails(t, protocol.CodeInvalidParameter, "AsymmetricSign", with(p, "Digest", "-", "Message", p["Digest"]))
	}
	signature := h.ok(t, "AsymmetricSign", p).text("Value")
	if r := h.ok(t, "AsymmetricVerify", with(p, "Value", signature)); !strings.Contains(string(r.raw), `"Value":true`) {
		t.Errorf("%s: %s, want a valid signature", scheme, r.raw)
	}
}

// checkSignsThroughAWS checks that the AWS API creates a signing key, and signs and verifies with all its schemes.
func checkSignsThroughAWS(t *testing.T, h *harness, a crypto.Algorithm) {
	t.Helper()
	spec, _ := a.AWSSpec()
	created := h.okAWS(t, "CreateKey", fields{"KeySpec": spec, "KeyUsage": "SIGN_VERIFY"})
	var body struct {
		KeyMetadata struct {
			KeyId             string
			SigningAlgorithms []string
		}
	}
	if err := json.Unmarshal([]byte(created.raw), &body); err != nil {
		t.Fatal(err)
	}
	key := body.KeyMetadata
	if len(key.SigningAlgorithms) != len(a.SignatureSchemes()) {
		t.Errorf("the AWS API lists %v, want a name for each of %v", key.SigningAlgorithms, a.SignatureSchemes())
	}
	for _, name := range key.SigningAlgorithms {
		request := fields{"KeyId": key.KeyId, "SigningAlgorithm": name, "Message": b64("message")}
		if name == string(crypto.Ed25519ph) {
			// Try the raw message first, and its digest below.
			request["Signature"] = h.okAWS(t, "Sign", request).text("Signature")
			h.okAWS(t, "Verify", request)
			delete(request, "Signature")
			request["MessageType"] = "DIGEST"
			request["Message"] = zeros(64)
		}
		request["Signature"] = h.okAWS(t, "Sign", request).text("Signature")
		h.okAWS(t, "Verify", request)
	}
}
