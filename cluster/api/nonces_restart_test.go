package api

import (
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/api/protocol"
)

// TestRequestsFromBeforeTheStart sends requests to a node that was killed and started again: what is dated before its
// start is refused for the time being, but for writes, and nothing else is.
func TestRequestsFromBeforeTheStart(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	w := requestStyle{method: http.MethodPost, v3: true}
	const behind = 4 * time.Second
	early := map[string]*http.Request{}
	for _, action := range []string{"Encrypt", "DescribeKey", "DisableKey"} {
		early[action] = h.request(w, action, params{"KeyId": key, "Plaintext": "aGVsbG8="})
	}
	h.clock.advance(behind + 400*time.Millisecond)

	cfg := h.server.cfg
	registry := prometheus.NewRegistry()
	cfg.NonceFile, cfg.Metrics = filepath.Join(t.TempDir(), "nonces"), registry
	killed, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(killed.Close)
	if err := killed.Ready(); err == nil || !strings.Contains(err.Error(), "2026-11-24T08:00:05Z") {
		t.Errorf("in the second of its start the node is ready: %v; "+
			`want an error that contains "2026-11-24T08:00:05Z"`, err)
	}
	for action, request := range early {
		r := h.send(t, killed, w, request)
		if action == "DisableKey" {
			if r.code != "" {
				t.Errorf("%s: the response is %s; want success", action, r.raw)
			}
			continue
		}
		if r.code != protocol.CodeServiceUnavailableTemporary || r.status != http.StatusServiceUnavailable || r.header.Get("Retry-After") != "5" {
			t.Errorf("%s: %d, Retry-After %q, %s; "+
				"want code ServiceUnavailableTemporary, status http.StatusServiceUnavailable and "+
				`r.header.Get("Retry-After") = "5"`, action, r.status, r.header.Get("Retry-After"), r.raw)
		}
		if !strings.Contains(r.message(), "dated 2026-11-24T08:00:00Z") || !strings.Contains(r.text("Recommend"), "Sign the request again") {
			t.Errorf("%s: the answer does not say what to do: %s", action, r.raw)
		}
	}
	if counted := countedRejections(t, registry); counted != "DescribeKey Encrypt" {
		t.Errorf(`refusals are counted for %q; want "DescribeKey Encrypt"`, counted)
	}

	r := h.send(t, killed, w, h.request(w, "DescribeKey", params{"KeyId": key}))
	if r.code != protocol.CodeServiceUnavailableTemporary || r.header.Get("Retry-After") != "1" {
		t.Errorf("a request of the second of the start: Retry-After %q, %s", r.header.Get("Retry-After"), r.raw)
	}
	h.clock.advance(600 * time.Millisecond) // the next second begins
	if err := killed.Ready(); err != nil {
		t.Errorf("the node is not ready a second later: %v", err)
	}
	if r := h.send(t, killed, w, h.request(w, "DescribeKey", params{"KeyId": key})); r.code != "" {
		t.Errorf("a request of the next second: %s; want success", r.raw)
	}
	killed.Close()
	if r := h.send(t, killed, w, h.request(w, "DescribeKey", params{"KeyId": key})); r.code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("after its nonces were written the node answers %s; want code ServiceUnavailableTemporary", r.raw)
	}
}

// TestTooManyNonces goes one past each cap on nonces: the caller is told which it was and when to come again.
func TestTooManyNonces(t *testing.T) {
	for _, tt := range []struct {
		perKey, total int
		want          string
	}{{2, 3, testAccessKey + " has too many unexpired nonces"}, {3, 2, "this node's nonce cache is nearly full"}} {
		h := newHarness(t, Limits{})
		h.server.nonces.PerKey, h.server.nonces.Total = tt.perKey, tt.total
		for range 2 {
			h.ok(t, "ListKeys", nil)
		}
		r := h.fails(t, protocol.CodeRejectedThrottling, "ListKeys", nil)
		wait, err := strconv.Atoi(r.header.Get("Retry-After"))
		if err != nil || wait < 600 || wait > 1020 {
			t.Errorf("Retry-After is %q; want about a quarter of an hour", r.header.Get("Retry-After"))
		}
		if r.status != http.StatusTooManyRequests || !strings.Contains(r.message(), tt.want) {
			t.Errorf("%d, Retry-After %q, %s; want %q", r.status, r.header.Get("Retry-After"), r.raw, tt.want)
		}
	}
}

// countedRejections names the actions for which a 503 is counted.
func countedRejections(t *testing.T, registry *prometheus.Registry) string {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var actions []string
	for _, family := range families {
		if family.GetName() != "meridian_api_requests_total" {
			continue
		}
		for _, m := range family.GetMetric() {
			if l := m.GetLabel(); l[1].GetValue() == protocol.CodeServiceUnavailableTemporary {
				actions = append(actions, l[0].GetValue())
			}
		}
	}
	return strings.Join(actions, " ")
}
