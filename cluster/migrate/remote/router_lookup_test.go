package remote

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
)

// rowsOf reads rows of JSON lines.
func rowsOf(t *testing.T, lines ...string) (rows []*rowfile.Row) {
	t.Helper()
	input := rowfile.NewJSONLines(strings.NewReader(strings.Join(lines, "\n")), rowfile.DefaultColumns)
	for range lines {
		row, err := input.Next()
		if err != nil || row.Err != nil {
			t.Fatalf("Next returned %+v, %v; want no error", row, err)
		}
		rows = append(rows, row)
	}
	return rows
}

// Mapping rules choose a destination key for each source key. The source region is asked once for a key's aliases if a
// rule matches by alias, and not at all if the rule names the key's id.
func TestSourceIsQueriedOnlyForAliases(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	for rule, asked := range map[string]int{from.key.String() + " => alias/pay": 0, "alias/* => alias/*": 1} {
		mapping, err := ParseMapping([]string{rule})
		if err != nil {
			t.Fatal(err)
		}
		clear(from.calls)
		rows := rowsOf(t, from.row(t, "1", ""), from.row(t, "2", ""))
		routes, err := newRouter(from.region(t), to.region(t), mapping).routeAll(t.Context(), rows)
		if err != nil || len(routes) != 2 {
			t.Fatalf("%s: got the routes %+v, %v; want 2", rule, routes, err)
		}
		if routes[1].rowErr != nil || routes[1].value.target != to.key.String() {
			t.Fatalf("%s: the second route is %+v, want the target %s", rule, routes[1], to.key)
		}
		if from.calls["ListAliasesByKeyId"] != asked || len(from.calls) != asked {
			t.Errorf("%s: the source got the calls %v; want %d of ListAliasesByKeyId and no others", rule, from.calls, asked)
		}
	}
}

// Three adjacent rows name each destination key, and the router must look up all keys concurrently. The fake holds back
// each lookup until all have arrived, so sequential lookups would time out.
func TestKeysAreLookedUpConcurrently(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	came, all := make(chan struct{}, migrate.DefaultParallel), make(chan struct{})
	go func() {
		for range migrate.DefaultParallel {
			<-came
		}
		close(all)
	}()
	to.override(t, "DescribeKey", func(map[string]string) any {
		came <- struct{}{}
		select {
		case <-all:
		case <-time.After(20 * time.Second):
			t.Error("the other lookups did not start while this one was pending")
		}
		return map[string]any{"KeyMetadata": map[string]string{"KeyId": to.key.String()}}
	})
	var lines []string
	for i := range 3 * migrate.DefaultParallel {
		lines = append(lines, strings.Replace(from.row(t, "x", ""), "{", fmt.Sprintf(`{"to":"alias/%d",`, i/3), 1))
	}
	if _, err := newRouter(from.region(t), to.region(t), Mapping{}).routeAll(t.Context(), rowsOf(t, lines...)); err != nil {
		t.Error(err)
	}
}

// Other batches use all the lookups that near regions get. A further lookup waits for them only if both regions are near.
func TestOnlyNearRegionsShareTheLimitOfLookups(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	rows := rowsOf(t, strings.Replace(from.row(t, "1", ""), "{", `{"to":"alias/pay",`, 1))
	for trip, mustWait := range map[time.Duration]bool{time.Millisecond: true, 40 * time.Millisecond: false} {
		r := newRouter(from.region(t), to.region(t), Mapping{})
		r.from.liveness.recordResponse(time.Millisecond)
		r.to.liveness.recordResponse(trip)
		r.to.liveness.recordResponse(time.Second) // a slow call says nothing about the distance
		if err := r.nearLookups.Acquire(t.Context(), migrate.DefaultParallel); err != nil {
			t.Fatal(err)
		}
		timeout := time.Minute
		if mustWait {
			timeout = 50 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := r.routeAll(ctx, rows)
		cancel()
		if (err != nil) != mustWait {
			t.Errorf("at %s: got the error %v; want a timeout to be %t", trip, err, mustWait)
		}
	}
}
