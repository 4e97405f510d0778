package daemon

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli/clitest"
)

// A listener shuts down while clients keep their connections busy. Each request that reaches the server must get its
// response. A request may fail only on a new connection, which the server has never accepted.
func TestShutdownMeetsNoRequest(t *testing.T) {
	bound, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var reached, completed atomic.Int64
	var draining atomic.Bool
	l := newAPIListener("http", bound, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reached.Add(1)
		if draining.Load() { // Close connections as the real API server does once it is draining.
			w.Header().Set("Connection", "close")
		}
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "ok")
	})}, nil)
	group := new(sync.WaitGroup)
	group.Go(func() {
		if err := l.serve(); err != nil {
			t.Error(err)
		}
	})
	for range 8 {
		group.Go(func() {
			c := &http.Client{Transport: &http.Transport{}}
			defer c.CloseIdleConnections()
			for {
				reused := false
				trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { reused = info.Reused }}
				ctx := httptrace.WithClientTrace(t.Context(), trace)
				req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+bound.Addr().String(), http.NoBody)
				if err != nil {
					t.Error(err)
					return
				}
				resp, err := c.Do(req)
				if err != nil {
					var op *net.OpError
					if reused && !(errors.As(err, &op) && op.Op == "dial") {
						t.Errorf("a call was cut off: %v", err)
					}
					return
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
				completed.Add(1)
				time.Sleep(time.Millisecond)
			}
		})
	}
	if !clitest.Eventually(func() bool { return completed.Load() > 100 }) {
		t.Errorf("%d calls completed before the shutdown, want more than 100", completed.Load())
	}
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	defer cancel()
	var log bytes.Buffer
	drainListeners(ctx, []*apiListener{l}, func() { draining.Store(true) }, slog.New(slog.NewTextHandler(&log, nil)))
	if log.Len() > 0 {
		t.Errorf("the drain logged %q, want nothing", &log)
	}
	group.Wait()
	if reached.Load() != completed.Load() {
		t.Errorf("%d requests reached the server, but %d got a response", reached.Load(), completed.Load())
	}
}

func TestShutdownAbortsRequestsAtItsDeadline(t *testing.T) {
	bound, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	arrived := make(chan struct{})
	l := newAPIListener("http", bound, &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-r.Context().Done() // Block until the shutdown aborts the request.
	})}, nil)
	group := new(sync.WaitGroup)
	defer group.Wait()
	group.Go(func() {
		if err := l.serve(); err != nil {
			t.Error(err)
		}
	})
	group.Go(func() {
		if resp, err := http.Get("http://" + bound.Addr().String()); err == nil {
			resp.Body.Close()
			t.Error("the hanging call got a response, want it aborted")
		}
	})
	<-arrived
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	var log bytes.Buffer
	drainListeners(ctx, []*apiListener{l}, func() {}, slog.New(slog.NewTextHandler(&log, nil)))
	want := `event=drain_incomplete listener=http error="context deadline exceeded"`
	if !strings.Contains(log.String(), want) {
		t.Errorf("the drain logged %q, want %q", &log, want)
	}
}

// A client that is told to reconnect while a listener is still open may have its new connection reset, and then cannot
// know whether its write was executed.
func TestListenersCloseBeforeClientsAreSentAway(t *testing.T) {
	var steps []string
	var listeners []*apiListener
	for _, name := range []string{"api", "http"} {
		bound := closeRecorder{onClose: func() { steps = append(steps, "close "+name) }}
		listeners = append(listeners, newAPIListener(name, bound, new(http.Server), nil))
	}
	sendClientsAway := func() { steps = append(steps, "send clients away") }

	drainListeners(t.Context(), listeners, sendClientsAway, slog.New(slog.DiscardHandler))

	want := []string{"close api", "close http", "send clients away"}
	if !slices.Equal(steps, want) {
		t.Errorf("the steps are %q, want %q", steps, want)
	}
}

// closeRecorder is a listener that only reports when it is closed.
type closeRecorder struct {
	net.Listener
	onClose func()
}

func (r closeRecorder) Close() error {
	r.onClose()
	return nil
}
