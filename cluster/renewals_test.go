package cluster

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/nodeerr"
)

func TestRenewalsAreCountedAndTheFirstFailureOfARowIsLogged(t *testing.T) {
	var lines bytes.Buffer
	n := &Node{log: slog.New(slog.NewTextHandler(&lines, nil))}
	n.life.Init(nil)
	n.status.node = n
	n.metrics = newMetrics(n)
	l := &leases{node: n}
	gone := errors.New("nobody there")
	for _, answer := range []*clusterpb.RenewResponse{nil, nil, {Granted: true}, {}, nil} {
		if answer == nil {
			l.recordRenewal(PeerStatus{ID: "b", Address: "b:1"}, nil, gone)
		} else {
			l.recordRenewal(PeerStatus{ID: "b"}, answer, nil)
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
		t.Errorf(`it says %v; want *text to start with "b at b:1 does not respond"`, text)
	}
	if got := strings.Count(lines.String(), "nobody there"); got != 2 {
		t.Errorf("%d lines, want one a row:\n%s", got, &lines)
	}
}

func TestPassingErrorsAreNoFaults(t *testing.T) {
	if nodeerr.IsTransient(errors.New("the disk is on fire")) {
		t.Error("any error is explained by an election")
	}
	if !nodeerr.IsTransient(errors.Join(nodeerr.ErrNotLeader)) || !nodeerr.IsTransient(nodeerr.ErrNotRunning) {
		t.Error("an election is a fault")
	}
}
