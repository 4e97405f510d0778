package audit

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
)

func TestOneUsersRejectionsAreSampledAndCounted(t *testing.T) {
	r := newSearchRegion(t, "a")
	n := r.node("a")
	conclude := func(who string, minor bool, count int) {
		for range count {
			record := &PendingRecord{RequestID: "r", Who: who, Minor: minor}
			n.Encode(record)
			r.must(n.Finish(record, "Code", 0))
		}
	}
	conclude("noisy", true, 900)
	conclude("noisy", false, 150)
	conclude("quiet", true, 3)
	n.Publish(t.Context())

	page, err := n.Search(t.Context(), Query{Kind: auditlog.Uses})
	r.must(err)
	lines, counted := map[string]int{}, map[string]int{}
	for _, text := range page.Records {
		var l struct {
			Event, Who string
			Counts     map[string]int
		}
		r.must(json.Unmarshal([]byte(text), &l))
		if l.Event == auditsearch.EventRequest {
			lines[l.Who]++
		}
		counted[l.Who] += l.Counts["Code"]
	}
	if lines["quiet"] != 3 || lines["noisy"] < SampleBurst+150 || counted["noisy"] < 600 || lines["noisy"]+counted["noisy"] != 1050 {
		t.Errorf("lines %v, counted %v; "+
			`want lines["quiet"] = 3, lines["noisy"] >= %v, counted["noisy"] >= 600 and `+
			`lines["noisy"]+counted["noisy"] = 1050`, lines, counted, SampleBurst+150)
	}
	if !slices.Equal(page.Sampled, []string{"noisy"}) {
		t.Errorf(`the search names %v as sampled; want {"noisy"}`, page.Sampled)
	}
}

func TestANewSearchNamesTheRecordsOfARemovedNode(t *testing.T) {
	r := newSearchRegion(t, "a", "b")
	r.write("b", auditlog.Changes, 2, 0)
	r.node("b").Publish(t.Context())
	r.remove("b")
	gone := r.finds(Query{Kind: auditlog.Changes}, nil, 1).Gaps[0]
	if gone.Why != auditsearch.GapGone || auditlog.NodeOf(gone.Stream.Chain) != "b" {
		t.Errorf("the gap is %+v", gone)
	}
	r.finds(Query{After: auditsearch.Cursor{Since: r.now().Add(time.Minute)}}, nil, 0)
}
