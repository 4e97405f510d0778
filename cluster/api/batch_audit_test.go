package api

import (
	"slices"
	"testing"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
)

// isFoundByKey reports whether a search for a key finds the request of r.
func (h *harness) isFoundByKey(t *testing.T, r reply, key string) bool {
	t.Helper()
	return slices.Contains(h.searches(t, params{"KeyId": key}), r.header.Get("X-Acs-Request-Id"))
}

func TestFailedBatchIsFoundByKeyLikeASingleCall(t *testing.T) {
	h := newHarness(t, Limits{})
	keys := []string{h.newKey(t), h.newKey(t)}
	unused := h.newKey(t)
	items := jsonArray(t, params{"KeyId": keys[0]}, params{"KeyId": keys[1]})
	for name, tc := range map[string]struct {
		fail  func()
		found bool
	}{
		"sealed":        {func() { h.sealed = true }, true},
		"without lease": {func() { h.readErr = cluster.ErrUnavailable }, false},
	} {
		tc.fail()
		single := h.fails(t, protocol.CodeServiceUnavailableTemporary, "GenerateDataKey", params{"KeyId": keys[0]})
		batch := h.fails(t, protocol.CodeServiceUnavailableTemporary, "BatchGenerateDataKey", params{"Items": items})
		h.sealed = false
		h.readErr = nil
		got := []bool{
			h.isFoundByKey(t, single, keys[0]),
			h.isFoundByKey(t, batch, keys[0]),
			h.isFoundByKey(t, batch, keys[1]),
			h.isFoundByKey(t, batch, unused),
		}
		want := []bool{tc.found, tc.found, tc.found, false}
		if !slices.Equal(got, want) {
			t.Errorf("%s: found %v, want %v", name, got, want)
		}
	}
}

func TestBatchThatRunsOutOfMemoryIsFoundByKey(t *testing.T) {
	h := newHarness(t, Limits{RequestMemory: 2 << 20})
	key := h.newKey(t)
	r := h.fails(t, protocol.CodeRejectedThrottling, "BatchGenerateDataKey",
		params{"KeyId": key, "NumberOfBytes": "1024", "Items": emptyItems(1000)})
	records := auditRecordsOf(t, h.server, r)
	if len(records) != 1 || records[0].Key != key || records[0].Version != "" || !h.isFoundByKey(t, r, key) {
		t.Errorf("records %+v, want one with the key %s and no version", records, key)
	}
}

func TestRecordOfAFailedBatchHasLimitedKeys(t *testing.T) {
	h := newHarness(t, Limits{})
	items := []params{{"KeyId": h.newKey(t)}}
	for range audit.MaxFailedBatchKeys {
		items = append(items, params{"KeyId": wire.NewRequestID()}) // a UUID that is no key's id
	}
	h.sealed = true
	for _, count := range []int{audit.MaxFailedBatchKeys, audit.MaxFailedBatchKeys + 1} {
		r := h.fails(t, protocol.CodeServiceUnavailableTemporary, "BatchGenerateDataKey",
			params{"Items": jsonArray(t, items[:count]...)})
		records := auditRecordsOf(t, h.server, r)
		if len(records) != 1 || len(records[0].Keys) != audit.MaxFailedBatchKeys {
			t.Errorf("%d keys: records %+v", count, records)
		}
	}
}
