package kms

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api/client"
)

// A command waits for a busy region as it is asked to, for some seconds, and for nothing else.
func TestThrottledCallsWait(t *testing.T) {
	busy, refused := &client.Error{Status: 429, Code: "Rejected.Throttling"}, &client.Error{Status: 400, Code: "InvalidParameter"}
	for _, c := range []struct {
		answers []error // the last one goes on
		calls   int
		took    time.Duration
	}{
		{[]error{nil}, 1, 0}, {[]error{refused}, 1, 0}, {[]error{busy, busy, nil}, 3, 2 * time.Second}, {[]error{busy, refused}, 2, time.Second},
		{[]error{busy}, maxThrottledAttempts, (maxThrottledAttempts - 1) * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, calls := time.Now(), 0
			resp, err := (&Client{Retry: true}).retryThrottled(t.Context(), func() (client.Response, error) {
				calls++
				return client.Response{Node: "n"}, c.answers[min(calls, len(c.answers))-1]
			})
			if want := c.answers[len(c.answers)-1]; !errors.Is(err, want) || calls != c.calls || time.Since(began) != c.took || err == nil && resp.Node != "n" {
				t.Errorf("%v: %d calls in %s, %v", c.answers, calls, time.Since(began), err)
			}
		})
	}
}
