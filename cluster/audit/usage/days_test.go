package usage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A usage report must add up two nodes' counts by day, both those on disk and those still in memory. Days(1) names only
// the top caller, and sums the others under the name "". A use that is older than the retention period is left out of
// the daily counts, but still counts as its key's last use.
func TestDaysAndLastUsesOfAllNodes(t *testing.T) {
	r := newRegion(t, 2)
	a, b := r.nodes[0], r.nodes[1]
	expired := began.Add(-(Days + 1) * day)
	a.Count(key, v1, "app", 100, expired)
	a.Count(key, v1, "app", 2, began.Add(-Days*day))
	a.Count(key, v2, "app", 1, began)
	a.Count(key, v1, "job", 4, began)
	a.Count(other, v1, "app", 7, expired)
	must.OK(t, a.runExclusive(t.Context(), a.save))
	a.Count(key, v1, "app", 1, began)
	b.Count(key, v1, "app", 1, began.Add(time.Minute))
	b.Count(key, v1, "cron", 3, began)

	today := began.Truncate(day)
	want := []DayUsage{{today.Add(-Days * day), "app", 2}, {today, "", 7}, {today, "app", 3}}
	if got := r.gather(Query{Key: &key, WithDays: true}).Days(1); !slices.Equal(got, want) {
		t.Errorf("days %v, want %v", got, want)
	}
	unused := crypto.KeyID{3}
	report := r.gather(Query{Keys: []crypto.KeyID{key, other, unused}})
	for id, want := range map[crypto.KeyID]time.Time{key: began.Add(time.Minute), other: expired, unused: {}} {
		if got := report.LastUseOfKey(id); !got.Equal(want) {
			t.Errorf("key %s was last used at %v, want %v", id, got, want)
		}
	}
}

// Each response lacks something that its query asks for: the last use of a key, or a caller's count for a day. The
// report must ignore the response, and list its node as unreachable.
func TestIncompleteResponseCountsAsUnreachable(t *testing.T) {
	days := Query{Key: &key, WithDays: true}
	for response, q := range map[string]Query{
		`{"Since":1}`:                        {Keys: []crypto.KeyID{key}},
		`{"LastUses":[1]}`:                   {Keys: []crypto.KeyID{key, other}},
		`{"Uses":[{}]}`:                      days,
		`{"Uses":[{}],"ByDay":{"Days":[1]}}`: days,
		`{"Uses":[{}],"ByDay":{"Days":[1],"Calls":[[]]}}`: days,
	} {
		report := mergeResponses(q, []node.PeerResponse{{Node: "n", Answer: []byte(response)}})
		if len(report.Unreachable) != 1 || len(report.Uses) != 0 {
			t.Errorf("the response %s to %+v was accepted; want its node reported as unreachable", response, q)
		}
	}
}

// More callers than a report can list, all with long names, use a key on every retained day. The node's response must
// be truncated and stay below 1 MiB, which the fake QueryPeers checks.
func TestDaysOfTheMostPrincipalsFitIntoAMessage(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("62,000 counters are slow under the race detector")
	}
	const calls = 999_999
	r := newRegion(t, 1)
	for i := range MaxRows + 1 {
		who := fmt.Sprintf("acs:ram::1234567890123456:user/%s%04d", strings.Repeat("x", 60), i)
		for age := range Days + 1 {
			r.nodes[0].Count(key, v1, who, calls, began.Add(-time.Duration(age)*day))
		}
	}
	report := r.gather(Query{Key: &key, WithDays: true})
	days := report.Days(0)
	if !report.Truncated || len(days) != Days+1 || days[0].Calls != MaxRows*calls {
		t.Errorf("got truncated = %v and the days %v; want a truncated report of %v days, with %v calls on the first",
			report.Truncated, days, Days+1, MaxRows*calls)
	}
	// Drop the counters, or Close would spend time on saving them.
	clear(r.nodes[0].unsaved)
}
