package node

import (
	"testing"
	"testing/synctest"
	"time"
)

// If the previous batch had at least minGatherCount concurrent callers, they are likely to write again. The leader then
// delays the next batch until that many writes are queued. It waits no longer than the previous commit took, and never
// longer than maxGatherDelay.
func TestGatherWaitsForTheForecastWrites(t *testing.T) {
	const commit = 5 * time.Millisecond
	const arrival = time.Millisecond
	for _, tc := range []struct {
		name              string
		concurrent        int           // the number of callers that had a write in the previous batch
		commit            time.Duration // how long the previous commit took
		queued, returning int           // writes that are queued at the start, and writes that arrive later
		want              time.Duration // how long the next batch is expected to wait for more writes
	}{
		{"few callers", minGatherCount - 1, commit, 1, 0, 0},
		{"all callers are queued", minGatherCount, commit, minGatherCount, 0, 0},
		{"all callers return", minGatherCount, commit, 1, minGatherCount - 1, arrival},
		{"more callers return", minGatherCount, commit, 1, 3 * minGatherCount, arrival},
		{"one caller stays away", minGatherCount, commit, 1, minGatherCount - 2, commit},
		{"a slow commit", minGatherCount, time.Minute, 1, 0, maxGatherDelay},
		{"a full Raft batch is queued", 10 * maxAppendEntries, commit, maxAppendEntries, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := &writeQueue{running: true}
				add := func(count int) {
					for range count {
						q.add(newProposal(nil, time.Time{}))
					}
				}
				add(tc.queued)
				defer time.AfterFunc(arrival, func() { add(tc.returning) }).Stop()
				now := time.Now()
				q.gather(t.Context(), forecastBatch(tc.concurrent, now.Add(-tc.commit), now))
				if waited := time.Since(now); waited != tc.want {
					t.Errorf("waited %v, want %v", waited, tc.want)
				}
			})
		})
	}
}

// The leader expects more writes after a large batch, but only for maxGatherDelay. A write that arrives later must not
// be delayed.
func TestAWriteAfterABurstDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forecast := forecastBatch(maxAppendEntries, time.Now().Add(-time.Second), time.Now())
		time.Sleep(maxGatherDelay)
		start := time.Now()
		new(writeQueue).gather(t.Context(), forecast)
		if waited := time.Since(start); waited != 0 {
			t.Errorf("waited %v; want 0", waited)
		}
	})
}

// A follower forwards writes to the leader in batches, one per RPC. It delays the next batch if it expects at least
// minGatherCount callers to write soon.
//
// It expects the callers of an RPC that has just ended to write again within half of that RPC's duration, or within
// half of maxGatherDelay if that is shorter. If more RPCs end during that time, it adds their callers to the count.
func TestFollowerExpectsOnlyManyRecentCallers(t *testing.T) {
	const ms = time.Millisecond
	type rpc struct {
		writes     int
		start, end time.Duration
	}
	for name, tc := range map[string]struct {
		rpcs  []rpc         // the recent RPCs to the leader
		now   time.Duration // when the next batch is formed
		count int           // the expected number of callers to wait for, or 0 if the batch is not delayed
		until time.Duration // the expected time at which that wait ends
	}{
		"no RPC":                  {nil, 0, 0, 0},
		"too few":                 {[]rpc{{minGatherCount - 1, 0, 10 * ms}}, 10 * ms, 0, 0},
		"enough":                  {[]rpc{{minGatherCount, 0, 10 * ms}}, 14 * ms, minGatherCount, 15 * ms},
		"too long ago":            {[]rpc{{minGatherCount, 0, 10 * ms}}, 15 * ms, 0, 0},
		"RPCs that end together":  {[]rpc{{5, 0, 10 * ms}, {5, 3 * ms, 11 * ms}}, 11 * ms, 10, 15 * ms},
		"RPCs that end far apart": {[]rpc{{5, 0, 10 * ms}, {5, 10 * ms, 20 * ms}}, 20 * ms, 0, 0},
		"more than an RPC holds":  {[]rpc{{60, 0, 10 * ms}, {60, 0, 10 * ms}}, 10 * ms, maxForwardCount, 15 * ms},
		"a slow RPC":              {[]rpc{{20, 0, time.Second}}, time.Second, 20, time.Second + maxGatherDelay/2},
	} {
		base := time.Unix(1, 0)
		var r returningCallers
		for _, c := range tc.rpcs {
			r.add(c.writes, base.Add(c.start), base.Add(c.end))
		}
		got := r.take(base.Add(tc.now))
		if got.count != tc.count || tc.count > 0 && got.until.Sub(base) != tc.until {
			t.Errorf("%s: %d callers until %v; want %d until %v",
				name, got.count, got.until.Sub(base), tc.count, tc.until)
		}
		if again := r.take(base.Add(tc.now)); again.count != 0 {
			t.Errorf("%s: the following batch expects %d callers; want 0", name, again.count)
		}
	}
}
