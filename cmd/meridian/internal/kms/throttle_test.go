package kms

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api/client"
)

// A throttled call is retried every second, a limited number of times. Other errors are not retried.
func TestThrottledCallsAreRetried(t *testing.T) {
	throttled := &client.Error{Status: 429, Code: "Rejected.Throttling"}
	invalid := &client.Error{Status: 400, Code: "InvalidParameter"}
	for _, c := range []struct {
		results []error // the last one repeats
		calls   int
		took    time.Duration
	}{
		{[]error{nil}, 1, 0},
		{[]error{invalid}, 1, 0},
		{[]error{throttled, throttled, nil}, 3, 2 * time.Second},
		{[]error{throttled, invalid}, 2, time.Second},
		{[]error{throttled}, maxThrottledAttempts, (maxThrottledAttempts - 1) * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			calls := 0
			resp, err := (&Client{Retry: true}).retryThrottled(t.Context(), func() (client.Response, error) {
				calls++
				return client.Response{Node: "n"}, c.results[min(calls, len(c.results))-1]
			})
			if want := c.results[len(c.results)-1]; !errors.Is(err, want) {
				t.Errorf("%v: got the error %v, want %v", c.results, err, want)
			}
			if took := time.Since(began); calls != c.calls || took != c.took {
				t.Errorf("%v: got %d calls in %s, want %d in %s", c.results, calls, took, c.calls, c.took)
			}
			if err == nil && resp.Node != "n" {
				t.Errorf("%v: the response is from node %q, want n", c.results, resp.Node)
			}
		})
	}
}

// Thirty-two calls share a limit of one call a second, so the last needs more than maxThrottledAttempts attempts.
func TestConcurrentCallsDoNotUseUpEachOthersAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{Retry: true, Successes: new(atomic.Uint64)}
		var lastAdmitted atomic.Int64
		call := func() (client.Response, error) {
			if now := time.Now().Unix(); lastAdmitted.Swap(now) == now {
				return client.Response{}, &client.Error{Status: 429}
			}
			return client.Response{}, nil
		}
		var calls sync.WaitGroup
		for i := range 32 {
			calls.Go(func() {
				if _, err := c.retryThrottled(t.Context(), call); err != nil {
					t.Errorf("call %d failed: %v", i, err)
				}
			})
		}
		calls.Wait()
	})
}
