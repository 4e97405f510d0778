package node

import (
	"context"
	"sync"
	"time"

	"meridian/cluster/base/wait"
)

const (
	// minGatherCount is the number of concurrent writes below which a node never waits for the callers of a batch.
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

// returningCallers is a follower's counterpart of forecastBatch. It counts the callers whose forwarded writes have just
// ended, and who may be about to send their next.
type returningCallers struct {
	mu       sync.Mutex
	forecast batchForecast
}

// add counts the callers of an RPC that began at start and has ended now. They are expected for half of its duration,
// so that the writes that do arrive reach the leader while it still waits.
func (r *returningCallers) add(count int, start, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Before(r.forecast.until) {
		count += r.forecast.count
	}
	delay := min(now.Sub(start), maxGatherDelay) / 2
	r.forecast = batchForecast{count: min(count, maxForwardCount), until: now.Add(delay)}
}

// take returns the forecast for the next batch, and starts a new count. The forecast is zero if few callers are
// expected.
func (r *returningCallers) take(now time.Time) batchForecast {
	r.mu.Lock()
	defer r.mu.Unlock()
	forecast := r.forecast
	if forecast.count < minGatherCount || !now.Before(forecast.until) {
		return batchForecast{}
	}
	r.forecast = batchForecast{}
	return forecast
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
