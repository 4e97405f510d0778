package migrate

import (
	"context"
	"sync"
	"time"
)

// adaptiveLimiter limits the number of batches in flight. The limit is halved when a region throttles a call. While no
// region throttles, it grows by a sixteenth of the maximum. It changes at most once a second, so that calls already in
// flight do not lower it twice.
type adaptiveLimiter struct {
	maxLimit int
	regions  []TrafficSource
	freed    chan struct{} // signals that a slot may have become free

	mu            sync.Mutex
	limit         int
	running       int
	lastThrottled int64     // the regions' throttle count at the last change
	changed       time.Time // when the limit last changed
}

// adaptInterval is the minimum time between two changes of the limit.
const adaptInterval = time.Second

func newAdaptiveLimiter(maxLimit int, regions []TrafficSource) *adaptiveLimiter {
	p := &adaptiveLimiter{maxLimit: maxLimit, regions: regions, freed: make(chan struct{}, 1), limit: maxLimit}
	p.lastThrottled = p.countThrottled()
	return p
}

// countThrottled returns how many calls the regions have throttled in total.
func (p *adaptiveLimiter) countThrottled() (times int64) {
	for _, r := range p.regions {
		times += r.Traffic().Throttled
	}
	return times
}

// acquire waits for a slot, or until ctx is done.
func (p *adaptiveLimiter) acquire(ctx context.Context) error {
	ticker := time.NewTicker(adaptInterval)
	defer ticker.Stop()
	for {
		if p.tryAcquire() {
			return nil
		}
		select {
		case <-p.freed:
		case <-ticker.C: // the limit may have grown meanwhile
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryAcquire adapts the limit and then takes a slot if one is free.
func (p *adaptiveLimiter) tryAcquire() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.adapt(time.Now())
	if p.running >= p.limit {
		return false
	}
	p.running++
	return true
}

// release frees a slot.
func (p *adaptiveLimiter) release() {
	p.mu.Lock()
	p.running--
	p.mu.Unlock()
	select {
	case p.freed <- struct{}{}:
	default:
	}
}

// adapt halves or raises the limit, unless it changed within the last adaptInterval. The caller holds mu.
func (p *adaptiveLimiter) adapt(now time.Time) {
	if now.Sub(p.changed) < adaptInterval {
		return
	}
	throttled := p.countThrottled()
	switch {
	case throttled > p.lastThrottled:
		p.limit = max(p.limit/2, 1)
	case p.limit < p.maxLimit:
		p.limit = min(p.limit+max(p.maxLimit/16, 1), p.maxLimit)
	default:
		return // no change, so the next throttled call takes effect immediately
	}
	p.lastThrottled = throttled
	p.changed = now
}
