package api

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// A dry run always returns an error. Its code is DryRunOperationError if the real call would succeed, ValidationError
// if a parameter is missing or invalid, and otherwise the code of the real call.
func TestDryRunReportsWhetherTheCallWouldSucceed(t *testing.T) {
	h := newHarness(t, Limits{})
	key, disabled := h.newKey(t), h.keyIn(t, "Disabled")
	blob := h.encrypt(t, key, "hello")
	good := map[string]params{
		"Encrypt": {"KeyId": key, "Plaintext": "AA=="}, "Decrypt": {"CiphertextBlob": blob}, "GenerateDataKey": {"KeyId": key},
		"GenerateDataKeyWithoutPlaintext": {"KeyId": key}, "ReEncrypt": {"CiphertextBlob": blob, "DestinationKeyId": key},
	}
	for action, p := range good {
		p = with(p, "DryRun", "true")
		r := h.fails(t, protocol.CodeDryRunOperationError, action, p)
		r.statusIs(t, 412)
		r.omits(t, `"CiphertextBlob"`, `"Plaintext"`)
		for name := range good[action] {
			r := h.fails(t, protocol.CodeValidationError, action, with(p, name, "-"))
			r.statusIs(t, 400)
			r.messageContains(t, name)
		}
		// DryRun itself must be "true", "false" or empty.
		h.fails(t, protocol.CodeInvalidParameter, action, with(p, "DryRun", "TRUE"))
		h.fails(t, protocol.CodeInvalidParameter, action, with(p, "DryRun", "1"))
		h.ok(t, action, with(p, "DryRun", "false"))
		h.ok(t, action, with(p, "DryRun", ""))
	}

	// A disabled key and an unknown alias get their usual errors.
	h.fails(t, protocol.CodeRejectedDisabled, "Encrypt", params{"KeyId": disabled, "Plaintext": "AA==", "DryRun": "true"})
	h.fails(t, protocol.CodeForbiddenAliasNotFound, "Encrypt", params{"KeyId": "alias/none", "Plaintext": "AA==", "DryRun": "true"})

	// Invalid values: a context that is not an object, a long plaintext, a bad ciphertext, and the ARN of another region.
	h.fails(t, protocol.CodeValidationError, "Encrypt", params{
		"KeyId":             key,
		"Plaintext":         "AA==",
		"DryRun":            "true",
		"EncryptionContext": "[]",
	})
	long := strings.Repeat("x", 6<<10) + "!"
	h.fails(t, protocol.CodeValidationError, "Encrypt", params{"KeyId": key, "Plaintext": long, "DryRun": "true"})
	h.fails(t, protocol.CodeValidationError, "Decrypt", params{"CiphertextBlob": "AAAA", "DryRun": "true"})
	h.fails(t, protocol.CodeValidationError, "Encrypt", params{"KeyId": "acs:kms:x:1:key/" + key, "Plaintext": "AA==", "DryRun": "true"})

	// The dry run also detects an invalid ciphertext of an asymmetric key.
	for spec, scheme := range map[string]string{"RSA_2048": "RSAES_OAEP_SHA_256", "EC_SM2": "SM2PKE"} {
		pair := h.sharedKey(t, spec, "ENCRYPT/DECRYPT")
		version := h.newestVersion(t, pair)
		h.fails(t, protocol.CodeValidationError, "AsymmetricDecrypt", params{
			"KeyId":          pair,
			"KeyVersionId":   version,
			"Algorithm":      scheme,
			"CiphertextBlob": "AAAA",
			"DryRun":         "true",
		})
		h.fails(t, protocol.CodeValidationError, "ReEncrypt", params{
			"SourceKeyId":               pair,
			"SourceKeyVersionId":        version,
			"SourceEncryptionAlgorithm": scheme,
			"CiphertextBlob":            "AAAA",
			"DestinationKeyId":          key,
			"DryRun":                    "true",
		})
	}

	// A sealed node could not make the real call.
	h.sealed = true
	h.fails(t, protocol.CodeServiceUnavailableTemporary, "Encrypt", params{"KeyId": key, "Plaintext": "AA==", "DryRun": "true"})
}

// A dry run of any action returns none of the action's response fields, and still checks parameters and permissions.
func TestDryRunOfEveryActionOnlyRunsItsChecks(t *testing.T) {
	h := newHarness(t, Limits{})
	user := h.newUser(t)
	for i := range kmsActions {
		a := &kmsActions[i]
		if !a.DryRun {
			continue
		}
		for _, style := range requestStyles {
			p := with(fixtures[a.Name](t, h), "DryRun", "true")
			r := h.callWithStyle(t, style, a.Name, p)
			if r.code != protocol.CodeDryRunOperationError {
				t.Errorf("%s %v: the response is %s; want code DryRunOperationError", a.Name, style, r.raw)
			}
			for _, field := range a.ResponseFields {
				if r.body[field.Path] != nil {
					t.Errorf("%s %v: the dry run returned the field %s: %s", a.Name, style, field.Path, r.raw)
				}
			}
		}
		p := with(fixtures[a.Name](t, h), "DryRun", "true")
		for _, spec := range a.Params {
			if spec.Required {
				h.fails(t, protocol.CodeValidationError, a.Name, with(p, spec.Name, "-")).messageContains(t, spec.Name)
			}
		}
		r := user.fails(t, protocol.CodeAccessDeniedError, a.Name, p)
		r.statusIs(t, 403)
		r.messageContains(t, a.Permissions[0].Action)
	}
}

func TestDryRunUsesUpItsNonce(t *testing.T) {
	h := newHarness(t, Limits{})
	w := requestStyle{method: "GET"}
	r := h.request(w, "GenerateDataKey", params{"KeyId": h.newKey(t), "DryRun": "true"})
	if got := h.send(t, h.server, w, r.Clone(t.Context())); got.code != protocol.CodeDryRunOperationError {
		t.Fatalf("the response is %s; want code DryRunOperationError", got.raw)
	}
	if got := h.send(t, h.server, w, r); got.code != protocol.CodeSignatureNonceUsed {
		t.Errorf("the response is %s; want code SignatureNonceUsed", got.raw)
	}
}
