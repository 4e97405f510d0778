package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node/settings"
	"meridian/store/storetest/tier"
)

// longestPause calls each of the nodes ten times a second while a fault lasts. It returns the longest time for which the
// calls at one node waited or failed.
func (r *liveRegion) longestPause(nodes []int, call func(ctx context.Context, node int) error) time.Duration {
	ctx := within(r.t, majorityWrites)
	end := time.Now().Add(8 * time.Second)
	longest := make([]time.Duration, r.Len())
	var callers sync.WaitGroup
	for _, i := range nodes {
		callers.Go(func() {
			for time.Now().Before(end) {
				began := time.Now()
				for call(ctx, i) != nil && ctx.Err() == nil {
					time.Sleep(100 * time.Millisecond)
				}
				longest[i] = max(longest[i], time.Since(began))
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	callers.Wait()
	return slices.Max(longest)
}

// After each network fault, calls may pause only as long as docs/design/consistency.md states. Where that document says
// "about 5 s", the test allows 6 s. Each split vote in an election extends the limit by two heartbeat timeouts.
func TestPausesAfterNetworkFaults(t *testing.T) {
	for _, c := range []struct {
		fault string
		limit time.Duration
		pause func(r *liveRegion) time.Duration
	}{
		{"the leader's port is closed", 6 * time.Second, func(r *liveRegion) time.Duration {
			r.BlockInbound(r.leader)
			return r.longestPause(r.followers, r.read)
		}},
		{"connections are dropped", 2 * time.Second, func(r *liveRegion) time.Duration {
			for _, i := range r.all() {
				r.DropConnections(i)
			}
			return r.longestPause(r.all(), r.read)
		}},
		{"a follower is cut off", 2600 * time.Millisecond, func(r *liveRegion) time.Duration {
			r.Cut(r.followers[0])
			write := func(ctx context.Context, i int) error { return r.write(ctx, i, "small") }
			return r.longestPause([]int{r.leader, r.followers[1]}, write)
		}},
	} {
		for round := range tier.Size(1, 8) {
			runSimulated(t, fmt.Sprint(c.fault, "/", round), func(t *testing.T) {
				r := newLiveRegion(t, 3)
				// Each repetition starts the fault 53 ms later, to hit another point between two lease renewals.
				time.Sleep(5*time.Second + time.Duration(round)*53*time.Millisecond)
				term := r.term(r.leader)
				pause := c.pause(r)
				splitVotes := max(r.term(r.followers[1])-term, 1) - 1
				limit := c.limit + time.Duration(splitVotes)*2*settings.DefaultTiming().Heartbeat
				if pause > limit {
					t.Errorf("calls paused for %v with %d split votes, want at most %v", pause, splitVotes, limit)
				}
			})
		}
	}
}
