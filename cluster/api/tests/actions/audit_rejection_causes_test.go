package actions_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// Each request has one invalid parameter. The audit record must name that parameter, and its description of the problem
// must contain the case's expected text. The record must not quote "hunter2", which stands for a secret in the wrong
// place.
func TestRejectedParameterIsRecorded(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	encrypt := params{"KeyId": key, "Plaintext": "AA=="}
	longest := strings.Repeat("x", protocol.DefaultMaxPlaintextBytes)
	for _, tc := range []struct {
		action          string
		p               params
		parameter, part string
	}{
		{"Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"hunter2"}`}, "CiphertextBlob", "context does not match"},
		{"Decrypt", params{"CiphertextBlob": apitest.WithLineBreak(blob)}, "CiphertextBlob", "without line breaks"},
		{"Decrypt", params{"CiphertextBlob": blob, "Recipient": apitest.MisplacedSecret}, "Recipient", "not supported"},
		{"Encrypt", apitest.With(encrypt, "EncryptionContext", `{"hunter2":7}`), "EncryptionContext", "not a string"},
		{"Encrypt", apitest.With(encrypt, "Plaintext", apitest.B64(longest+"x")), "Plaintext",
			"it is longer than 4096 bytes"},
		{"Encrypt", apitest.With(encrypt, "Plaintext", apitest.WithLineBreak(apitest.B64(longest))), "Plaintext",
			"not Base64 on one line"},
		{"Encrypt", apitest.With(encrypt, "KeyId", "acs:kms:hunter2:123:key/"+key), "KeyId", "another region"},
		{"Encrypt", params{"KeyId": key, "DryRun": "true"}, "Plaintext", "missing"},
		{"SetKeyPolicy", params{"KeyId": key, "Policy": `{"hunter2":1}`}, "Policy", "not a valid key policy"},
	} {
		h.WantCause(t, h.Call(t, tc.action, tc.p), tc.parameter, tc.part)
	}
}

// Each parameter of each action is set to a secret (plain, in Base64, or inside JSON), in an otherwise valid request.
// If the audit record gives a cause for the rejection, that cause must not contain the secret.
func TestAuditedCauseOfARejectionNeverQuotesTheRequest(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	h.AllowManyNonces()
	secret := apitest.MisplacedSecret + " !" // a value that is invalid as a name, as an alias and as a host
	forms := []string{secret, apitest.B64(secret), `["` + secret + `"]`, `{"` + secret + `":1}`, `[{"` + secret + `":1}]`}
	causes := 0
	for _, a := range api.Actions().All() {
		if apitest.Fixtures[a.Name] == nil && apitest.MoreFixtures[a.Name] == nil || a.TakesRows {
			continue
		}
		valid := apitest.FixtureOf(t, h, &a)
		for _, spec := range a.Params {
			for _, form := range forms {
				r := h.Call(t, a.Name, apitest.With(valid, spec.Name, form))
				for _, record := range apitest.AuditRecordsOf(t, h.Server, r) {
					cause := record.Parameter + record.Problem
					if strings.Contains(cause, apitest.MisplacedSecret) || strings.Contains(cause, apitest.B64(secret)) {
						t.Errorf("%s quotes the value of %s in %s", a.Name, spec.Name, record.Raw)
					}
					if r.Code == protocol.CodeInvalidParameter && record.Outcome == r.Code && record.Items == 0 &&
						record.Problem == "" {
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
