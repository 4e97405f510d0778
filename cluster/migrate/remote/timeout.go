package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"meridian/cluster/migrate"
)

// Timeouts for a region that does not respond.
const (
	// DefaultStartTimeout applies to calls before the first row and to a region that has never responded. It is short
	// because no work is in flight and the address may be wrong, yet long enough for several leader elections.
	DefaultStartTimeout = 30 * time.Second
	// rowTimeout applies once a region has responded. It bounds both calls of a row together, including long outages.
	// When it expires the run stops and can be resumed later.
	rowTimeout = 10 * time.Minute
	// stopTimeout applies after [Service.Stop]. It covers a leader election.
	stopTimeout = 3 * time.Second
	// FirstWarningDelay is how long a region may be unresponsive before the user is warned.
	FirstWarningDelay = 5 * time.Second
	// WarningInterval is the minimum time until the next warning, which also requires a response in between.
	WarningInterval = time.Minute
)

// timeouts holds a region's rowTimeout and FirstWarningDelay, so that tests can shorten them.
type timeouts struct{ row, warning time.Duration }

// errTimedOut is the cancellation cause of a call that has waited too long.
var errTimedOut = errors.New("timed out waiting for the region")

// RegionError wraps the error of a call with the id of the region that was called.
type RegionError struct {
	Region string
	Err    error
}

func (e *RegionError) Error() string { return e.Region + ": " + e.Err.Error() }

func (e *RegionError) Unwrap() error { return e.Err }

// NoResponseError means that a region did not respond in time. It never indicates a fault in the request, whatever the
// last error says.
type NoResponseError struct {
	Region    string
	Endpoints []string // the endpoints that were tried
	Waited    time.Duration
	Last      error // the last attempt's error; nil if no attempt has finished
}

// Subject names the side that did not respond.
func (e *NoResponseError) Subject() string {
	if IsExternal(e.Region) {
		return e.Region
	}
	return "region " + e.Region
}

func (e *NoResponseError) Error() string {
	text := fmt.Sprintf(
		"%s did not respond for %s; tried %s", e.Subject(), e.Waited.Round(time.Second),
		strings.Join(e.Endpoints, ", "),
	)
	if e.Last != nil {
		text += "; last error: " + e.Last.Error()
	}
	return text
}

// liveness tracks whether a region responds and when the user was last warned that it does not.
type liveness struct {
	mu           sync.Mutex
	lastResponse time.Time     // zero if the region has never responded
	lastWarning  time.Time     // zero if the user has never been warned
	lastErr      error         // of the latest attempt since the last response
	fastest      time.Duration // the shortest call so far; 0 before the first response
}

// recordResponse notes that the region has responded to a call that took the given time.
func (s *liveness) recordResponse(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastResponse = time.Now()
	s.lastErr = nil
	s.fastest = min(cmp.Or(s.fastest, took), took)
}

// isNear reports whether the region has responded as quickly as only one in the same data center can.
func (s *liveness) isNear() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fastest > 0 && s.fastest < 5*time.Millisecond
}

// recordFailure notes an attempt that got no usable response.
func (s *liveness) recordFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastErr = err
}

// status reports whether the region has ever responded, and the latest error since its last response.
func (s *liveness) status() (responded bool, last error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.lastResponse.IsZero(), s.lastErr
}

// shouldWarn reports whether to warn the user now, and if so records the warning. Otherwise it returns the time after
// which to check again, or 0 for never.
func (s *liveness) shouldWarn(now time.Time, delay time.Duration) (warn bool, again time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.lastWarning.IsZero() && (!s.lastResponse.After(s.lastWarning) || now.Sub(s.lastWarning) < WarningInterval):
		return false, 0
	case now.Sub(s.lastResponse) < delay: // other calls are getting responses
		return false, delay - now.Sub(s.lastResponse)
	}
	s.lastWarning = now
	return true, 0
}

// callWatchdog holds the timers that warn about a slow call and eventually cancel it.
type callWatchdog struct {
	region  *Service
	started time.Time
	cancel  context.CancelCauseFunc
	detach  func() bool // from Service.Stop

	mu      sync.Mutex
	timers  []*time.Timer
	stopped bool
}

// startWatchdog starts the timers for a call. The returned context is canceled when the call has waited too long. The
// caller must call stop on the watchdog.
func (s *Service) startWatchdog(ctx context.Context) (context.Context, *callWatchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &callWatchdog{region: s, started: time.Now(), cancel: cancel}
	w.after(s.timeouts.warning, w.warn)
	w.after(s.timeouts.row, func() { cancel(errTimedOut) })
	w.after(s.StartTimeout, func() {
		if responded, _ := s.liveness.status(); !responded {
			cancel(errTimedOut)
		}
	})
	w.detach = context.AfterFunc(s.stopping, func() {
		w.after(stopTimeout, func() { cancel(migrate.ErrStopped) })
	})
	return ctx, w
}

// after schedules a function, unless the watchdog has been stopped.
func (w *callWatchdog) after(pause time.Duration, do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped {
		w.timers = append(w.timers, time.AfterFunc(pause, do))
	}
}

// warn calls the region's OnUnresponsive callback if a warning is due, or schedules another check.
func (w *callWatchdog) warn() {
	warn, again := w.region.liveness.shouldWarn(time.Now(), w.region.timeouts.warning)
	switch {
	case warn && w.region.OnUnresponsive != nil:
		w.region.OnUnresponsive(w.noResponseError())
	case again > 0:
		w.after(again, w.warn)
	}
}

// noResponseError describes the wait so far.
func (w *callWatchdog) noResponseError() *NoResponseError {
	_, last := w.region.liveness.status()
	return &NoResponseError{
		Region: w.region.ID, Endpoints: w.region.endpoints, Waited: time.Since(w.started), Last: last,
	}
}

// stop cancels the timers and the call's context. It converts a timeout or an expired deadline to a [*NoResponseError],
// and wraps any other error in a [*RegionError].
func (w *callWatchdog) stop(err error) error {
	w.mu.Lock()
	w.stopped = true
	for _, timer := range w.timers {
		timer.Stop()
	}
	w.mu.Unlock()
	w.detach()
	w.cancel(nil)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errTimedOut), errors.Is(err, context.DeadlineExceeded): // the row's deadline
		return w.noResponseError()
	}
	return &RegionError{w.region.ID, err}
}
