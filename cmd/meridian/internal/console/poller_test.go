package console

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cmd/meridian/internal/regionstatus"
)

// delayedRegion is a poller whose fetches take a chosen time. To tell the reports apart, it puts the number of the
// fetch into the leader's name.
type delayedRegion struct {
	poller
	delay   atomic.Int64
	fetches atomic.Int64
}

func newDelayedRegion(ctx context.Context) *delayedRegion {
	r := new(delayedRegion)
	r.wait = regionWait
	r.fetch = func() (report regionReport) {
		report.Status.Leader = strconv.FormatInt(r.fetches.Add(1), 10)
		select {
		case <-time.After(time.Duration(r.delay.Load())):
		case <-ctx.Done():
		}
		return report
	}
	return r
}

// A page waits at most regionWait for a region's status report. If the fetch takes longer, the region is marked as
// slow, and later pages show that fetch's result for up to maxReportAge.
//
// Each step loads the page once. Its fields are a name, how long to sleep first, how long new fetches take, the number
// of the fetch whose result must be shown ("" for none), and whether the region must be marked as slow.
func TestOverviewDoesNotWaitForASlowRegion(t *testing.T) {
	const quick = regionWait - time.Nanosecond
	const hanging = 20 * time.Second
	const rest = hanging - regionWait // how long a hanging fetch goes on after the page has stopped waiting
	synctest.Test(t, func(t *testing.T) {
		r := newDelayedRegion(t.Context())
		for _, step := range []struct {
			name         string
			pause, delay time.Duration
			report       string
			slow         bool
		}{
			{"a quick report is shown", 0, quick, "1", false},
			{"a quick report is not reused", 0, hanging, "", true},
			{"a running fetch is not repeated", 0, hanging, "", true},
			// When this page stops waiting, the result of fetch 2 is exactly maxReportAge old.
			{"a slow report is shown later", rest - regionWait + maxReportAge - regionWait, hanging, "2", true},
			// When this page stops waiting, the result of fetch 3 is a nanosecond too old.
			{"an old report is not shown", rest + maxReportAge - regionWait + time.Nanosecond, hanging, "", true},
			{"the region is back", hanging, 0, "5", false},
			{"a quick report replaces a slow one", 0, hanging, "", true},
		} {
			time.Sleep(step.pause)
			r.delay.Store(int64(step.delay))
			start := time.Now()
			got := r.report(t.Context())
			if got.Status.Leader != step.report || got.Slow != step.slow {
				t.Errorf("%s: got report %q, slow: %v; want report %q, slow: %v",
					step.name, got.Status.Leader, got.Slow, step.report, step.slow)
			}
			if waited := time.Since(start); waited != min(step.delay, regionWait) {
				t.Errorf("%s: the page waited %v, want %v", step.name, waited, min(step.delay, regionWait))
			}
		}
	})
}

func TestConcurrentOverviewsShareTheirCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDelayedRegion(t.Context())
		r.delay.Store(int64(2 * time.Second))
		var pages sync.WaitGroup
		for range 3 {
			pages.Go(func() {
				if got := r.report(t.Context()); got.Status.Leader != "1" || got.Slow {
					t.Errorf("got report %q, slow: %v; want report 1, not slow", got.Status.Leader, got.Slow)
				}
			})
		}
		pages.Wait()
	})
}

// Region b responds slowly, so the console's map of regions has only its last status report. Each case gives the state
// in that report ("" if there is no report yet), and the health that the map must show. The line between the regions
// must be drawn as faulty unless that state is OK.
func TestSlowRegionIsNeverShownAsHealthy(t *testing.T) {
	for state, want := range map[string]health{
		"":                            awaited,
		regionstatus.StateOK:          {"Slow to respond", "warn"},
		regionstatus.StateUnavailable: unavailable,
	} {
		slow := trusting("b")
		slow.Slow = true
		slow.Status.State = state
		if state == "" {
			slow.Time = time.Time{}
		}
		m := drawRegions([]regionOverview{trusting("a", "b"), slow}, wideLayout)
		if got := m.Boxes[1].Health; got != want {
			t.Errorf("a slow region in state %q is shown as %v; want %v", state, got, want)
		}
		if got := m.Links[0].Troubled; got != (state != regionstatus.StateOK) {
			t.Errorf("the link to a slow region in state %q has problems: %v", state, got)
		}
	}
}

func TestRegionThatRejectsTheAccessKeyIsCalledOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetches := 0
		p := poller{wait: regionWait, fetch: func() regionReport {
			fetches++
			return regionReport{StatusFailure: &failure{Rejected: true}}
		}}
		for range 12 {
			p.report(t.Context())
			time.Sleep(10 * time.Second)
		}
		if fetches != 2 {
			t.Errorf("the region was called %d times in two minutes, want 2", fetches)
		}
	})
}
