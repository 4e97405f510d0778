package oidc

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/base/fairshare"
)

// startEarlyPolls starts the scheduler of early polls, which fetch an issuer's keys when a token names an unknown key.
// Each poll takes the time given for its issuer, and fails for the issuer "broken". The second result counts the polls.
func startEarlyPolls(t *testing.T, durations map[string]time.Duration) (*earlyPolls, *atomic.Int32) {
	count := new(atomic.Int32)
	e := newEarlyPolls(func(ctx context.Context, id string) bool {
		count.Add(1)
		select {
		case <-time.After(durations[id]):
		case <-ctx.Done():
		}
		return id != "broken"
	})
	var running sync.WaitGroup
	running.Go(func() { e.run(t.Context()) })
	t.Cleanup(running.Wait)
	return e, count
}

// If a caller's OIDC token names an unknown signing key, the caller waits until the issuer's keys are fetched (polled)
// again. Only a poll that begins after the caller's request counts, and polls of one issuer are at least minPause
// apart. The wait fails if the poll fails, or if the wait exceeds maxPollWait.
func TestCallersWaitForTheNextPermittedPollOfTheirIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := startEarlyPolls(t, map[string]time.Duration{"slow": time.Second, "hung": time.Hour})
		// check calls e.await with the given issuer ids. The call must take exactly wantWait, and return the wanted
		// result.
		check := func(want bool, wantWait time.Duration, ids ...string) {
			t.Helper()
			start := time.Now()
			if got := e.await(t.Context(), "caller", ids); got != want || time.Since(start) != wantWait {
				t.Errorf("%v: got %t after %v, want %t after %v", ids, got, time.Since(start), want, wantWait)
			}
		}
		check(false, maxPollWait, "hung")
		check(true, 0, "fast")
		check(true, minPause, "fast")        // This issuer has just been polled.
		check(false, 0, "broken", "another") // One of the two polls fails.

		e.request([]string{"slow"})
		synctest.Wait()
		// A poll of the issuer's keys is in progress. It began before this call, so it may have missed the key that the
		// caller needs. The caller must wait for the next poll.
		check(true, minPause+time.Second, "slow")
	})
}

// A request may wait while the node fetches (polls) an OIDC issuer's signing keys, but at most maxPollWaiters requests
// may wait at once. One client sends twice that many. It must not get all the slots, so that another client is still
// served. All waiting requests must share one poll.
func TestFloodSharesOnePollAndLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, polls := startEarlyPolls(t, nil)
		ids := []string{"ci"}
		e.await(t.Context(), "first", ids) // After this first poll, requests must wait minPause for the second.
		var callers sync.WaitGroup
		var served atomic.Int32
		call := func(owner fairshare.Owner) {
			callers.Go(func() {
				if e.await(t.Context(), owner, ids) {
					served.Add(1)
				}
			})
		}
		for range 2 * maxPollWaiters {
			call("flood")
		}
		synctest.Wait()
		waiting := e.waiters.Used()
		call("another")
		callers.Wait()
		if waiting >= maxPollWaiters {
			t.Errorf("%d requests of the flood were waiting, want fewer than %d", waiting, maxPollWaiters)
		}
		if got := int(served.Load()); got != waiting+1 {
			t.Errorf("%d callers were served, want the %d that waited and the other client", got, waiting)
		}
		if got := polls.Load(); got != 2 {
			t.Errorf("the issuer was polled %d times, want 2", got)
		}
		if got := e.waiters.Used(); got != 0 {
			t.Errorf("%d callers still wait, want none", got)
		}
	})
}

func TestCallersDoNotWaitForAPollDuringAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := newEarlyPolls(func(context.Context, string) bool { return true })
		time.AfterFunc(time.Second, polls.drain)
		start := time.Now()
		if polls.await(t.Context(), "client", []string{"issuer"}) || time.Since(start) != time.Second {
			t.Errorf("the wait has succeeded, or has taken %v; want a failure after 1s", time.Since(start))
		}
	})
}
