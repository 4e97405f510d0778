package remote

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// deadAddress returns the URL of a closed port on loopback.
func deadAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return "http://" + l.Addr().String()
}

// Calls to a region that has never responded fail after StartTimeout, with an error that lists the addresses tried.
// Concurrent calls cause only one warning.
func TestUnreachableRegionFailsAfterTheStartTimeout(t *testing.T) {
	addresses := []string{deadAddress(t), deadAddress(t)}
	r := testRegion(t, time.Second, addresses...)
	r.StartTimeout, r.timeouts = 300*time.Millisecond, timeouts{row: time.Hour, warning: time.Millisecond}
	warnings := make(chan *NoResponseError, 100)
	r.OnUnresponsive = func(e *NoResponseError) { warnings <- e }
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() {
			err := r.Call(t.Context(), "DescribeKey", nil, nil)
			var noResponse *NoResponseError
			if !errors.As(err, &noResponse) || noResponse.Waited < r.StartTimeout {
				t.Errorf("got %v, want a NoResponseError after at least %v", err, r.StartTimeout)
				return
			}
			parts := []string{"region cn-a did not respond", strings.Join(addresses, ", ")}
			if noResponse.Last != nil {
				parts = append(parts, "connection refused")
			}
			for _, part := range parts {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("the error is %q, want it to contain %q", err, part)
				}
			}
		})
	}
	calls.Wait()
	if e := <-warnings; e.Region != "cn-a" {
		t.Errorf(`the warning is %v, want one about cn-a`, e)
	}
	if len(warnings) > 0 {
		t.Errorf("got a second warning: %v", <-warnings)
	}
}

// StartTimeout applies only until a region's first response. If the region goes down after that, calls are retried for
// the longer time that each row is allowed (timeouts.row).
func TestRegionThatStopsRespondingGetsTheRowTimeout(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 1)
	r := testRegion(t, time.Second, c.servers[0].URL)
	// These timeouts are long enough for the first call to succeed on any machine.
	r.StartTimeout, r.timeouts = time.Hour, timeouts{row: time.Hour, warning: time.Hour}
	if err := r.Call(t.Context(), "DescribeKey", map[string]string{"KeyId": "alias/pay"}, nil); err != nil {
		t.Fatal(err)
	}
	c.servers[0].Close()
	r.StartTimeout, r.timeouts.row = time.Nanosecond, 200*time.Millisecond
	var noResponse *NoResponseError
	if err := r.Call(t.Context(), "DescribeKey", nil, nil); !errors.As(err, &noResponse) || noResponse.Waited < r.timeouts.row {
		t.Errorf("got %v, want a NoResponseError after at least %v", err, r.timeouts.row)
	}
	// If the caller's deadline comes first, the error is still a NoResponseError, and includes the last failure.
	r.timeouts.row = time.Hour
	// A row's timeout covers the calls to both regions. This short deadline simulates that the other region has used up
	// most of that time.
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	r.liveness.recordFailure(errors.New("an error of before"))
	if err := r.Call(ctx, "DescribeKey", nil, nil); !errors.As(err, &noResponse) || noResponse.Last == nil {
		t.Errorf("after the row's deadline: got %v, want a NoResponseError with the last failure", err)
	}
}

// A region that throttles every call counts as unresponsive. The throttling is not recorded as the row's failure.
func TestEndlessThrottlingIsAnOutage(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 1)
	c.reject = func(string, int, map[string]string) (int, string) { return 400, "Throttling.User" }
	r := testRegion(t, time.Minute, c.servers[0].URL)
	r.StartTimeout = 300 * time.Millisecond
	err := r.Call(t.Context(), "DescribeKey", nil, nil)
	if rowErr, rest := SplitRowError(err); rowErr != nil || !errors.As(rest, new(*NoResponseError)) {
		t.Errorf("SplitRowError() returned %v, %v; want no row error, and a NoResponseError", rowErr, rest)
	}
}

// An unresponsive region causes one warning per outage, after a delay, and at most one per WarningInterval.
func TestOutageWarningsAreRateLimited(t *testing.T) {
	const delay = 5 * time.Second
	begin := time.Now()
	s := &liveness{}
	// The function check calls shouldWarn at the given time since the start. Its parameter wantRecheck is the expected
	// wait until shouldWarn should be called again, or 0 for none.
	check := func(at time.Duration, wantWarning bool, wantRecheck time.Duration) {
		t.Helper()
		if warns, recheck := s.shouldWarn(begin.Add(at), delay); warns != wantWarning || recheck != wantRecheck {
			t.Errorf("at %v: warning %t, next check in %v; want %t and %v", at, warns, recheck, wantWarning, wantRecheck)
		}
	}
	check(delay, true, 0)
	check(delay, false, 0)
	s.lastResponse = begin.Add(10 * time.Second)
	check(12*time.Second, false, 0) // too soon after the first warning
	check(70*time.Second, true, 0)
	check(200*time.Second, false, 0) // still the same outage
	s.lastResponse = begin.Add(298 * time.Second)
	check(300*time.Second, false, 3*time.Second) // a new outage, 2 s old; the warning is due after 5 s
	check(303*time.Second, true, 0)
}

// NewNative sets up a migration between two Meridian regions, and contacts the source first. If the source is
// unreachable, it must not call the destination.
func TestNativeMethodWithAnUnreachableSource(t *testing.T) {
	to := newFakeNativeRegion(t, "cn-b", 1)
	from := testRegion(t, time.Second, deadAddress(t))
	from.StartTimeout = 100 * time.Millisecond
	_, err := NewNative(t.Context(), from, to.region(t), Mapping{})
	var noResponse *NoResponseError
	if !errors.As(err, &noResponse) || noResponse.Region != "cn-a" || len(to.native.calls) != 0 {
		t.Errorf("got %v after the calls %v to the destination; want a NoResponseError for cn-a, and no calls",
			err, to.native.calls)
	}
}
