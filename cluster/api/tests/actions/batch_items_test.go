package actions_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// hasCodes requires that the items of a batch have these error codes, which are separated by spaces.
func hasCodes(t *testing.T, r apitest.Reply, want string) {
	t.Helper()
	if got := r.Codes(); got != want {
		t.Errorf("the items have the codes %q, want %q: %s", got, want, r.Raw)
	}
}

func emptyItems(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }

// A batch's parameters are defaults, which each item can override. The results come in the order of the items, and one
// item's error does not affect the others.
func TestBatchKeepsItsOrderAndFailsItemsIndividually(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	other := h.NewKey(t)
	disabled := h.KeyIn(t, "Disabled")
	// The second item names a disabled key, and the fourth has no plaintext.
	items := `[{"Plaintext":"b25l"}, {"Plaintext":"dHdv","KeyId":"` + disabled + `"},
		{"Plaintext":"<a> \u0026 \"b\"","KeyId":"` + other + `","EncryptionContext":{"row":"3"}}, {"KeyId":null}]`
	for _, style := range apitest.RequestStyles {
		r := h.CallWithStyle(t, style, "BatchEncrypt", params{"KeyId": key, "EncryptionContext.app": "pay", "Items": items})
		if got, want := r.Codes(), "OK Rejected.Disabled OK MissingParameter"; got != want {
			t.Fatalf("%v: BatchEncrypt returned the codes %q, want %q: %s", style, got, want, r.Raw)
		}
		encrypted := r.Items()
		encrypted[0].Has(t, params{"KeyId": key})
		encrypted[1].Has(t, params{"Details.KeyId": disabled})
		// The first and the last item must fail, because their encryption context differs from the one used to encrypt.
		r = h.CallWithStyle(t, style, "BatchDecrypt",
			params{"EncryptionContext": `{"app":"pay"}`, "Items": apitest.JSONArray(t,
				params{"CiphertextBlob": encrypted[2].Text("CiphertextBlob")},
				params{"CiphertextBlob": encrypted[2].Text("CiphertextBlob"), "EncryptionContext.row": "3"},
				params{"CiphertextBlob": encrypted[0].Text("CiphertextBlob")},
				params{"CiphertextBlob": encrypted[0].Text("CiphertextBlob"), "EncryptionContext": "{}"},
			)})
		if got, want := r.Codes(), "InvalidParameter OK OK InvalidParameter"; got != want {
			t.Fatalf("%v: BatchDecrypt returned the codes %q, want %q: %s", style, got, want, r.Raw)
		}
		decrypted := r.Items()
		decrypted[1].Has(t, params{"Plaintext": `<a> & "b"`})
		decrypted[2].Has(t, params{"Plaintext": "b25l"})
	}
}

// Each case sends BatchGenerateDataKey with one item, and with a default size of 24 bytes for the batch. The expected
// result is either the size of the data key, or the item's error code and the parameter that the error names.
func TestBatchItemParameters(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	defaults := params{"KeyId": h.NewKey(t), "NumberOfBytes": "24"}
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
		r := h.OK(t, "BatchGenerateDataKey", apitest.With(defaults, "Items", "["+item+"]")).Items()[0]
		got := strings.TrimSpace(r.Code + " " + r.Text("Details.Parameter"))
		if r.Code == "" {
			got = fmt.Sprint(len(apitest.Unb64(t, r.Text("Plaintext"))), " bytes")
		}
		if got != want {
			t.Errorf("%s: %s, want %s", item, got, want)
		}
	}
	// An invalid or unsupported parameter of the batch itself fails the whole request.
	h.Fails(t, protocol.CodeInvalidParameter, "BatchGenerateDataKey",
		apitest.With(defaults, "Items", "[{}]", "NumberOfBytes", "0"))
	for _, action := range []string{"BatchGenerateDataKey", "BatchDecrypt"} {
		h.Fails(t, protocol.CodeUnsupportedOperation, action, params{"Items": "[{}]", "Recipient": `{"a":"b"}`})
	}
}

func TestNoItemOptsOutOfADryRun(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	r := h.OK(t, "BatchGenerateDataKey", params{
		"KeyId": h.NewKey(t), "DryRun": "true", "Items": `[{},{"DryRun":false}]`,
	})
	hasCodes(t, r, "DryRunOperationError DryRunOperationError")
}

// An encryption context that all items share counts against the batch's size limit once per item. This one has 8 KiB,
// so 128 items reach the limit of 1 MiB.
func TestDefaultContextCountsForEachItem(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	context := `{"a":"` + strings.Repeat("b", 8192-len(`{"a":""}`)) + `"}`
	p := params{"KeyId": h.NewKey(t), "EncryptionContext": context}
	h.OK(t, "BatchGenerateDataKey", apitest.With(p, "Items", emptyItems(128)))
	h.FailsSaying(t, protocol.CodeInvalidParameter, "at most 128 items",
		"BatchGenerateDataKey", apitest.With(p, "Items", emptyItems(129)))
}

// The batch's default encryption context is sent as separate parameters (EncryptionContext.NAME). Its names and values
// count toward the batch's size limit, once for each item. With 17 items, this context exceeds the limit by a single
// byte.
func TestFlattenedDefaultContextCountsToTheByte(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	const contextBytes = (protocol.MaxBatchBytes + 1) / 17
	h.FailsSaying(t, protocol.CodeInvalidParameter, "at most 16 items", "BatchGenerateDataKey", params{
		"KeyId":               h.NewKey(t),
		"EncryptionContext.a": strings.Repeat("b", contextBytes-len(".a")),
		"Items":               emptyItems(17),
	})
}

// An item may have at most 256 parameters. To reach that number, the test sends each entry of the item's encryption
// context as a parameter of its own.
func TestItemWithTooManyParametersIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	send := func(count int) apitest.Reply {
		item := params{}
		for i := range count {
			item[fmt.Sprint("EncryptionContext.name", i)] = "value"
		}
		return h.OK(t, "BatchGenerateDataKey", params{"KeyId": key, "Items": apitest.JSONArray(t, item)})
	}
	const reason = "the item has more than 256 parameters"
	send(wire.MaxParams).Omits(t, reason)
	r := send(wire.MaxParams + 1)
	hasCodes(t, r, protocol.CodeInvalidParameter)
	r.Items()[0].MessageContains(t, reason)
}

func TestBatchRejectsMalformedItems(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"KeyId": h.NewKey(t), "Plaintext": "AA=="}
	h.Fails(t, protocol.CodeMissingParameter, "BatchEncrypt", apitest.With(p, "Items", ""))
	for items, want := range map[string]string{
		`[]`:                                   "no items",
		`{}`:                                   "not a JSON array",
		`[{},]`:                                "not valid JSON, at byte 4",
		`[{"Plaintext":"secret]`:               "not valid JSON",
		`[{},"secret"]`:                        "every item must be a JSON object",
		emptyItems(protocol.MaxBatchItems + 1): "more than 1000 items",
	} {
		r := h.Fails(t, protocol.CodeInvalidParameter, "BatchEncrypt", apitest.With(p, "Items", items))
		r.MessageContains(t, want)
		r.Omits(t, "secret")
	}
	// A batch with the maximum number of items is accepted, and equal items get different ciphertexts.
	r := h.OK(t, "BatchEncrypt", apitest.With(p, "Items", emptyItems(protocol.MaxBatchItems)))
	blobs := r.List("Items", "Item", "CiphertextBlob")
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(blobs)))); distinct != protocol.MaxBatchItems {
		t.Errorf("%d distinct ciphertexts; want MaxBatchItems", distinct)
	}
}

// The body of a batch request may have 1 MiB, and that of any other request 64 KiB. Each request is padded to the
// limit, or to one byte more. It is sent once with a V3 signature, and three times with a V1 signature: with the
// parameters in the body, in the query, and in a chunked body.
func TestOnlyBatchesMayHaveLargeBodies(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"KeyId": h.NewKey(t), "Plaintext": "AA==", "Items": "[{}]"}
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
		v1 := func() string { return h.RequestWithNonce(apitest.NewNonce(), tc.action, p).URL.RawQuery }
		inBody := withForm(apitest.NewRequest(http.MethodGet, ""), pad(v1()))
		inQuery := withForm(apitest.NewRequest(http.MethodGet, v1()), pad(""))
		chunked := withForm(apitest.NewRequest(http.MethodGet, ""), pad(v1()))
		chunked.ContentLength = -1
		v3 := h.SignV3(apitest.NewRequest(http.MethodPost, pad(apitest.Query(p))), tc.action, pad(apitest.Query(p)))
		for name, request := range map[string]*http.Request{
			"V1": inBody, "query": inQuery, "chunked": chunked, "V3": v3,
		} {
			r := h.Serve(t, h.Server, apitest.RequestStyle{}, request)
			tooLarge := r.Status == http.StatusRequestEntityTooLarge && strings.Contains(r.Message(), tc.want)
			if tc.want == "" && r.Code != "" || tc.want != "" && !tooLarge {
				t.Errorf("%s of %d bytes, %s: got %s; want success within the limit, and otherwise status 413 with %q",
					tc.action, tc.size, name, r.Raw, tc.want)
			}
		}
	}
}

// withForm returns a request that has the method and the query of the given request, and the given form as its body.
func withForm(r *http.Request, form string) *http.Request {
	request := apitest.NewRequest(http.MethodPost, form)
	request.Method = r.Method
	request.URL.RawQuery = r.URL.RawQuery
	return request
}

func TestBatchItemsAreAuthorizedAndAuditedIndividually(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	other := h.NewKey(t)
	u := h.NewUser(t,
		apitest.Allow("kms:Encrypt", "*"),
		apitest.Deny("kms:Encrypt", "*", `"Condition":{"StringEquals":{"kms:EncryptionContext:row":"secret"}}`),
	)
	batch := u.OK(t, "BatchEncrypt", params{"KeyId": key, "Plaintext": "AA==", "Reason": "ticket 7", "Items": `[
		{"EncryptionContext":{"table":"a","row":"1"}}, {"EncryptionContext":{"row":"secret"}},
		{"EncryptionContext":{"row":"1","table":"a"}},
		{"EncryptionContext":{"table":"b","row":"2"},"KeyId":"` + other + `"}]`})
	if got, want := batch.Codes(), "OK Forbidden.NoPermission OK OK"; got != want {
		t.Fatalf("the items have the codes %q, want %q: %s", got, want, batch.Raw)
	}
	// The first and third items have the same key and context, so they share one audit record. Each line below shows a
	// record's action, key, number of items, outcome, reason, and the number of pairs in its encryption context.
	var records []string
	for _, l := range apitest.AuditRecordsOf(t, h.Server, batch) {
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
		if slices.Contains(h.Searches(t, tc.search), batch.Text("RequestId")) != tc.found {
			t.Errorf("search %v: want found = %v", tc.search, tc.found)
		}
	}
	// Only the two successful items count as uses of the key.
	h.OK(t, "DescribeKeyUse", params{"KeyId": key}).Lists(t, "Callers", "Caller", "Calls", "2")
	if explanation := h.Explain(t, batch).Raw; !strings.Contains(explanation, key) {
		t.Errorf("the denied item is not explained: %s", explanation)
	}
}

// A user is limited to three symmetric operations per second. Each item of a batch counts as one operation, against the
// same limit as single calls. Only the items above the limit are throttled. The key's usage statistics must count the
// six operations that succeed.
func TestBatchItemsCountAgainstRatesOnce(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	p := params{"KeyId": h.NewKey(t), "Plaintext": "AA=="}
	h.OK(t, "RestrictUser", u.Named("SymmetricRate", "3"))
	// With this hook set, the server runs the request twice, as it does when its first run has read stale state. No
	// item may count twice toward the rate limit.
	h.Again = func() {}
	hasCodes(t, u.OK(t, "BatchEncrypt", apitest.With(p, "Items", emptyItems(4))), "OK OK OK Rejected.Throttling")
	h.Again = nil
	u.Fails(t, protocol.CodeRejectedThrottling, "Encrypt", p)
	h.Clock.Advance(time.Second)
	u.OK(t, "Encrypt", p)
	hasCodes(t, u.OK(t, "BatchEncrypt", apitest.With(p, "Items", emptyItems(3))), "OK OK Rejected.Throttling")
	h.OK(t, "DescribeKeyUse", p).Lists(t, "Callers", "Caller", "Calls", "6")
}

// The hook h.again makes the server run the batch twice, as it does when the first run has read stale state. The key is
// disabled between the two runs. The response must have only the results of the second run.
func TestBatchOnAStaleViewIsRepeatedWhole(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	h.Again = func() {
		h.Again = nil
		h.OK(t, "DisableKey", params{"KeyId": key})
	}
	r := h.OK(t, "BatchDecrypt", params{"CiphertextBlob": blob, "Items": emptyItems(2)})
	hasCodes(t, r, "Rejected.Disabled Rejected.Disabled")
	r.Omits(t, apitest.B64("hello"))
}

// The hook h.again makes the server run the batch twice, as it does when the first run has read stale state. The access
// key is deactivated between the two runs, so the whole request must fail.
func TestBatchFailsWholeIfItsAccessKeyIsDeactivatedMeanwhile(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	p := params{"KeyId": h.NewKey(t), "Items": emptyItems(2)}
	u.OK(t, "BatchGenerateDataKey", p)
	h.Again = func() {
		h.Again = nil
		h.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
	}
	u.Fails(t, protocol.CodeForbiddenAccessKey, "BatchGenerateDataKey", p)
}

func TestBatchReEncryptsFromKeyPairs(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	pair := h.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
	fromPair := params{
		"CiphertextBlob": h.OK(t, "AsymmetricEncrypt",
			apitest.With(pair, "Plaintext", apitest.B64("two"))).Text("CiphertextBlob"),
		"SourceKeyId":               pair["KeyId"],
		"SourceKeyVersionId":        pair["KeyVersionId"],
		"SourceEncryptionAlgorithm": "SM2PKE",
	}
	symmetric := params{"CiphertextBlob": h.Encrypt(t, h.NewKey(t), "one")}
	r := h.OK(t, "BatchReEncrypt", params{"DestinationKeyId": h.NewKey(t),
		"Items": apitest.JSONArray(t, symmetric, fromPair)})
	var got []string
	for _, blob := range r.List("Items", "Item", "CiphertextBlob") {
		got = append(got, h.OK(t, "Decrypt", params{"CiphertextBlob": blob}).Text("Plaintext"))
	}
	if want := []string{apitest.B64("one"), apitest.B64("two")}; !slices.Equal(got, want) {
		t.Errorf("the plaintexts are %q, want %q", got, want)
	}
}

// With 2 MiB of request memory, the response for 100 data keys of 1 KiB fits, and that for 1000 does not.
func TestBatchResponseMustFitTheCallersMemory(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{RequestMemory: 2 << 20})
	p := params{"KeyId": h.NewKey(t), "NumberOfBytes": "1024"}
	h.OK(t, "BatchGenerateDataKey", apitest.With(p, "Items", emptyItems(100)))
	r := h.Fails(t, protocol.CodeRejectedThrottling, "BatchGenerateDataKey", apitest.With(p, "Items", emptyItems(1000)))
	r.MessageContains(t, "limits.request_memory")
}

func TestEmptyRecipientCountsAsAbsent(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, empty := range []string{"", "{}", " { } ", "null"} {
		h.OK(t, "GenerateRandom", params{"NumberOfBytes": "8", "Recipient": empty})
	}
	for _, other := range []string{`{"AttestationDocument":""}`, "{}{}", "[]", "{", "0"} {
		h.Fails(t, protocol.CodeUnsupportedOperation, "GenerateRandom", params{"NumberOfBytes": "8", "Recipient": other})
	}
}
