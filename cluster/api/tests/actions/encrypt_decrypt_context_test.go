package actions_test

import (
	"maps"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// Two encryption contexts are equal if they have the same entries. Order, white space and JSON escapes do not matter,
// nor whether the context is sent as JSON or as dotted parameters. Any other difference makes Decrypt fail.
func TestEncryptionContextsAreComparedByContent(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	const context, param = `{"tenant":"a&b","zone":"<1>"}`, "EncryptionContext"
	same := []params{
		{param: context},
		{param: ` { "zone" : "<1>" ,` + "\n" + ` "tenant" : "a\u0026b" } `},
		{param: `{"\u0074enant":"a&b","zone":"\u003c1\u003E"}`},
		{param + ".tenant": "a&b", param + ".zone": "<1>"},
		{param: "", param + ".zone": "<1>", param + ".tenant": "a&b"},
	}
	for i, atEncrypt := range same {
		blob := h.OK(t, "Encrypt", apitest.With(atEncrypt, "KeyId", key, "Plaintext",
			apitest.B64("hello"))).Text("CiphertextBlob")
		for j, atDecrypt := range same {
			if r := h.Call(t, "Decrypt", apitest.With(atDecrypt, "CiphertextBlob",
				blob)); r.Text("Plaintext") != apitest.B64("hello") {
				t.Errorf("encrypted with form %d, decrypted with form %d: got %s; want the plaintext", i, j, r.Raw)
			}
		}
		for _, other := range []params{
			nil, {param: `{}`}, {param: `{"tenant":"a&b"}`}, {param: `{"tenant":"a&b","zone":"<2>"}`},
			{param: `{"tenant":"a&b","Zone":"<1>"}`},
			{param: `{"tenant":"a&b","zone":"<1>","more":""}`}, {param: `{"tenant":"A&b","zone":"<1>"}`},
			{param + ".tenant": "a&b", param + ".zone.x": "<1>"},
		} {
			r := h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", apitest.With(other, "CiphertextBlob", blob))
			if r.Message() != blobMessage {
				t.Errorf("%v: message %q; want %q", other, r.Message(), blobMessage)
			}
		}
	}

	// An absent context, an empty string and an empty object are equal too.
	empty := []params{nil, {param: ""}, {param: "{}"}, {param: " { } "}}
	for i, atEncrypt := range empty {
		blob := h.OK(t, "Encrypt", apitest.With(atEncrypt, "KeyId", key, "Plaintext",
			apitest.B64("hello"))).Text("CiphertextBlob")
		for j, atDecrypt := range empty {
			if r := h.Call(t, "Decrypt", apitest.With(atDecrypt, "CiphertextBlob", blob)); r.Code != "" {
				t.Errorf("encrypted with empty form %d, decrypted with empty form %d: got %s; want success", i, j, r.Raw)
			}
		}
	}
}

func TestEncryptionContextNamesAreLiteralAndValidated(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	// In a parameter such as EncryptionContext.a.b, everything after the first dot is the name of the context's entry.
	dotted := h.Encrypt(t, key, "hello", "EncryptionContext.a.b", "c")
	if r := h.Call(t, "Decrypt", params{"CiphertextBlob": dotted, "EncryptionContext": `{"a.b":"c"}`}); r.Code != "" {
		t.Errorf("Decrypt returned %s; want success", r.Raw)
	}
	// Unicode in the context's names is not normalized: a composed and a decomposed é are different names.
	composed := h.Encrypt(t, key, "hello", "EncryptionContext", `{"é":"x"}`)
	h.Fails(t, protocol.CodeInvalidParameter, "Decrypt",
		params{"CiphertextBlob": composed, "EncryptionContext": "{\"e\u0301\":\"x\"}"})
	// The API rejects a context that is sent both as JSON and as dotted parameters, or that has an empty or duplicate
	// name. In JSON, it accepts only a single valid object whose values are strings.
	for _, bad := range []params{
		{"EncryptionContext": `{"a":"b"}`, "EncryptionContext.a": "b"},
		{"EncryptionContext": `{}`, "EncryptionContext.a": "b"},
		{"EncryptionContext.": "b"},
		{"EncryptionContext": `{"":"b"}`}, {"EncryptionContext": `{"a":"b","a":"b"}`}, {"EncryptionContext": `{"a":"b","\u0061":"c"}`},
		{"EncryptionContext": `{"a":null}`}, {"EncryptionContext": `{"a":["b"]}`}, {"EncryptionContext": `{"a":"b"} x`},
		{"EncryptionContext": `null`},
		{"EncryptionContext": `{"a":"\ud800"}`}, {"EncryptionContext": `{"a":"b",}`}, {"EncryptionContext": " "},
	} {
		for action, more := range map[string]params{
			"Encrypt":         {"KeyId": key, "Plaintext": "AA=="},
			"Decrypt":         {"CiphertextBlob": dotted},
			"GenerateDataKey": {"KeyId": key},
		} {
			p := apitest.With(more)
			maps.Copy(p, bad)
			if r := h.Fails(t, protocol.CodeInvalidParameter, action, p); !strings.Contains(r.Message(),
				"EncryptionContext") {
				t.Errorf(`%s %v: the error message is %q; want it to contain "EncryptionContext"`,
					action, bad, r.Message())
			}
		}
	}
}
