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

// deadAddress is one on which nobody listens.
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

// A region that never answers is given up soon, with what was tried; somebody is told once before.
func TestRegionThatNeverAnswers(t *testing.T) {
	addresses := []string{deadAddress(t), deadAddress(t)}
	r := testRegion(t, time.Second, addresses...)
	r.StartTimeout, r.timeouts = 300*time.Millisecond, timeouts{row: time.Hour, warning: time.Millisecond}
	told := make(chan *NoResponseError, 100)
	r.OnUnresponsive = func(e *NoResponseError) { told <- e }
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() {
			err := r.Call(t.Context(), "DescribeKey", nil, nil)
			var silent *NoResponseError
			if !errors.As(err, &silent) || silent.Waited < r.StartTimeout || !strings.Contains(err.Error(), "region cn-a did not respond") ||
				!strings.Contains(err.Error(), strings.Join(addresses, ", ")) || silent.Last != nil && !strings.Contains(err.Error(), "connection refused") {
				t.Errorf("got the error %v; want one that comes after StartTimeout and names cn-a, its addresses and "+
					"any refused connection", err)
			}
		})
	}
	calls.Wait()
	if e := <-told; e.Region != "cn-a" {
		t.Errorf(`told was %v; want Region = "cn-a"`, e)
	}
	if len(told) > 0 {
		t.Errorf("and once more: %v", <-told)
	}
}

// A region that has answered is waited for longer, and no longer than a row is.
func TestRegionThatAnswersNoMore(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 1)
	r := testRegion(t, time.Second, c.servers[0].URL)
	r.StartTimeout, r.timeouts = time.Hour, timeouts{row: time.Hour, warning: time.Hour} // however slow this machine is
	if err := r.Call(t.Context(), "DescribeKey", map[string]string{"KeyId": "alias/pay"}, nil); err != nil {
		t.Fatal(err)
	}
	c.servers[0].Close()
	r.StartTimeout, r.timeouts.row = time.Nanosecond, 200*time.Millisecond
	var silent *NoResponseError
	if err := r.Call(t.Context(), "DescribeKey", nil, nil); !errors.As(err, &silent) || silent.Waited < r.timeouts.row {
		t.Errorf("DescribeKey returned %v; want an error of type %T and silent.Waited >= %v",
			err, silent, r.timeouts.row)
	}
	r.timeouts.row = time.Hour
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond) // of a row that waited for the other region before
	defer cancel()
	r.liveness.recordFailure(errors.New("an error of before"))
	if err := r.Call(ctx, "DescribeKey", nil, nil); !errors.As(err, &silent) || silent.Last == nil {
		t.Errorf("the row's time is over: %v", err)
	}
}

// An answer that says to come later, again and again, is no answer about the request in the end either.
func TestRegionThatSaysLater(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 1)
	c.refuse = func(string, int, map[string]string) (int, string) { return 400, "Throttling.User" }
	r := testRegion(t, time.Minute, c.servers[0].URL)
	r.StartTimeout = 300 * time.Millisecond
	err := r.Call(t.Context(), "DescribeKey", nil, nil)
	if rowErr, rest := SplitRowError(err); rowErr != nil || !errors.As(rest, new(*NoResponseError)) {
		t.Errorf("SplitRowError() returned %v, %v; want an error of type *NoResponseError and no error", rowErr, rest)
	}
}

// Somebody is told of a region that does not answer for a while, once each time, and seldom.
func TestSilence(t *testing.T) {
	const word = 5 * time.Second
	begin := time.Now()
	s := &liveness{}
	tells := func(after time.Duration, want bool, again time.Duration) {
		t.Helper()
		if tell, at := s.shouldWarn(begin.Add(after), word); tell != want || at != again {
			t.Errorf("after %v: %v, and again after %v; want tell = %v and at = %v", after, tell, at, want, again)
		}
	}
	tells(word, true, 0)
	tells(word, false, 0)
	s.lastResponse = begin.Add(10 * time.Second)
	tells(12*time.Second, false, 0) // it is too early for another word
	tells(70*time.Second, true, 0)
	tells(200*time.Second, false, 0)
	s.lastResponse = begin.Add(298 * time.Second)
	tells(300*time.Second, false, 3*time.Second)
	tells(303*time.Second, true, 0)
}

// Whether the source answers is found out before anything else is done.
func TestNativeWayWithoutASource(t *testing.T) {
	to := newFakeNativeRegion(t, "cn-b", 1)
	from := testRegion(t, time.Second, deadAddress(t))
	from.StartTimeout = 100 * time.Millisecond
	_, err := NewNative(t.Context(), from, to.region(t), Mapping{})
	var silent *NoResponseError
	if !errors.As(err, &silent) || silent.Region != "cn-a" || len(to.native.calls) != 0 {
		t.Errorf("NewNative returned %v, %v; "+
			`want an error of type %T, silent.Region = "cn-a" and native.calls to be empty`,
			err, to.native.calls, silent)
	}
}
