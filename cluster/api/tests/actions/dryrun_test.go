package actions_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A dry run always returns an error. Its code is DryRunOperationError if the real call would succeed, ValidationError
// if a parameter is missing or invalid, and otherwise the code of the real call.
func TestDryRunReportsWhetherTheCallWouldSucceed(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, disabled := h.NewKey(t), h.KeyIn(t, "Disabled")
	blob := h.Encrypt(t, key, "hello")
	good := map[string]params{
		"Encrypt": {"KeyId": key, "Plaintext": "AA=="}, "Decrypt": {"CiphertextBlob": blob}, "GenerateDataKey": {"KeyId": key},
		"GenerateDataKeyWithoutPlaintext": {"KeyId": key}, "ReEncrypt": {"CiphertextBlob": blob, "DestinationKeyId": key},
	}
	for action, p := range good {
		p = apitest.With(p, "DryRun", "true")
		r := h.Fails(t, protocol.CodeDryRunOperationError, action, p)
		r.StatusIs(t, 412)
		r.Omits(t, `"CiphertextBlob"`, `"Plaintext"`)
		for name := range good[action] {
			r := h.Fails(t, protocol.CodeValidationError, action, apitest.With(p, name, "-"))
			r.StatusIs(t, 400)
			r.MessageContains(t, name)
		}
		// DryRun itself must be "true", "false" or empty.
		h.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(p, "DryRun", "TRUE"))
		h.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(p, "DryRun", "1"))
		h.OK(t, action, apitest.With(p, "DryRun", "false"))
		h.OK(t, action, apitest.With(p, "DryRun", ""))
	}

	// A disabled key and an unknown alias get their usual errors.
	h.Fails(t, protocol.CodeRejectedDisabled, "Encrypt", params{"KeyId": disabled, "Plaintext": "AA==", "DryRun": "true"})
	h.Fails(t, protocol.CodeForbiddenAliasNotFound, "Encrypt",
		params{"KeyId": "alias/none", "Plaintext": "AA==", "DryRun": "true"})

	// Invalid values: a context that is not an object, a long plaintext, a bad ciphertext, and the ARN of another region.
	h.Fails(t, protocol.CodeValidationError, "Encrypt", params{
		"KeyId":             key,
		"Plaintext":         "AA==",
		"DryRun":            "true",
		"EncryptionContext": "[]",
	})
	long := strings.Repeat("x", 6<<10) + "!"
	h.Fails(t, protocol.CodeValidationError, "Encrypt", params{"KeyId": key, "Plaintext": long, "DryRun": "true"})
	h.Fails(t, protocol.CodeValidationError, "Decrypt", params{"CiphertextBlob": "AAAA", "DryRun": "true"})
	h.Fails(t, protocol.CodeValidationError, "Encrypt",
		params{"KeyId": "acs:kms:x:1:key/" + key, "Plaintext": "AA==", "DryRun": "true"})

	// The dry run also detects an invalid ciphertext of an asymmetric key.
	for spec, scheme := range map[string]string{"RSA_2048": "RSAES_OAEP_SHA_256", "EC_SM2": "SM2PKE"} {
		pair := h.SharedKey(t, spec, "ENCRYPT/DECRYPT")
		version := h.NewestVersion(t, pair)
		h.Fails(t, protocol.CodeValidationError, "AsymmetricDecrypt", params{
			"KeyId":          pair,
			"KeyVersionId":   version,
			"Algorithm":      scheme,
			"CiphertextBlob": "AAAA",
			"DryRun":         "true",
		})
		h.Fails(t, protocol.CodeValidationError, "ReEncrypt", params{
			"SourceKeyId":               pair,
			"SourceKeyVersionId":        version,
			"SourceEncryptionAlgorithm": scheme,
			"CiphertextBlob":            "AAAA",
			"DestinationKeyId":          key,
			"DryRun":                    "true",
		})
	}

	// A sealed node could not make the real call.
	h.Sealed = true
	h.Fails(t, protocol.CodeServiceUnavailableTemporary, "Encrypt",
		params{"KeyId": key, "Plaintext": "AA==", "DryRun": "true"})
}

// A dry run of any action returns none of the action's response fields, and still checks parameters and permissions.
func TestDryRunOfEveryActionOnlyRunsItsChecks(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	user := h.NewUser(t)
	for i := range apitest.KMSActions {
		a := &apitest.KMSActions[i]
		if !a.DryRun {
			continue
		}
		for _, style := range apitest.RequestStyles {
			p := apitest.With(apitest.Fixtures[a.Name](t, h), "DryRun", "true")
			r := h.CallWithStyle(t, style, a.Name, p)
			if r.Code != protocol.CodeDryRunOperationError {
				t.Errorf("%s %v: the response is %s; want code DryRunOperationError", a.Name, style, r.Raw)
			}
			for _, field := range a.ResponseFields {
				if r.Body[field.Path] != nil {
					t.Errorf("%s %v: the dry run returned the field %s: %s", a.Name, style, field.Path, r.Raw)
				}
			}
		}
		p := apitest.With(apitest.Fixtures[a.Name](t, h), "DryRun", "true")
		for _, spec := range a.Params {
			if spec.Required {
				h.Fails(t, protocol.CodeValidationError, a.Name, apitest.With(p, spec.Name, "-")).MessageContains(t,
					spec.Name)
			}
		}
		r := user.Fails(t, protocol.CodeAccessDeniedError, a.Name, p)
		r.StatusIs(t, 403)
		r.MessageContains(t, a.Permissions[0].Action)
	}
}

func TestDryRunUsesUpItsNonce(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := apitest.RequestStyle{Method: "GET"}
	r := h.Request(w, "GenerateDataKey", params{"KeyId": h.NewKey(t), "DryRun": "true"})
	if got := h.Serve(t, h.Server, w, r.Clone(t.Context())); got.Code != protocol.CodeDryRunOperationError {
		t.Fatalf("the response is %s; want code DryRunOperationError", got.Raw)
	}
	if got := h.Serve(t, h.Server, w, r); got.Code != protocol.CodeSignatureNonceUsed {
		t.Errorf("the response is %s; want code SignatureNonceUsed", got.Raw)
	}
}
