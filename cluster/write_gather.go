package cluster

import (
	"context"
	"time"

	"meridian/cluster/wait"
)

const (
	// minGatherCount is the number of concurrent writes below which the leader never delays a batch.
	minGatherCount = 8
	// maxGatherDelay limits the delay of a batch, however slow the previous commit was.
	maxGatherDelay = 20 * time.Millisecond
)

// batchForecast says how many writes the leader expects for its next batch, and until when it waits for them.
//
// A busy caller sends its next write as soon as it gets a response. If the leader began each batch immediately, the
// callers of the previous batch would just miss it, and every fsync would serve only half of the callers.
type batchForecast struct {
	count int
	until time.Time
}

// forecastBatch returns the forecast after a commit that began at start and has ended now. concurrent is the number of
// writes that it committed, plus those that arrived meanwhile. The wait is never longer than that commit took.
func forecastBatch(concurrent int, start, now time.Time) batchForecast {
	if concurrent < minGatherCount {
		return batchForecast{}
	}
	return batchForecast{
		count: min(concurrent, maxAppendEntries),
		until: now.Add(min(now.Sub(start), maxGatherDelay)),
	}
}

// gather waits until the queue holds as many proposals as forecast, the forecast expires, or ctx is done.
func (q *writeQueue) gather(ctx context.Context, forecast batchForecast) {
	q.mu.Lock()
	delay := time.Until(forecast.until)
	if len(q.waiting) >= forecast.count || delay <= 0 {
		q.mu.Unlock()
		return
	}
	gathered := make(chan struct{})
	q.gathering = gathering{forecast.count, gathered}
	q.mu.Unlock()
	_ = wait.Sleep(ctx, delay, gathered) // if the node has closed, the commit reports that to the callers
}

// gathering is the latest wait of gather. add closes done when the queue has reached count proposals.
type gathering struct {
	count int
	done  chan struct{}
}

// length returns the number of proposals that are waiting.
func (q *writeQueue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}
