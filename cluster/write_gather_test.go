package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGatherWaitsForTheForecastWrites(t *testing.T) {
	const commit = 5 * time.Millisecond
	const arrival = time.Millisecond
	for _, tc := range []struct {
		name              string
		concurrent        int
		commit            time.Duration
		queued, returning int // writes that are in the queue at once, and after arrival
		want              time.Duration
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
