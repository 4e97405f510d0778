package node

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/nodeerr"
)

// Five lease renewals end in this order: failed, failed, granted, denied, failed. The metric must count each, and the
// log must have one message for each of the two series of failures.
func TestRenewalsAreCountedAndOnlyTheFirstOfConsecutiveFailuresIsLogged(t *testing.T) {
	var lines bytes.Buffer
	n := &Node{log: slog.New(slog.NewTextHandler(&lines, nil))}
	n.life.Init(nil)
	n.status.node = n
	n.metrics = newMetrics(n)
	l := &leases{node: n}
	gone := errors.New("nobody there")
	for _, response := range []*clusterpb.RenewResponse{nil, nil, {Granted: true}, {}, nil} {
		if response == nil {
			l.recordRenewal(PeerStatus{ID: "b", Address: "b:1"}, nil, gone)
		} else {
			l.recordRenewal(PeerStatus{ID: "b"}, response, nil)
		}
	}
	counts := prometheus.NewRegistry()
	counts.MustRegister(n.metrics.renewals)
	families, err := counts.Gather()
	if err != nil {
		t.Fatal(err)
	}
	counted := make(map[string]float64)
	for _, m := range families[0].Metric {
		counted[m.Label[0].GetValue()] = m.Counter.GetValue()
	}
	for outcome, want := range map[string]float64{renewalGranted: 1, renewalDenied: 1, renewalFailed: 3} {
		if counted[outcome] != want {
			t.Errorf("%s: %v, want %v", outcome, counted[outcome], want)
		}
	}
	if text := l.renewalError.Load(); text == nil || !strings.HasPrefix(*text, "b at b:1 does not respond") {
		t.Errorf("the recorded error is %v; want one that says that b at b:1 does not respond", text)
	}
	if got := strings.Count(lines.String(), "nobody there"); got != 2 {
		t.Errorf("the error was logged %d times, want 2, once for each series of failures:\n%s", got, &lines)
	}
}

func TestOnlyErrorsOfLeaderChangesAreTransient(t *testing.T) {
	if nodeerr.IsTransient(errors.New("the disk is on fire")) {
		t.Error("an arbitrary error counts as transient")
	}
	if !nodeerr.IsTransient(errors.Join(nodeerr.ErrNotLeader)) || !nodeerr.IsTransient(nodeerr.ErrNotRunning) {
		t.Error("ErrNotLeader or ErrNotRunning does not count as transient")
	}
}
