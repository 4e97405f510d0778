package console

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
)

const (
	// regionWait is how long the overview waits for a region. It exceeds the two seconds that a node waits for a member
	// that hangs.
	regionWait = 3 * time.Second
	// maxReportAge is how long a slow region's report may be shown. It exceeds the longest refresh interval plus
	// pageTimeout, so that a page that refreshes always has a report.
	maxReportAge = 3 * time.Minute
	// rejectionPause is how long a region that has rejected the access key is not called, to spare its audit log.
	rejectionPause = time.Minute
)

// poller gets the reports of one region for the overview. Finding out that a region hangs takes several timeouts, so
// the calls continue after the page has stopped waiting, and a later page shows their result.
type poller struct {
	fetch func() regionReport
	wait  time.Duration
	calls singleflight.Group
	slow  atomic.Pointer[regionReport] // the last report, if it took at least as long as wait
	last  regionReport                 // only poll uses it
}

// report returns within p.wait. If the region has not responded by then, the result has Slow set, and is either
// an earlier slow report or empty. An earlier report that was quick is never reused, because the region may have failed
// since.
func (p *poller) report(ctx context.Context) regionReport {
	select {
	case call := <-p.calls.DoChan("", func() (any, error) { return p.poll(), nil }):
		return call.Val.(regionReport)
	case <-time.After(p.wait):
	case <-ctx.Done():
	}
	var report regionReport
	if last := p.slow.Load(); last != nil && time.Since(last.Time) <= maxReportAge {
		report = *last
	}
	report.Slow = true
	return report
}

func (p *poller) poll() regionReport {
	if f := p.last.StatusFailure; f != nil && f.Rejected && time.Since(p.last.Time) < rejectionPause {
		return p.last
	}
	start := time.Now()
	report := p.fetch()
	report.Time = time.Now()
	p.last = report
	if report.Time.Sub(start) >= p.wait {
		p.slow.Store(&report)
	} else {
		p.slow.Store(nil)
	}
	return report
}
