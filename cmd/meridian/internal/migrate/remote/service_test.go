package remote

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRateLimitSpreadsTheRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, rate := range []int{1, 9, 1000} {
			s := NewService("source")
			s.LimitRate(rate)
			batch := s.batchSize(500)
			started := time.Now()
			if err := s.AwaitRate(t.Context(), 10*rate+batch); err != nil { // the first batch does not wait
				t.Fatal(err)
			}
			if took := time.Since(started).Round(time.Millisecond); took != 10*time.Second || batch > rate {
				t.Errorf("at %d rows a second, batches of %d rows took %v; want 10s", rate, batch, took)
			}
		}
	})
}
