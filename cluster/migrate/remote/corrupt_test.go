package remote

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
)

// corruptRegion returns a region in which every call meets a corrupt record.
func corruptRegion(t *testing.T, id string) *Region {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		const body = `{"Code":"ServiceUnavailableTemporary","Message":"corrupt","Details":{"Reason":"Corrupt"}}`
		http.Error(w, body, http.StatusServiceUnavailable)
	}))
	t.Cleanup(node.Close)
	r, err := NewRegion(id, client.Config{Endpoints: []string{node.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	if err := r.Identify(t.Context()); err != nil || !r.IsMeridian() {
		t.Fatalf("Identify returned %v and found Meridian: %t; want Meridian", err, r.IsMeridian())
	}
	return r
}

// If one item of a batch needs a corrupt database record, a region that has a partner rejects the whole batch. The
// client must find that item and fail only it, so that the other four succeed.
func TestCorruptRecordOfAPairedRegionFailsOnlyItsRow(t *testing.T) {
	items := make([]batchItem, 5)
	for i := range items {
		items[i] = batchItem{index: i, row: new(rowfile.Row)}
	}
	const corrupt = 3
	send := func(ctx context.Context, c *client.Client, batch []*batchItem) (string, error) {
		if slices.Contains(batch, &items[corrupt]) {
			return sendDecrypt(ctx, c, batch)
		}
		for _, item := range batch {
			item.result = []byte("moved")
		}
		return "", nil
	}
	if err := corruptRegion(t, "cn-a").callBatches(t.Context(), items, send); err != nil {
		t.Fatal(err)
	}
	for i, item := range items {
		if hasFailed := item.rowErr != nil; hasFailed != (i == corrupt) || hasFailed == (item.result != nil) {
			t.Errorf("item %d has the result %q and the error %v; want only item %d to fail", i, item.result, item.rowErr, corrupt)
		}
	}
}

// The source region reports a corrupt database record at different steps of a migration. Each time, the row must fail
// with a reason that names its key, and the migration must continue. The reason suggests --map only if an alias lookup
// failed, because that flag makes the lookup unnecessary.
func TestCorruptRecordFailsTheRowAndNamesItsKey(t *testing.T) {
	origin := newFakeRegion(t, "cn-a", 1)
	to := newFakeRegion(t, "cn-b", 1).region(t)
	id := origin.key.String()
	parse := func(rule string) Mapping {
		mapping, err := ParseMapping([]string{rule})
		if err != nil {
			t.Fatal(err)
		}
		return mapping
	}
	withinRegion, err := NewReEncrypt(t.Context(), corruptRegion(t, "cn-a"), parse(id+" => alias/pay"))
	if err != nil {
		t.Fatalf("the lookup of a rule's key stops the run: %v", err)
	}
	for name, move := range map[string]func(rows []*rowfile.Row) ([]rowfile.Outcome, error){
		"in the lookup of aliases": func(rows []*rowfile.Row) ([]rowfile.Outcome, error) {
			return NewPlaintext(corruptRegion(t, "cn-a"), to, parse("alias/* => alias/*")).Move(t.Context(), rows)
		},
		"in the decryption": func(rows []*rowfile.Row) ([]rowfile.Outcome, error) {
			return NewPlaintext(corruptRegion(t, "cn-a"), to, parse(id+" => alias/pay")).Move(t.Context(), rows)
		},
		"in a replica": func(rows []*rowfile.Row) ([]rowfile.Outcome, error) {
			return NewPlaintext(corruptRegion(t, "cn-c"), to, parse(id+" => alias/pay")).Move(t.Context(), rows)
		},
		"within one region": func(rows []*rowfile.Row) ([]rowfile.Outcome, error) {
			return withinRegion.Move(t.Context(), rows)
		},
	} {
		rows := rowsOf(t, origin.row(t, "1", ""))
		outcomes, err := move(rows)
		if err != nil || outcomes[0].Status != rowfile.Failed {
			t.Fatalf("%s: got %+v and the error %v, want a failed row", name, outcomes, err)
		}
		failure := journal.NewFailure(rows[0], outcomes[0].Err)
		if failure.Code != protocol.CodeServiceUnavailableTemporary {
			t.Errorf("%s: the code is %s, want ServiceUnavailableTemporary", name, failure.Code)
		}
		if !strings.Contains(failure.Reason, id) {
			t.Errorf("%s: the reason is %q, want one that names key %s", name, failure.Reason, id)
		}
		wantsAdvice := name == "in the lookup of aliases"
		if hasAdvice := strings.Contains(failure.Reason, "--map"); hasAdvice != wantsAdvice {
			t.Errorf("%s: the reason %q mentions --map: %t, want %t", name, failure.Reason, hasAdvice, wantsAdvice)
		}
	}
}
