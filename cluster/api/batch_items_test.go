package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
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

// hasCodes requires that the items of a batch have these error codes, which are separated by spaces.
func (r reply) hasCodes(t *testing.T, want string) {
	t.Helper()
	if got := r.codes(); got != want {
		t.Errorf("the items have the codes %q, want %q: %s", got, want, r.raw)
	}
}

func emptyItems(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }

// A batch's parameters are defaults, which each item can override. The results come in the order of the items, and one
// item's error does not affect the others.
func TestBatchKeepsItsOrderAndFailsItemsIndividually(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	other := h.newKey(t)
	disabled := h.keyIn(t, "Disabled")
	// The second item names a disabled key, and the fourth has no plaintext.
	items := `[{"Plaintext":"b25l"}, {"Plaintext":"dHdv","KeyId":"` + disabled + `"},
		{"Plaintext":"<a> \u0026 \"b\"","KeyId":"` + other + `","EncryptionContext":{"row":"3"}}, {"KeyId":null}]`
	for _, style := range requestStyles {
		r := h.callWithStyle(t, style, "BatchEncrypt", params{"KeyId": key, "EncryptionContext.app": "pay", "Items": items})
		if got, want := r.codes(), "OK Rejected.Disabled OK MissingParameter"; got != want {
			t.Fatalf("%v: BatchEncrypt returned the codes %q, want %q: %s", style, got, want, r.raw)
		}
		encrypted := r.items()
		encrypted[0].has(t, params{"KeyId": key})
		encrypted[1].has(t, params{"Details.KeyId": disabled})
		// The first and the last item must fail, because their encryption context differs from the one used to encrypt.
		r = h.callWithStyle(t, style, "BatchDecrypt", params{"EncryptionContext": `{"app":"pay"}`, "Items": jsonArray(t,
			params{"CiphertextBlob": encrypted[2].text("CiphertextBlob")},
			params{"CiphertextBlob": encrypted[2].text("CiphertextBlob"), "EncryptionContext.row": "3"},
			params{"CiphertextBlob": encrypted[0].text("CiphertextBlob")},
			params{"CiphertextBlob": encrypted[0].text("CiphertextBlob"), "EncryptionContext": "{}"},
		)})
		if got, want := r.codes(), "InvalidParameter OK OK InvalidParameter"; got != want {
			t.Fatalf("%v: BatchDecrypt returned the codes %q, want %q: %s", style, got, want, r.raw)
		}
		decrypted := r.items()
		decrypted[1].has(t, params{"Plaintext": `<a> & "b"`})
		decrypted[2].has(t, params{"Plaintext": "b25l"})
	}
}

// Each case sends BatchGenerateDataKey with one item, and with a default size of 24 bytes for the batch. The expected
// result is either the size of the data key, or the item's error code and the parameter that the error names.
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
	// An invalid or unsupported parameter of the batch itself fails the whole request.
	h.fails(t, protocol.CodeInvalidParameter, "BatchGenerateDataKey",
		with(defaults, "Items", "[{}]", "NumberOfBytes", "0"))
	for _, action := range []string{"BatchGenerateDataKey", "BatchDecrypt"} {
		h.fails(t, protocol.CodeUnsupportedOperation, action, params{"Items": "[{}]", "Recipient": `{"a":"b"}`})
	}
}

func TestNoItemOptsOutOfADryRun(t *testing.T) {
	h := newHarness(t, Limits{})
	r := h.ok(t, "BatchGenerateDataKey", params{
		"KeyId": h.newKey(t), "DryRun": "true", "Items": `[{},{"DryRun":false}]`,
	})
	r.hasCodes(t, "DryRunOperationError DryRunOperationError")
}

// An encryption context that all items share counts against the batch's size limit once per item. This one has 8 KiB,
// so 128 items reach the limit of 1 MiB.
func TestDefaultContextCountsForEachItem(t *testing.T) {
	h := newHarness(t, Limits{})
	context := `{"a":"` + strings.Repeat("b", 8192-len(`{"a":""}`)) + `"}`
	p := params{"KeyId": h.newKey(t), "EncryptionContext": context}
	h.ok(t, "BatchGenerateDataKey", with(p, "Items", emptyItems(128)))
	h.failsSaying(t, protocol.CodeInvalidParameter, "at most 128 items",
		"BatchGenerateDataKey", with(p, "Items", emptyItems(129)))
}

// The batch's default encryption context is sent as separate parameters (EncryptionContext.NAME). Its names and values
// count toward the batch's size limit, once for each item. With 17 items, this context exceeds the limit by a single
// byte.
func TestFlattenedDefaultContextCountsToTheByte(t *testing.T) {
	h := newHarness(t, Limits{})
	const contextBytes = (protocol.MaxBatchBytes + 1) / 17
	h.failsSaying(t, protocol.CodeInvalidParameter, "at most 16 items", "BatchGenerateDataKey", params{
		"KeyId":               h.newKey(t),
		"EncryptionContext.a": strings.Repeat("b", contextBytes-len(".a")),
		"Items":               emptyItems(17),
	})
}

// An item may have at most 256 parameters. To reach that number, the test sends each entry of the item's encryption
// context as a parameter of its own.
func TestItemWithTooManyParametersIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	send := func(count int) reply {
		item := params{}
		for i := range count {
			item[fmt.Sprint("EncryptionContext.name", i)] = "value"
		}
		return h.ok(t, "BatchGenerateDataKey", params{"KeyId": key, "Items": jsonArray(t, item)})
	}
	const reason = "the item has more than 256 parameters"
	send(wire.MaxParams).omits(t, reason)
	r := send(wire.MaxParams + 1)
	r.hasCodes(t, protocol.CodeInvalidParameter)
	r.items()[0].messageContains(t, reason)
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
		r.messageContains(t, want)
		r.omits(t, "secret")
	}
	// A batch with the maximum number of items is accepted, and equal items get different ciphertexts.
	r := h.ok(t, "BatchEncrypt", with(p, "Items", emptyItems(protocol.MaxBatchItems)))
	blobs := r.list("Items", "Item", "CiphertextBlob")
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(blobs)))); distinct != protocol.MaxBatchItems {
		t.Errorf("%d distinct ciphertexts; want MaxBatchItems", distinct)
	}
}

// The body of a batch request may have 1 MiB, and that of any other request 64 KiB. Each request is padded to the
// limit, or to one byte more. It is sent once with a V3 signature, and three times with a V1 signature: with the
// parameters in the body, in the query, and in a chunked body.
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
		// The form is padded with "&" characters, which do not change a V1 signature.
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
				t.Errorf("%s of %d bytes, %s: got %s; want success within the limit, and otherwise status 413 with %q",
					tc.action, tc.size, name, r.raw, tc.want)
			}
		}
	}
}

// withForm returns a request that has the method and the query of the given request, and the given form as its body.
func withForm(r *http.Request, form string) *http.Request {
	request := newRequest(http.MethodPost, form)
	request.Method = r.Method
	request.URL.RawQuery = r.URL.RawQuery
	return request
}

func TestBatchItemsAreAuthorizedAndAuditedIndividually(t *testing.T) {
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
	if got, want := batch.codes(), "OK Forbidden.NoPermission OK OK"; got != want {
		t.Fatalf("the items have the codes %q, want %q: %s", got, want, batch.raw)
	}
	// The first and third items have the same key and context, so they share one audit record. Each line below shows a
	// record's action, key, number of items, outcome, reason, and the number of pairs in its encryption context.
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
	// An audit search must find the batch only if a single item matches all of the search's filters.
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
	// Only the two successful items count as uses of the key.
	h.ok(t, "DescribeKeyUse", params{"KeyId": key}).lists(t, "Callers", "Caller", "Calls", "2")
	if explanation := h.explain(t, batch).raw; !strings.Contains(explanation, key) {
		t.Errorf("the denied item is not explained: %s", explanation)
	}
}

// A user is limited to three symmetric operations per second. Each item of a batch counts as one operation, against the
// same limit as single calls. Only the items above the limit are throttled. The key's usage statistics must count the
// six operations that succeed.
func TestBatchItemsCountAgainstRatesOnce(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*"))
	p := params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	h.ok(t, "RestrictUser", u.named("SymmetricRate", "3"))
	// With this hook set, the server runs the request twice, as it does when its first run has read stale state. No
	// item may count twice toward the rate limit.
	h.again = func() {}
	u.ok(t, "BatchEncrypt", with(p, "Items", emptyItems(4))).hasCodes(t, "OK OK OK Rejected.Throttling")
	h.again = nil
	u.fails(t, protocol.CodeRejectedThrottling, "Encrypt", p)
	h.clock.advance(time.Second)
	u.ok(t, "Encrypt", p)
	u.ok(t, "BatchEncrypt", with(p, "Items", emptyItems(3))).hasCodes(t, "OK OK Rejected.Throttling")
	h.ok(t, "DescribeKeyUse", p).lists(t, "Callers", "Caller", "Calls", "6")
}

// The hook h.again makes the server run the batch twice, as it does when the first run has read stale state. The key is
// disabled between the two runs. The response must have only the results of the second run.
func TestBatchOnAStaleViewIsRepeatedWhole(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	h.again = func() {
		h.again = nil
		h.ok(t, "DisableKey", params{"KeyId": key})
	}
	r := h.ok(t, "BatchDecrypt", params{"CiphertextBlob": blob, "Items": emptyItems(2)})
	r.hasCodes(t, "Rejected.Disabled Rejected.Disabled")
	r.omits(t, b64("hello"))
}

// The hook h.again makes the server run the batch twice, as it does when the first run has read stale state. The access
// key is deactivated between the two runs, so the whole request must fail.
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
	if want := []string{b64("one"), b64("two")}; !slices.Equal(got, want) {
		t.Errorf("the plaintexts are %q, want %q", got, want)
	}
}

// With 2 MiB of request memory, the response for 100 data keys of 1 KiB fits, and that for 1000 does not.
func TestBatchResponseMustFitTheCallersMemory(t *testing.T) {
	h := newHarness(t, Limits{RequestMemory: 2 << 20})
	p := params{"KeyId": h.newKey(t), "NumberOfBytes": "1024"}
	h.ok(t, "BatchGenerateDataKey", with(p, "Items", emptyItems(100)))
	r := h.fails(t, protocol.CodeRejectedThrottling, "BatchGenerateDataKey", with(p, "Items", emptyItems(1000)))
	r.messageContains(t, "limits.request_memory")
}

func TestEmptyRecipientCountsAsAbsent(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, empty := range []string{"", "{}", " { } ", "null"} {
		h.ok(t, "GenerateRandom", params{"NumberOfBytes": "8", "Recipient": empty})
	}
	for _, other := range []string{`{"AttestationDocument":""}`, "{}{}", "[]", "{", "0"} {
		h.fails(t, protocol.CodeUnsupportedOperation, "GenerateRandom", params{"NumberOfBytes": "8", "Recipient": other})
	}
}
