package actions_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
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
			h := apitest.NewHarness(t, api.Limits{})
			p := params{"KeySpec": spec}
			if len(a.SignatureSchemes()) > 0 {
				p["KeyUsage"] = crypto.UsageSign
			}
			created := h.OK(t, "CreateKey", p)
			for _, scheme := range a.SignatureSchemes() {
				checkSigns(t, h, created.Text("KeyMetadata.KeyId"), scheme)
			}
			if _, chinaOnly := a.AWSSpec(); !chinaOnly && len(a.SignatureSchemes()) > 0 {
				checkSignsThroughAWS(t, h, a)
			}
		})
	}
}

// checkSigns checks that a key signs and verifies with a scheme. It also checks that the key rejects a digest of the
// wrong length, too long a message, and a message in place of a digest.
func checkSigns(t *testing.T, h *apitest.Harness, key string, scheme crypto.SignatureScheme) {
	t.Helper()
	size := scheme.DigestBytes()
	p := apitest.WithSignedInput(params{"KeyId": key, "KeyVersionId": h.NewestVersion(t, key)}, scheme)
	for _, wrong := range append(crypto.DigestLengths(), max(size-1, 1), size+1) {
		if wrong != size {
			h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricSign",
				apitest.With(p, "Digest", apitest.Zeros(int64(wrong))))
		}
	}
	h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricSign",
		apitest.With(p, "Message", apitest.Zeros(protocol.MaxMessageBytes+1)))
	if size != 0 {
		h.Fails(t, protocol.CodeInvalidParameter, "AsymmetricSign", apitest.With(p, "Digest", "-", "Message", p["Digest"]))
	}
	signature := h.OK(t, "AsymmetricSign", p).Text("Value")
	if scheme.VerifyingScheme() != scheme {
		h.FailsSaying(t, protocol.CodeInvalidParameter, "only signs", "AsymmetricVerify", apitest.With(p, "Value", signature))
		return
	}
	if r := h.OK(t, "AsymmetricVerify", apitest.With(p, "Value", signature)); !strings.Contains(string(r.Raw),
		`"Value":true`) {
		t.Errorf("%s: %s, want a valid signature", scheme, r.Raw)
	}
}

// checkSignsThroughAWS checks that the AWS API creates a signing key, and signs and verifies with all its schemes.
func checkSignsThroughAWS(t *testing.T, h *apitest.Harness, a crypto.Algorithm) {
	t.Helper()
	spec, _ := a.AWSSpec()
	created := h.OkAWS(t, "CreateKey", apitest.Fields{"KeySpec": spec, "KeyUsage": "SIGN_VERIFY"})
	var body struct {
		KeyMetadata struct {
			KeyId             string
			SigningAlgorithms []string
		}
	}
	if err := json.Unmarshal([]byte(created.Raw), &body); err != nil {
		t.Fatal(err)
	}
	key := body.KeyMetadata
	named := slices.DeleteFunc(a.SignatureSchemes(), func(s crypto.SignatureScheme) bool { return s == crypto.MLDSAMu })
	if len(key.SigningAlgorithms) != len(named) {
		t.Errorf("the AWS API lists %v, want a name for each of %v", key.SigningAlgorithms, named)
	}
	for _, name := range key.SigningAlgorithms {
		request := apitest.Fields{"KeyId": key.KeyId, "SigningAlgorithm": name, "Message": apitest.B64("message")}
		if name == string(crypto.Ed25519ph) {
			// Try the raw message first, and its digest below.
			request["Signature"] = h.OkAWS(t, "Sign", request).Text("Signature")
			h.OkAWS(t, "Verify", request)
			delete(request, "Signature")
			request["MessageType"] = "DIGEST"
			request["Message"] = apitest.Zeros(64)
		}
		request["Signature"] = h.OkAWS(t, "Sign", request).Text("Signature")
		h.OkAWS(t, "Verify", request)
	}
}
