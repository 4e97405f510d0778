package api

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// misplacedSecret stands for a secret that a caller sends in the wrong place.
const misplacedSecret = "hunter2"

// wantCause checks the audit record of a rejected request. The record must name the given parameter. Its description of
// the problem must contain the given text, and must not contain misplacedSecret. The action ExplainRefusal must report
// the same cause.
func (h *harness) wantCause(t *testing.T, r reply, parameter, part string) {
	t.Helper()
	record := auditRecordsOf(t, h.server, r)[0]
	if record.Parameter != parameter || !strings.Contains(record.Problem, part) {
		t.Errorf("%s is recorded as %s, want the parameter %q and a problem with %q", r.raw, record.Raw, parameter, part)
	}
	if strings.Contains(record.Problem, misplacedSecret) {
		t.Errorf("the problem %q quotes the request", record.Problem)
	}
	h.explain(t, r).has(t, params{"Parameter": parameter, "Problem": record.Problem})
}

// withLineBreak breaks Base64 after 76 characters, as the base64 command does.
func withLineBreak(text string) string { return text[:76] + "\n" + text[76:] }

// Each request has one invalid parameter. The audit record must name that parameter, and its description of the problem
// must contain the case's expected text. The record must not quote "hunter2", which stands for a secret in the wrong
// place.
func TestRejectedParameterIsRecorded(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	encrypt := params{"KeyId": key, "Plaintext": "AA=="}
	longest := strings.Repeat("x", protocol.DefaultMaxPlaintextBytes)
	for _, tc := range []struct {
		action          string
		p               params
		parameter, part string
	}{
		{"Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"hunter2"}`}, "CiphertextBlob", "context does not match"},
		{"Decrypt", params{"CiphertextBlob": withLineBreak(blob)}, "CiphertextBlob", "without line breaks"},
		{"Decrypt", params{"CiphertextBlob": blob, "Recipient": misplacedSecret}, "Recipient", "not supported"},
		{"Encrypt", with(encrypt, "EncryptionContext", `{"hunter2":7}`), "EncryptionContext", "not a string"},
		{"Encrypt", with(encrypt, "Plaintext", b64(longest+"x")), "Plaintext", "it is longer than 4096 bytes"},
		{"Encrypt", with(encrypt, "Plaintext", withLineBreak(b64(longest))), "Plaintext", "not Base64 on one line"},
		{"Encrypt", with(encrypt, "KeyId", "acs:kms:hunter2:123:key/"+key), "KeyId", "another region"},
		{"Encrypt", params{"KeyId": key, "DryRun": "true"}, "Plaintext", "missing"},
		{"SetKeyPolicy", params{"KeyId": key, "Policy": `{"hunter2":1}`}, "Policy", "not a valid key policy"},
	} {
		h.wantCause(t, h.call(t, tc.action, tc.p), tc.parameter, tc.part)
	}
}

// Each AWS request has one invalid field. The audit record must name that field, and its description of the problem
// must contain the case's expected text. The name of an unknown field may be a secret, so it is not recorded.
func TestAWSRejectedFieldIsRecorded(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	encrypt := fields{"KeyId": key, "Plaintext": "AA=="}
	verify := fields{"KeyId": h.sharedKey(t, "EC_P256", usageSign), "Message": "AA==", "Signature": "AA=="}
	for _, tc := range []struct {
		operation       string
		input           fields
		parameter, part string
	}{
		{"Decrypt", fields{"CiphertextBlob": blob, "EncryptionContext": fields{"a": "b"}}, "CiphertextBlob", "context does not match"},
		{"Decrypt", fields{"CiphertextBlob": withLineBreak(blob)}, "CiphertextBlob", "without line breaks"},
		{"Decrypt", fields{"CiphertextBlob": blob, "Recipient": fields{"a": "b"}}, "Recipient", "not supported"},
		{"Encrypt", encrypt.with("EncryptionContext", fields{misplacedSecret: 7}), "EncryptionContext", "not a string"},
		{"Encrypt", encrypt.with("Plaintext", b64(strings.Repeat("x", 5000))), "Plaintext", "longer than 4096 bytes"},
		{"Encrypt", encrypt.with("KeyId", 7), "KeyId", "must be a string"},
		{"Encrypt", encrypt.with(misplacedSecret, true), "", "does not take such a field"},
		{"Encrypt", encrypt.with("EncryptionAlgorithm", misplacedSecret), "EncryptionAlgorithm", "it must be"},
		{"Verify", verify.with("SigningAlgorithm", "ECDSA_SHA_384"), "SigningAlgorithm", "ECDSA_SHA_256 for this key"},
	} {
		h.wantCause(t, h.callAWS(t, tc.operation, tc.input), tc.parameter, tc.part)
	}
}

// Each parameter of each action is set to a secret (plain, in Base64, or inside JSON), in an otherwise valid request.
// If the audit record gives a cause for the rejection, that cause must not contain the secret.
func TestAuditedCauseOfARejectionNeverQuotesTheRequest(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	h.allowManyNonces()
	secret := misplacedSecret + " !" // a value that is invalid as a name, as an alias and as a host
	forms := []string{secret, b64(secret), `["` + secret + `"]`, `{"` + secret + `":1}`, `[{"` + secret + `":1}]`}
	causes := 0
	for _, a := range actionTable.All() {
		if fixtures[a.Name] == nil && moreFixtures[a.Name] == nil || a.TakesRows {
			continue
		}
		valid := fixtureOf(t, h, &a)
		for _, spec := range a.Params {
			for _, form := range forms {
				r := h.call(t, a.Name, with(valid, spec.Name, form))
				for _, record := range auditRecordsOf(t, h.server, r) {
					cause := record.Parameter + record.Problem
					if strings.Contains(cause, misplacedSecret) || strings.Contains(cause, b64(secret)) {
						t.Errorf("%s quotes the value of %s in %s", a.Name, spec.Name, record.Raw)
					}
					if r.code == protocol.CodeInvalidParameter && record.Outcome == r.code && record.Items == 0 && record.Problem == "" {
						t.Errorf("%s has no problem in %s", a.Name, record.Raw)
					}
					if cause != "" {
						causes++
					}
				}
			}
		}
	}
	// Make sure that the test has examined many rejections.
	if causes < 500 {
		t.Errorf("only %d records have a cause, want at least 500", causes)
	}
}
