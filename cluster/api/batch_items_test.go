package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// codes returns the error code of each item, or OK.
func (r reply) codes() string {
	var codes []string
	for _, item := range r.items() {
		if item.code == "" {
			item.code = codeOK
		}
		codes = append(codes, item.code)
	}
	return strings.Join(codes, " ")
}

func emptyItems(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }

func TestBatchKeepsOrderAndFailsItemsAlone(t *testing.T) {
	h := newHarness(t, Limits{})
	h.raise(t)
	key := h.newKey(t)
	other := h.newKey(t)
	disabled := h.keyIn(t, "Disabled")
	items := `[{"Plaintext":"b25l"}, {"Plaintext":"dHdv","KeyId":"` + disabled + `"},
		{"Plaintext":"<a> \u0026 \"b\"","KeyId":"` + other + `","EncryptionContext":{"row":"3"}}, {"KeyId":null}]`
	for _, w := range requestStyles {
		r := h.callWithStyle(t, w, "BatchEncrypt", params{"KeyId": key, "EncryptionContext.app": "pay", "Items": items})
		if r.codes() != "OK Rejected.Disabled OK MissingParameter" {
			t.Fatalf(`%v: BatchEncrypt returned %s; want r.codes() = "OK Rejected.Disabled OK MissingParameter"`,
				w, r.raw)
		}
		encrypted := r.items()
		if encrypted[0].text("KeyId") != key || encrypted[1].text("Details.KeyId") != disabled {
			t.Errorf("%v: BatchEncrypt returned %s; "+
				`want encrypted[0].text("KeyId") = %v and encrypted[1].text("Details.KeyId") = %v`,
				w, r.raw, key, disabled)
		}
		r = h.callWithStyle(t, w, "BatchDecrypt", params{"EncryptionContext": `{"app":"pay"}`, "Items": jsonArray(t,
			params{"CiphertextBlob": encrypted[2].text("CiphertextBlob")},
			params{"CiphertextBlob": encrypted[2].text("CiphertextBlob"), "EncryptionContext.row": "3"},
			params{"CiphertextBlob": encrypted[0].text("CiphertextBlob")},
			params{"CiphertextBlob": encrypted[0].text("CiphertextBlob"), "EncryptionContext": "{}"},
		)})
		decrypted := r.items()
		if r.codes() != "InvalidParameter OK OK InvalidParameter" ||
			decrypted[1].text("Plaintext") != `<a> & "b"` || decrypted[2].text("Plaintext") != "b25l" {
			t.Errorf("%v: BatchDecrypt returned %s; "+
				`want r.codes() = "InvalidParameter OK OK InvalidParameter", decrypted[1].text("Plaintext") = %q `+
				`and decrypted[2].text("Plaintext") = "b25l"`, w, r.raw, `<a> & "b"`)
		}
	}
}

func TestBatchItemParameters(t *testing.T) {
	h := newHarness(t, Limits{})
	defaults := params{"KeyId": h.newKey(t), "NumberOfBytes": "24"}
	for item, want := range map[string]string{
		`{}`:                                 "24 bytes",
		`{"NumberOfBytes":7}`:                "7 bytes",
		`{"NumberOfBytes":"7"}`:              "7 bytes",
		`{"NumberOfBytes":null}`:             "24 bytes",
		`{"KeySpec":"AES_128"}`:              "16 bytes",
		`{"DryRun":false}`:                   "24 bytes",
		`{"DryRun":true}`:                    protocol.CodeDryRunOperationError,
		`{"KeyId":""}`:                       "MissingParameter KeyId",
		`{"NumberOfBytes":1.5}`:              "InvalidParameter NumberOfBytes",
		`{"KeyId":7}`:                        "InvalidParameter KeyId",
		`{"EncryptionContext":["a"]}`:        "InvalidParameter EncryptionContext",
		`{"EncryptionContext":{"a":1}}`:      "InvalidParameter EncryptionContext",
		`{"EncryptionContext.a":{}}`:         "InvalidParameter EncryptionContext.a",
		`{"EncryptionContext.a":null}`:       "InvalidParameter EncryptionContext.a",
		`{"EncryptonContext":{"a":"b"}}`:     "InvalidParameter EncryptonContext",
		`{"KeySpec":"","KeySpec":"AES_128"}`: "InvalidParameter KeySpec",
		`{"Items":"[{}]"}`:                   "InvalidParameter Items",
	} {
		r := h.ok(t, "BatchGenerateDataKey", with(defaults, "Items", "["+item+"]")).items()[0]
		got := strings.TrimSpace(r.code + " " + r.text("Details.Parameter"))
		if r.code == "" {
			got = fmt.Sprint(len(unb64(t, r.text("Plaintext"))), " bytes")
		}
		if got != want {
			t.Errorf("%s: %s, want %s", item, got, want)
		}
	}
	h.fails(t, protocol.CodeInvalidParameter, "BatchGenerateDataKey",
		with(defaults, "Items", "[{}]", "NumberOfBytes", "0"))
	for _, action := range []string{"BatchGenerateDataKey", "BatchDecrypt"} {
		h.fails(t, protocol.CodeUnsupportedOperation, action, params{"Items": "[{}]", "Recipient": "{}"})
	}
}

func TestNoItemOptsOutOfADryRun(t *testing.T) {
	h := newHarness(t, Limits{})
	r := h.ok(t, "BatchGenerateDataKey", params{
		"KeyId": h.newKey(t), "DryRun": "true", "Items": `[{},{"DryRun":false}]`,
	})
	if r.codes() != "DryRunOperationError DryRunOperationError" {
		t.Errorf(`BatchGenerateDataKey returned %s; want r.codes() = "DryRunOperationError DryRunOperationError"`,
			r.raw)
	}
}

func TestDefaultContextCountsForEachItem(t *testing.T) {
	h := newHarness(t, Limits{})
	context := `{"a":"` + strings.Repeat("b", 8192-len(`{"a":""}`)) + `"}`
	p := params{"KeyId": h.newKey(t), "EncryptionContext": context}
	h.ok(t, "BatchGenerateDataKey", with(p, "Items", emptyItems(128)))
	h.failsSaying(t, protocol.CodeInvalidParameter, "at most 128 items",
		"BatchGenerateDataKey", with(p, "Items", emptyItems(129)))
}

func TestBatchRejectsMalformedItems(t *testing.T) {
	h := newHarness(t, Limits{})
	p := params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	h.fails(t, protocol.CodeMissingParameter, "BatchEncrypt", with(p, "Items", ""))
	for items, want := range map[string]string{
		`[]`:                                   "no items",
		`{}`:                                   "not a JSON array",
		`[{},]`:                                "not valid JSON, at byte 4",
		`[{"Plaintext":"secret]`:               "not valid JSON",
		`[{},"secret"]`:                        "every item must be a JSON object",
		emptyItems(protocol.MaxBatchItems + 1): "more than 1000 items",
	} {
		r := h.fails(t, protocol.CodeInvalidParameter, "BatchEncrypt", with(p, "Items", items))
		if !strings.Contains(r.message(), want) || strings.Contains(r.raw, "secret") {
			t.Errorf("%.40s: BatchEncrypt returned %s; "+
				`want the message to contain %q and the response not to contain "secret"`, items, r.raw, want)
		}
	}
	r := h.ok(t, "BatchEncrypt", with(p, "Items", emptyItems(protocol.MaxBatchItems)))
	blobs := r.list("Items", "Item", "CiphertextBlob")
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(blobs)))); distinct != protocol.MaxBatchItems {
		t.Errorf("%d distinct ciphertexts; want MaxBatchItems", distinct)
	}
}

func TestOnlyBatchesMayHaveLargeBodies(t *testing.T) {
	h := newHarness(t, Limits{})
	p := params{"KeyId": h.newKey(t), "Plaintext": "AA==", "Items": "[{}]"}
	for _, tc := range []struct {
		action string
		size   int
		want   string
	}{
		{"BatchEncrypt", protocol.MaxBatchBytes, ""},
		{"BatchEncrypt", protocol.MaxBatchBytes + 1, "over 1024 KiB"},
		{"Encrypt", wire.MaxBodyBytes, ""},
		{"Encrypt", wire.MaxBodyBytes + 1, "over 64 KiB"},
	} {
		// Empty pairs pad a form, and V1 does not sign them.
		pad := func(form string) string { return form + strings.Repeat("&", tc.size-len(form)) }
		v1 := func() string { return h.requestWithNonce(newNonce(), tc.action, p).URL.RawQuery }
		inBody := withForm(newRequest(http.MethodGet, ""), pad(v1()))
		inQuery := withForm(newRequest(http.MethodGet, v1()), pad(""))
		chunked := withForm(newRequest(http.MethodGet, ""), pad(v1()))
		chunked.ContentLength = -1
		v3 := h.signV3(newRequest(http.MethodPost, pad(query(p))), tc.action, pad(query(p)))
		for name, request := range map[string]*http.Request{
			"V1": inBody, "query": inQuery, "chunked": chunked, "V3": v3,
		} {
			r := h.send(t, h.server, requestStyle{}, request)
			tooLarge := r.status == http.StatusRequestEntityTooLarge && strings.Contains(r.message(), tc.want)
			if tc.want == "" && r.code != "" || tc.want != "" && !tooLarge {
				t.Errorf("%s of %d bytes, %s: %s; "+
					`want either tc.want != "" or success and either tc.want = "" or tooLarge = true`,
					tc.action, tc.size, name, r.raw)
			}
		}
	}
}

// withForm returns a request with the method and the query of r, and a form body.
func withForm(r *http.Request, form string) *http.Request {
	request := newRequest(http.MethodPost, form)
	request.Method = r.Method
	request.URL.RawQuery = r.URL.RawQuery
	return request
}

func TestBatchItemsAreAuthorizedAndAuditedAlone(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	other := h.newKey(t)
	u := h.newUser(t,
		allow("kms:Encrypt", "*"),
		deny("kms:Encrypt", "*", `"Condition":{"StringEquals":{"kms:EncryptionContext:row":"secret"}}`),
	)
	batch := u.ok(t, "BatchEncrypt", params{"KeyId": key, "Plaintext": "AA==", "Reason": "ticket 7", "Items": `[
		{"EncryptionContext":{"table":"a","row":"1"}}, {"EncryptionContext":{"row":"secret"}},
		{"EncryptionContext":{"row":"1","table":"a"}},
		{"EncryptionContext":{"table":"b","row":"2"},"KeyId":"` + other + `"}]`})
	if batch.codes() != "OK Forbidden.NoPermission OK OK" {
		t.Fatalf(`BatchEncrypt returned %s; want batch.codes() = "OK Forbidden.NoPermission OK OK"`, batch.raw)
	}
	var records []string
	for _, l := range auditRecordsOf(t, h.server, batch) {
		records = append(records, fmt.Sprintln(l.Action, l.Key, l.Items, l.Outcome, l.Reason, len(l.Context)))
	}
	want := []string{
		"BatchEncrypt " + key + " 2 OK ticket 7 2\n",
		"BatchEncrypt " + key + " 1 Forbidden.NoPermission ticket 7 1\n",
		"BatchEncrypt " + other + " 1 OK ticket 7 2\n",
	}
	if !slices.Equal(records, want) {
		t.Errorf("records %q, want %q", records, want)
	}
	for _, tc := range []struct {
		search params
		found  bool
	}{
		{params{"KeyId": other}, true},
		{params{"EncryptionContext": `{"table":"b","row":"2"}`}, true},
		{params{"EncryptionContext": `{"row":"secret"}`, "Outcome": "refused"}, true},
		{params{"ActionName": "Encrypt", "KeyId": key}, true},
		{params{"EncryptionContext": `{"table":"a","row":"2"}`}, false},
		{params{"EncryptionContext": `{"row":"1"}`, "KeyId": other}, false},
		{params{"EncryptionContext": `{"row":"secret"}`, "Outcome": "OK"}, false},
	} {
		if slices.Contains(h.searches(t, tc.search), batch.text("RequestId")) != tc.found {
			t.Errorf("search %v: want found = %v", tc.search, tc.found)
		}
	}
	h.ok(t, "DescribeKeyUse", params{"KeyId": key}).lists(t, "Callers", "Caller", "Calls", "2")
	if explanation := h.explain(t, batch).raw; !strings.Contains(explanation, key) {
		t.Errorf("the denied item is not explained: %s", explanation)
	}
}

func TestBatchItemsCountAgainstRatesOnce(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*"))
	p := params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	h.ok(t, "RestrictUser", u.named("SymmetricRate", "3"))
	h.again = func() {} // every view turns out to be stale
	if r := u.ok(t, "BatchEncrypt", with(p, "Items", emptyItems(4))); r.codes() != "OK OK OK Rejected.Throttling" {
		t.Errorf(`BatchEncrypt returned %s; want r.codes() = "OK OK OK Rejected.Throttling"`, r.raw)
	}
	h.again = nil
	u.fails(t, protocol.CodeRejectedThrottling, "Encrypt", p)
	h.clock.advance(time.Second)
	u.ok(t, "Encrypt", p)
	if r := u.ok(t, "BatchEncrypt", with(p, "Items", emptyItems(3))); r.codes() != "OK OK Rejected.Throttling" {
		t.Errorf(`BatchEncrypt returned %s; want r.codes() = "OK OK Rejected.Throttling"`, r.raw)
	}
	h.ok(t, "DescribeKeyUse", p).lists(t, "Callers", "Caller", "Calls", "6")
}

func TestBatchOnAStaleViewIsRepeatedWhole(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	h.again = func() {
		h.again = nil
		h.ok(t, "DisableKey", params{"KeyId": key})
	}
	r := h.ok(t, "BatchDecrypt", params{"CiphertextBlob": blob, "Items": emptyItems(2)})
	if r.codes() != "Rejected.Disabled Rejected.Disabled" || strings.Contains(r.raw, b64("hello")) {
		t.Errorf("BatchDecrypt returned %s; "+
			`want r.codes() = "Rejected.Disabled Rejected.Disabled" and the response not to contain %q`,
			r.raw, b64("hello"))
	}
}

func TestBatchFailsWholeIfItsAccessKeyIsDeactivatedMeanwhile(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*"))
	p := params{"KeyId": h.newKey(t), "Items": emptyItems(2)}
	u.ok(t, "BatchGenerateDataKey", p)
	h.again = func() {
		h.again = nil
		h.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	}
	u.fails(t, protocol.CodeForbiddenAccessKey, "BatchGenerateDataKey", p)
}

func TestBatchReEncryptsFromKeyPairs(t *testing.T) {
	h := newHarness(t, Limits{})
	pair := h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	fromPair := params{
		"CiphertextBlob": h.ok(t, "AsymmetricEncrypt",
			with(pair, "Plaintext", b64("two"))).text("CiphertextBlob"),
		"SourceKeyId":               pair["KeyId"],
		"SourceKeyVersionId":        pair["KeyVersionId"],
		"SourceEncryptionAlgorithm": "SM2PKE",
	}
	symmetric := params{"CiphertextBlob": h.encrypt(t, h.newKey(t), "one")}
	r := h.ok(t, "BatchReEncrypt", params{"DestinationKeyId": h.newKey(t), "Items": jsonArray(t, symmetric, fromPair)})
	var got []string
	for _, blob := range r.list("Items", "Item", "CiphertextBlob") {
		got = append(got, h.ok(t, "Decrypt", params{"CiphertextBlob": blob}).text("Plaintext"))
	}
	if !slices.Equal(got, []string{b64("one"), b64("two")}) {
		t.Errorf(`plaintexts %q; want {b64("one"), b64("two")}`, got)
	}
}

func TestBatchResponseMustFitTheCallersMemory(t *testing.T) {
	h := newHarness(t, Limits{RequestMemory: 2 << 20})
	p := params{"KeyId": h.newKey(t), "NumberOfBytes": "1024"}
	h.ok(t, "BatchGenerateDataKey", with(p, "Items", emptyItems(100)))
	r := h.fails(t, protocol.CodeRejectedThrottling, "BatchGenerateDataKey", with(p, "Items", emptyItems(1000)))
	if !strings.Contains(r.message(), "limits.request_memory") {
		t.Errorf(`BatchGenerateDataKey returned %s; want the message to contain "limits.request_memory"`, r.raw)
	}
}
