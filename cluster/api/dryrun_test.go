package api

import (
	"strings"
	"testing"

	"meridian/cluster/api/protocol"
)

// A dry run always fails: the code says whether the call would have succeeded.
func TestDryRun(t *testing.T) {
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
		if r.status != 412 || strings.Contains(r.raw, `"CiphertextBlob"`) || strings.Contains(r.raw, `"Plaintext"`) {
			t.Errorf("%s: got %d %s; want status 412 and the response not to contain %q and not to contain %q",
				action, r.status, r.raw, `"CiphertextBlob"`, `"Plaintext"`)
		}
		for name := range good[action] {
			if r := h.fails(t, protocol.CodeValidationError, action, with(p, name, "-")); r.status != 400 || !strings.Contains(r.message(), name) {
				t.Errorf("%s without %s: %s", action, name, r.raw)
			}
		}
		h.fails(t, protocol.CodeInvalidParameter, action, with(p, "DryRun", "TRUE"))
		h.fails(t, protocol.CodeInvalidParameter, action, with(p, "DryRun", "1"))
		h.ok(t, action, with(p, "DryRun", "false"))
		h.ok(t, action, with(p, "DryRun", ""))
	}
	h.fails(t, protocol.CodeRejectedDisabled, "Encrypt", params{"KeyId": disabled, "Plaintext": "AA==", "DryRun": "true"})
	h.fails(t, protocol.CodeForbiddenAliasNotFound, "Encrypt", params{"KeyId": "alias/none", "Plaintext": "AA==", "DryRun": "true"})
	h.fails(t, protocol.CodeValidationError, "Encrypt", params{"KeyId": key, "Plaintext": "AA==", "DryRun": "true", "EncryptionContext": "[]"})
	h.fails(t, protocol.CodeValidationError, "Encrypt", params{"KeyId": key, "Plaintext": "AB==", "DryRun": "true"})
	h.fails(t, protocol.CodeValidationError, "Decrypt", params{"CiphertextBlob": "AAAA", "DryRun": "true"})
	h.fails(t, protocol.CodeValidationError, "Encrypt", params{"KeyId": "acs:kms:x:1:key/" + key, "Plaintext": "AA==", "DryRun": "true"})
	for spec, scheme := range map[string]string{"RSA_2048": "RSAES_OAEP_SHA_256", "EC_SM2": "SM2PKE"} {
		pair := h.sharedKey(t, spec, "ENCRYPT/DECRYPT")
		version := h.newestVersion(t, pair)
		h.fails(t, protocol.CodeValidationError, "AsymmetricDecrypt", params{"KeyId": pair, "KeyVersionId": version, "Algorithm": scheme, "CiphertextBlob": "AAAA", "DryRun": "true"})
		h.fails(t, protocol.CodeValidationError, "ReEncrypt", params{
			"SourceKeyId": pair, "SourceKeyVersionId": version, "SourceEncryptionAlgorithm": scheme, "CiphertextBlob": "AAAA", "DestinationKeyId": key, "DryRun": "true",
		})
	}
	h.sealed = true
	h.fails(t, protocol.CodeServiceUnavailableTemporary, "Encrypt", params{"KeyId": key, "Plaintext": "AA==", "DryRun": "true"})
}

// Every action with a dry run stops short of its work, and answers nothing of it.
func TestEveryDryRun(t *testing.T) {
	h := newHarness(t, Limits{})
	user := h.newUser(t)
	for i := range kmsActions {
		a := &kmsActions[i]
		if !a.DryRun {
			continue
		}
		for _, w := range requestStyles {
			p := with(fixtures[a.Name](t, h), "DryRun", "true")
			r := h.callWithStyle(t, w, a.Name, p)
			if r.code != protocol.CodeDryRunOperationError {
				t.Errorf("%s %v: the response is %s; want code DryRunOperationError", a.Name, w, r.raw)
			}
			for _, m := range a.ResponseFields {
				if r.body[m.Path] != nil {
					t.Errorf("%s %v answers %s: the response is %s; want r.body[m.Path] = nil",
						a.Name, w, m.Path, r.raw)
				}
			}
		}
		p := with(fixtures[a.Name](t, h), "DryRun", "true")
		for _, spec := range a.Params {
			if spec.Required {
				if r := h.fails(t, protocol.CodeValidationError, a.Name, with(p, spec.Name, "-")); !strings.Contains(r.message(), spec.Name) {
					t.Errorf("%s without %s: %s", a.Name, spec.Name, r.raw)
				}
			}
		}
		if r := user.fails(t, protocol.CodeAccessDeniedError, a.Name, p); r.status != 403 || !strings.Contains(r.message(), a.Permissions[0].Action) {
			t.Errorf("%s: the response is %s; want status 403 and the message to contain %q",
				a.Name, r.raw, a.Permissions[0].Action)
		}
	}
}

// A dry run uses up its nonce.
func TestDryRunUsesNonce(t *testing.T) {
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
