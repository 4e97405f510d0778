package actions_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// batchWorld is the fixture for random batches under random policies: one region of a pair, with keys of every kind.
type batchWorld struct {
	*rand.Rand
	*apitest.FailoverFixture
	t           *testing.T
	region      *apitest.Harness // a root client of the partner region
	keys, refs  []string         // keys has only key ids, while refs has ids, aliases and ARNs
	ciphertexts []params         // each is a ciphertext and the encryption context that decrypts it
	fromPair    params           // ReEncrypt parameters for a ciphertext under an asymmetric key
	callers     []batchCaller
}

// batchCaller is a client. Its field "may" is a function that replaces the client's access policy.
type batchCaller struct {
	*apitest.Harness
	may func(testing.TB, ...string)
}

// someContexts has only a few encryption contexts, so that random items often match random policy conditions. The last
// one is {"row":"2"} in the legacy syntax, a numbered list of keys and values.
var someContexts = []string{
	``, `{"row":"1"}`, `{"row":"2"}`, `{"row":"1","app":"pay"}`, `{"app":"pay"}`, `{"1.Key":"row","1.Value":"2"}`,
}

func pick[T any](w *batchWorld, from ...T) T { return from[w.IntN(len(from))] }

func newBatchWorld(t *testing.T) *batchWorld {
	f := apitest.NewFailoverFixture(t)
	h := f.Partner.Root()
	h.AllowManyNonces()
	w := &batchWorld{Rand: rand.New(rand.NewPCG(5, 6)), FailoverFixture: f, t: t, region: h}
	rotated := h.NewKeyWithAlias(t, "alias/rotated", nil)
	disabled := h.NewKeyWithAlias(t, "alias/disabled", nil)
	doomed := h.NewKey(t)
	w.keys = []string{f.Paired, f.Local, f.LostDefault, f.OwnDefault, rotated, disabled, doomed, h.ImportedKey(t)}
	for range 2 {
		for _, key := range w.keys {
			for _, context := range someContexts {
				blob := h.Encrypt(t, key, fmt.Sprint(len(w.ciphertexts)), "EncryptionContext", context)
				w.ciphertexts = append(w.ciphertexts, params{"CiphertextBlob": blob, "EncryptionContext": context})
			}
		}
		h.OK(t, "CreateKeyVersion", params{"KeyId": rotated})
	}
	h.OK(t, "DisableKey", params{"KeyId": disabled})
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": doomed, "PendingWindowInDays": "7"})
	for _, key := range []string{f.Local, rotated} {
		h.OK(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	}
	pair := h.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
	w.fromPair = params{
		"CiphertextBlob": h.OK(t, "AsymmetricEncrypt",
			apitest.With(pair, "Plaintext", apitest.B64("x"))).Text("CiphertextBlob"),
		"SourceKeyId":               pair["KeyId"],
		"SourceKeyVersionId":        pair["KeyVersionId"],
		"SourceEncryptionAlgorithm": "SM2PKE",
	}
	w.keys = append(w.keys, pair["KeyId"], h.KeyIn(t, "PendingImport"), "00000000-0000-4000-8000-000000000000")
	for _, key := range w.keys {
		w.refs = append(w.refs, key, h.ARN("key/"+key), f.Lost.ARN("key/"+key))
	}
	for _, name := range []string{"paired", "local", "default", "rotated", "disabled", "missing"} {
		w.refs = append(w.refs, "alias/"+name, h.ARN("alias/"+name), f.Lost.ARN("alias/"+name))
	}

	own := h.NewUser(t)
	foreign := f.Lost.NewUser(t)
	workload := h.NewWorkload(t, apitest.AnyPod)
	w.callers = []batchCaller{
		{h, func(testing.TB, ...string) {}},
		{own, own.May},
		{foreign.SigningIn(h), foreign.May},
		{workload.NewSession(t), workload.May},
	}
	f.Settle(t)
	return w
}

// statements returns one to three random policy statements on some of the resources. Any extra arguments, such as a
// Principal, are added to each statement.
func (w *batchWorld) statements(resources []string, extra ...string) (all []string) {
	for range 1 + w.IntN(3) {
		condition := pick(w,
			`"Condition":{}`,
			apitest.When(pick(w, "StringEquals", "StringNotEquals"), "kms:EncryptionContext:row", pick(w, "1", "2")),
			apitest.When(pick(w, "ForAnyValue:", "ForAllValues:")+"StringEquals", "kms:EncryptionContextKeys", "app"),
			apitest.When(pick(w, "StringEquals", "StringNotEquals"), "kms:tag/team", "pay"),
			`"Condition":{"StringEquals":{"kms:tag/team":"pay","kms:EncryptionContext:app":"pay"}}`,
		)
		permissions := pick(w, "kms:*", "kms:*", "kms:Decrypt", "kms:Encrypt kms:GenerateDataKey", "kms:ReEncryptFrom",
			"kms:ReEncryptTo", "kms:AsymmetricDecrypt")
		all = append(all, pick(w, apitest.Allow, apitest.Deny)(permissions, pick(w, resources...),
			append(extra, condition)...))
	}
	return all
}

// changePolicies gives the caller a random policy. It also gives one key a random key policy about that caller.
func (w *batchWorld) changePolicies(caller batchCaller) {
	resources := []string{"*", "*", "acs:kms:*:*:key/" + pick(w, w.keys...), "acs:kms:*:*:key/" + w.Local}
	statements := w.statements(resources)
	if w.IntN(4) > 0 {
		statements = append(statements, apitest.Allow("kms:*", "*"))
	}
	caller.may(w.t, statements...)
	w.Settle(w.t)
	if caller.User != "" {
		account := "acs:ram::" + w.region.Account
		statements = w.statements([]string{"*"}, `"Principal":{"RAM":["`+account+`:user/`+caller.User+`"]}`)
		statements = append(statements, apitest.Allow("kms:*", "*", `"Principal":{"RAM":["`+account+`:*"]}`))
		w.region.SetKeyPolicy(w.t, pick(w, w.Local, w.OwnDefault), statements...)
	}
}

// items returns random items for an action. Most batches use few keys, but some use more keys than the server caches
// for one batch.
func (w *batchWorld) items(action string) (items []params) {
	refs := w.refs
	ciphertexts := w.ciphertexts
	count := 3 * actions.MaxBatchCacheEntries
	if w.IntN(5) > 0 {
		refs = []string{pick(w, refs...), pick(w, refs...), pick(w, w.Local, w.OwnDefault, "alias/rotated")}
		ciphertexts = ciphertexts[w.IntN(len(ciphertexts)-2*len(someContexts)):][:2*len(someContexts)]
		count = 24
	}
	for range count {
		item := params{"KeyId": pick(w, refs...), "EncryptionContext": pick(w, someContexts...)}
		source := pick(w, ciphertexts...)
		if w.IntN(8) == 0 {
			source = apitest.With(source, "EncryptionContext", pick(w, someContexts...))
		}
		switch action {
		case "Encrypt":
			item["Plaintext"] = apitest.B64(fmt.Sprint(w.Int()))
		case "Decrypt":
			item = source
		case "ReEncrypt":
			destination := []string{
				"DestinationKeyId", item["KeyId"], "DestinationEncryptionContext", item["EncryptionContext"],
			}
			item = apitest.With(params{
				"CiphertextBlob":          source["CiphertextBlob"],
				"SourceEncryptionContext": source["EncryptionContext"],
				"SourceKeyId":             pick(w, "", "", "", pick(w, refs...)),
			}, destination...)
			if w.IntN(100) == 0 {
				item = apitest.With(w.fromPair, destination...)
			}
		}
		if w.IntN(20) == 0 {
			item = apitest.With(item, "DryRun", "true")
		}
		items = append(items, item)
	}
	return items
}

// result describes a response without its random parts. If the response has a new ciphertext, result decrypts that as
// the root user.
func (w *batchWorld) result(action string, item params, r apitest.Reply) string {
	plaintext := r.Text("Plaintext")
	if blob := r.Text("CiphertextBlob"); blob != "" {
		context := item["EncryptionContext"] + item["DestinationEncryptionContext"]
		decrypted := w.region.OK(w.t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": context})
		plaintext = decrypted.Text("Plaintext")
		if action == "GenerateDataKey" {
			plaintext = fmt.Sprint(plaintext == r.Text("Plaintext"))
		}
	}
	return fmt.Sprint(r.Code, r.Message(), r.Body["Details"], r.Text("KeyId"), r.Text("KeyVersionId"), plaintext)
}

// countRecords adds the audit records of a response to counts. A record that covers n items of a batch counts n times.
func (w *batchWorld) countRecords(counts map[string]int, r apitest.Reply) {
	for _, record := range apitest.AuditRecordsOf(w.t, w.region.Server, r) {
		for _, l := range record.PerGroup() {
			details := []any{l.Who, l.Outcome, l.Key, l.Version, l.Keys, l.Alias, l.Context, l.SourceContext}
			text, _ := json.Marshal(details) // these types always encode
			counts[string(text)] += max(l.Items, 1)
		}
	}
}

// Random batches run under random policies, and each item is then repeated as a single call. The results, the errors
// and the contents of the audit records must be the same.
func TestBatchDecidesExactlyAsItsSingleCalls(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	w := newBatchWorld(t)
	outcomes := map[string]int{}
	for round := range tier.Size(160, 3000) {
		caller := pick(w, w.callers...)
		w.changePolicies(caller)
		action := pick(w, "Encrypt", "Decrypt", "GenerateDataKey", "ReEncrypt")
		signedFor := pick(w, apitest.RegionA, apitest.RegionB, apitest.RegionB)
		items := w.items(action)
		batch := caller.OK(t, "Batch"+action, params{"Items": apitest.JSONArray(t, items...),
			protocol.ParamRegionID: signedFor})
		batchRecords := map[string]int{}
		singleRecords := map[string]int{}
		w.countRecords(batchRecords, batch)
		for i, inBatch := range batch.Items() {
			single := caller.Call(t, action, apitest.With(items[i], protocol.ParamRegionID, signedFor))
			w.countRecords(singleRecords, single)
			got := w.result(action, items[i], inBatch)
			if want := w.result(action, items[i], single); got != want {
				t.Fatalf("round %d, %s, item %d %v:\nin the batch: %s\nalone: %s", round, action, i, items[i], got, want)
			}
			outcomes[single.Code]++
		}
		if !maps.Equal(batchRecords, singleRecords) {
			t.Fatalf("round %d, %s: the batch recorded\n%v\nand the single calls\n%v",
				round, action, batchRecords, singleRecords)
		}
	}
	// Make sure that the random items have covered success and each of these errors.
	for _, code := range []string{
		"", protocol.CodeForbiddenNoPermission, protocol.CodeRejectedDisabled, protocol.CodeRejectedPendingDeletion,
		protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeForbiddenKeyNotFound,
		protocol.CodeForbiddenAliasNotFound, protocol.CodeDryRunOperationError,
	} {
		if outcomes[code] < 5 {
			t.Errorf("too few items had the code %q: %v", code, outcomes)
		}
	}
}

// firstHalves counts the distinct first halves of the ciphertexts' nonces. That is the number of subkeys used, because
// XAES-256-GCM derives its subkey from that half.
func firstHalves(t *testing.T, responses ...apitest.Reply) int {
	var halves []string
	for _, r := range responses {
		for _, blob := range r.List("Items", "Item", "CiphertextBlob") {
			raw := apitest.Unb64(t, blob)
			header, err := crypto.BlobHeader(raw)
			if err != nil {
				t.Fatal(err)
			}
			halves = append(halves, string(raw[len(header):][:crypto.NonceBytes/2]))
		}
	}
	slices.Sort(halves)
	return len(slices.Compact(halves))
}

// XAES-256-GCM derives a subkey from the first half of the nonce. Items of one batch that use the same key share that
// half, so that the subkey is derived only once. Items with another key or in another request must use another subkey.
// So must each item whose key does not fit into the batch's cache of keys.
func TestItemsShareASubkeyOnlyWithinARequestAndKeyVersion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	var items []params
	for range actions.MaxBatchCacheEntries + 1 {
		key := params{"KeyId": h.NewKey(t)}
		items = append(items, key, key)
	}
	generate := func(items ...params) apitest.Reply {
		return h.OK(t, "BatchGenerateDataKey", params{"Items": apitest.JSONArray(t, items...)})
	}
	// Each key has two items, so the first four items use two keys. Sent in two requests, they must use four subkeys.
	if got := firstHalves(t, generate(items[:4]...), generate(items[:4]...)); got != 4 {
		t.Errorf("two requests with two keys each used %d subkeys, want 4", got)
	}
	if got := firstHalves(t, generate(items...)); got != actions.MaxBatchCacheEntries+2 {
		t.Errorf("got %d subkeys; want one for each cached key, and two for the key that does not fit the cache", got)
	}
}

func TestBatchAllocatesNothingPerItem(t *testing.T) {
	if apitest.RaceEnabled {
		t.Skip("the race detector makes pools drop their contents")
	}
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	u := h.NewUser(t, apitest.Allow("kms:*", "*", apitest.When("StringLike", "kms:EncryptionContext:row", "1*")))
	encrypt, decrypt := u.BatchParams(t, key, protocol.MaxBatchItems, true)
	for action, p := range map[string]params{"BatchEncrypt": encrypt, "BatchDecrypt": decrypt} {
		body := apitest.Query(p)
		allocations := testing.AllocsPerRun(3, func() {
			w := &apitest.DiscardWriter{Headers: http.Header{}}
			h.Server.ServeHTTP(w, u.SignV3(apitest.NewRequest(http.MethodPost, body), action, body))
			if w.Status != http.StatusOK {
				t.Fatalf("%s: status %d", action, w.Status)
			}
		})
		if allocations > protocol.MaxBatchItems/2 {
			t.Errorf("%s of %d items took %.0f allocations; want at most one for every two items",
				action, protocol.MaxBatchItems, allocations)
		}
	}
}
