package audit

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/crypto"
)

// A batch is started over, and then has three items, which all pass through the same scratch record. Only those three
// may be recorded, each with its own key and alias.
func TestItemsOfABatchKeepTheirOwnDetails(t *testing.T) {
	n := newSearchRegion(t, "a").node("a")
	batch := &PendingRecord{RequestID: "1", Action: "DecryptBatch", Who: "user/a"}
	var item PendingRecord
	add := func(key crypto.KeyID, alias string) {
		item.Reset()
		item.AddKey(key)
		item.Alias = alias
		batch.AddItem(&item, auditsearch.OutcomeOK)
	}
	first, second := crypto.KeyID{1}, crypto.KeyID{2}
	add(second, "")
	add(first, "alias/first")
	batch.ResetItems(3)
	add(first, "alias/first")
	add(second, "")
	add(first, "alias/first")
	n.Encode(batch)
	n.region.must(n.Finish(batch, auditsearch.OutcomeOK, 0))

	want := []object{
		{"key": first.String(), "alias": "alias/first", "items": 2.0},
		{"key": second.String(), "items": 1.0},
	}
	for _, record := range want {
		record["event"] = auditsearch.EventRequest
		record["action"] = batch.Action
		record["who"] = batch.Who
		record["outcome"] = auditsearch.OutcomeOK
	}
	if diff := cmp.Diff(want, n.actions(auditlog.Uses)); diff != "" {
		t.Errorf("the records (-want +got):\n%s", diff)
	}
}
