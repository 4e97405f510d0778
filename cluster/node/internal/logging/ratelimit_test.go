package logging

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// Raft logs the same failure many times, with varying port numbers. It must appear once for each peer and cause, and
// again after repeatInterval with the number of suppressed messages. During a graceful stop, the error from the closed
// listener is dropped.
func TestRepeatedMessagesAreRateLimited(t *testing.T) {
	var out bytes.Buffer
	now, stopping := time.Unix(1000, 0), false
	logger := slog.New(slog.NewTextHandler(&out, nil))
	l := NewRaftLogger(NewRateLimited(logger, func() time.Time { return now }, func() bool { return stopping }))
	lines := func() int {
		count := strings.Count(out.String(), "\n")
		out.Reset()
		return count
	}
	fail := func(peer string, port int) {
		l.Error("failed to appendEntries to", "peer", peer, "error", fmt.Errorf("read tcp 10.0.0.1:%d: reset", port))
	}
	for port := range 50 {
		fail("n2", port)
		fail("n3", port)
	}
	if text := out.String(); strings.Contains(text, "ERROR") {
		t.Errorf("an unreachable peer is logged as an error, want a lower level: %s", text)
	}
	if got := lines(); got != 2 {
		t.Errorf("%d lines about two peers, want one each", got)
	}
	l.Error("failed to appendEntries to", "peer", "n2", "error", errors.New("no space left"))
	if lines() != 1 {
		t.Error("a message with a different cause was suppressed")
	}
	now = now.Add(repeatInterval)
	fail("n2", 1)
	if text := out.String(); !strings.Contains(text, "held_back=49") {
		t.Errorf("the log is %q; want it to count 49 suppressed messages", text)
	}
	out.Reset()
	for range 10 {
		l.Info("entering candidate state", "term", 7)
	}
	if got := lines(); got != maxInfoRepeats {
		t.Errorf("%d repeated info messages were logged, want %d", got, maxInfoRepeats)
	}
	stopping = true
	l.Error("failed to accept connection", "error", errors.New("closed"))
	if lines() != 0 {
		t.Error("an error was logged during a graceful stop")
	}
}

func TestRateLimiterTracksABoundedNumberOfMessages(t *testing.T) {
	m := &repeatLimiter{now: time.Now, seen: map[string]*repeatCount{}}
	for i := range 10 * maxTrackedMessages {
		m.allow(fmt.Sprint(i), 1)
	}
	if len(m.seen) > maxTrackedMessages {
		t.Errorf("%d lines are remembered; want at most %d", len(m.seen), maxTrackedMessages)
	}
}
