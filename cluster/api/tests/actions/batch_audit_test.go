package actions_test

import (
	"fmt"
	"slices"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// isFoundByKey reports whether an audit search for a key finds the request that got the given response.
func isFoundByKey(t *testing.T, h *apitest.Harness, r apitest.Reply, key string) bool {
	t.Helper()
	return slices.Contains(h.Searches(t, params{"KeyId": key}), r.Header.Get("X-Acs-Request-Id"))
}

// A batch and a single call fail for the same reason, so a search of the audit log by key id must treat them alike. If
// they failed because the node was sealed, the search finds both, and it finds the batch by any of its keys. If they
// failed because the node could not read its state, the search finds neither.
func TestFailedBatchIsFoundByKeyLikeASingleCall(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	keys := []string{h.NewKey(t), h.NewKey(t)}
	unused := h.NewKey(t)
	items := apitest.JSONArray(t, params{"KeyId": keys[0]}, params{"KeyId": keys[1]})
	for name, tc := range map[string]struct {
		fail  func()
		found bool
	}{
		"sealed":        {func() { h.Sealed = true }, true},
		"without lease": {func() { h.ReadErr = node.ErrUnavailable }, false},
	} {
		tc.fail()
		single := h.Fails(t, protocol.CodeServiceUnavailableTemporary, "GenerateDataKey", params{"KeyId": keys[0]})
		batch := h.Fails(t, protocol.CodeServiceUnavailableTemporary, "BatchGenerateDataKey", params{"Items": items})
		h.Sealed = false
		h.ReadErr = nil
		got := []bool{
			isFoundByKey(t, h, single, keys[0]),
			isFoundByKey(t, h, batch, keys[0]),
			isFoundByKey(t, h, batch, keys[1]),
			isFoundByKey(t, h, batch, unused),
		}
		want := []bool{tc.found, tc.found, tc.found, false}
		if !slices.Equal(got, want) {
			t.Errorf("%s: found %v, want %v", name, got, want)
		}
	}
}

// The response for 1000 data keys of 1 KiB exceeds the node's memory limit for requests, so the whole batch is
// throttled. Its one audit record must name the key, so that a search finds it. It must not name a key version.
func TestBatchThatRunsOutOfMemoryIsFoundByKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{RequestMemory: 2 << 20})
	key := h.NewKey(t)
	r := h.Fails(t, protocol.CodeRejectedThrottling, "BatchGenerateDataKey",
		params{"KeyId": key, "NumberOfBytes": "1024", "Items": emptyItems(1000)})
	records := apitest.AuditRecordsOf(t, h.Server, r)
	if len(records) != 1 || records[0].Key != key || records[0].Version != "" || !isFoundByKey(t, h, r, key) {
		t.Errorf("records %+v, want one with the key %s and no version", records, key)
	}
}

// On a sealed node, a batch fails as a whole. Its audit record lists at most MaxFailedBatchKeys of the items' keys.
func TestRecordOfAFailedBatchHasLimitedKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	items := []params{{"KeyId": h.NewKey(t)}}
	for range audit.MaxFailedBatchKeys {
		items = append(items, params{"KeyId": wire.NewRequestID()}) // a UUID that is no key's id
	}
	h.Sealed = true
	for _, count := range []int{audit.MaxFailedBatchKeys, audit.MaxFailedBatchKeys + 1} {
		r := h.Fails(t, protocol.CodeServiceUnavailableTemporary, "BatchGenerateDataKey",
			params{"Items": apitest.JSONArray(t, items[:count]...)})
		records := apitest.AuditRecordsOf(t, h.Server, r)
		if len(records) != 1 || len(records[0].Keys) != audit.MaxFailedBatchKeys {
			t.Errorf("%d keys: got the records %+v; want one record with %d keys", count, records, audit.MaxFailedBatchKeys)
		}
	}
}

// Equal items of a batch share an audit record. Items must get separate records if they differ in their key, their
// source or destination encryption context, or their error code.
func TestBatchItemsThatDifferInOneDetailGetSeparateRecords(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	for detail, items := range map[string][]params{
		"key":            {{}, {"DestinationKeyId": h.NewKey(t)}},
		"context":        {{"DestinationEncryptionContext.a": "1"}, {"DestinationEncryptionContext.a": "2"}},
		"source context": {{"SourceEncryptionContext.a": "1"}, {"SourceEncryptionContext.a": "2"}},
		"outcome":        {{"DestinationKeyId": ""}, {"Misspelled": "1"}},
	} {
		r := h.OK(t, "BatchReEncrypt",
			params{"CiphertextBlob": blob, "DestinationKeyId": key, "Items": apitest.JSONArray(t, items...)})
		records := apitest.AuditRecordsOf(t, h.Server, r)
		if len(records) != len(items) {
			t.Errorf("items that differ in their %s have the records %+v; want one for each item", detail, records)
		}
	}
	r := h.OK(t, "BatchGenerateDataKey",
		params{"Items": apitest.JSONArray(t, params{"KeyId": key}, params{"KeyId": h.NewKey(t)})})
	records := apitest.AuditRecordsOf(t, h.Server, r)
	if len(records) != 2 {
		t.Errorf("two items with different keys have the records %+v; want 2", records)
	}
}

// Once the audit log has failed, BatchDecrypt and AWS's Decrypt must fail too, and must not return the plaintext.
func TestBatchAndAWSCallsReturnNoPlaintextWithoutARecord(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	blob := h.Encrypt(t, h.NewKey(t), "hello")
	if err := h.Server.Parts().Config.Audit.Abort(); err != nil {
		t.Fatal(err)
	}
	for _, r := range []apitest.Reply{
		h.Fails(t, protocol.CodeServiceUnavailableTemporary, "BatchDecrypt",
			params{"CiphertextBlob": blob, "Items": emptyItems(2)}),
		h.FailsAWS(t, "KMSInternalException", "Decrypt", apitest.Fields{"CiphertextBlob": blob}),
	} {
		apitest.Says(t, r, "cannot write the audit log")
		r.Omits(t, apitest.B64("hello"))
	}
}

// rowItems returns batch items that each have a different encryption context. The contexts' keys resemble the JSON
// syntax of an audit record, to confuse a search that does not parse the record properly.
func rowItems(count int) (items []params) {
	for i := range count {
		context := fmt.Sprintf(`{"items":"%d","},{":"%d",",{\"items\":":"","item_groups":"[","table":"a"}`, i, i)
		items = append(items, params{"EncryptionContext": context})
	}
	return items
}

// In the audit log, batch items with the same encryption context form a group, and each group normally has its own
// record. A batch with at least MinMergedGroups groups puts many groups into one record. Each batch here repeats its
// first item, so only the first group has two items.
func TestManyContextsShareRecords(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for _, tc := range []struct {
		groups, records int
	}{
		{audit.MinMergedGroups - 1, audit.MinMergedGroups - 1},
		{audit.MinMergedGroups, 1},
		// A record is limited to less than 17 KiB, so this many items need 12 records.
		{protocol.MaxBatchItems - 1, 12},
	} {
		items := rowItems(tc.groups)
		r := h.OK(t, "BatchGenerateDataKey", params{"KeyId": key,
			"Items": apitest.JSONArray(t, append(items, items[0])...)})
		records := apitest.AuditRecordsOf(t, h.Server, r)
		var groups []apitest.AuditRecord
		for _, record := range records {
			groups = append(groups, record.PerGroup()...)
			if len(record.Raw) > 17<<10 || len(record.ItemGroups) > 0 && record.Context != nil {
				t.Errorf("%+v: a record is too long, or has both forms of contexts: %s", tc, record.Raw)
			}
		}
		if len(records) != tc.records || len(groups) != tc.groups {
			t.Fatalf("%+v: got %d groups in %d records", tc, len(groups), len(records))
		}
		for i, group := range groups {
			if group.Context["items"] != digest(t, h, "items", fmt.Sprint(i)) || (group.Items == 2) != (i == 0) {
				t.Fatalf("%+v: group %d has %d items and the context %v", tc, i, group.Items, group.Context)
			}
		}
	}
}

// One audit record covers a batch whose items have different encryption contexts. A search must find it by any one
// item's context, but not by a mix of pairs from different items.
func TestSearchMatchesOneGroupOfASharedRecord(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	items := append(rowItems(audit.MinMergedGroups), params{}, params{"EncryptionContext": `{"refused":"1"}`})
	r := u.OK(t, "BatchGenerateDataKey", params{"KeyId": key, "Items": apitest.JSONArray(t, items...)})
	if records := apitest.AuditRecordsOf(t, h.Server, r); len(records) != 1 {
		t.Fatalf("got %d records, want 1", len(records))
	}
	for _, tc := range []struct {
		search params
		found  bool
	}{
		{params{"KeyId": key, "Outcome": "OK"}, true},
		{items[0], true},
		{items[4], true},
		{params{"EncryptionContext": `{"refused":"1"}`}, true},
		{apitest.With(items[9], "KeyId", key, "Who", u.User, "ActionName", "GenerateDataKey", "Outcome", "OK"), true},
		{params{"EncryptionContext": `{"items":"0","},{":"1"}`}, false},
		{params{"EncryptionContext": `{"items":"4","},{":"3"}`}, false},
		{params{"EncryptionContext": `{"table":"a","refused":"1"}`}, false},
		{params{"EncryptionContext": `{"items":"10"}`}, false},
		{apitest.With(items[4], "KeyId", h.NewKey(t)), false},
		{params{"Outcome": "refused"}, false},
	} {
		if slices.Contains(h.Searches(t, tc.search), r.Text("RequestId")) != tc.found {
			t.Errorf("search %v: want found = %v", tc.search, tc.found)
		}
	}
}

// A user without permissions sends a batch. It has enough different encryption contexts that its items would share one
// audit record if they succeeded. They are denied instead, and each must get its own record.
func TestFailedItemsOfAUserNeverShareARecord(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"KeyId": h.NewKey(t), "Items": apitest.JSONArray(t, rowItems(audit.MinMergedGroups)...)}
	records := apitest.AuditRecordsOf(t, h.Server, h.NewUser(t).OK(t, "BatchGenerateDataKey", p))
	if len(records) != audit.MinMergedGroups {
		t.Errorf("got %d records; want one for each item, so that each is sampled", len(records))
	}
}
