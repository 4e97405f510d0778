package api

import (
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/protocol"
)

// A node that restarts after a crash has lost its cache of used nonces, so it cannot detect replays. It therefore
// returns a retryable error for requests that were signed up to the second of its start. Writes are exempt, because
// their nonces are in the replicated state.
func TestRestartedNodeRejectsReadsFromBeforeItsStart(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	style := requestStyle{method: http.MethodPost, v3: true}

	// Three requests are signed at 08:00:00, and the node restarts at 08:00:04.4.
	const behind = 4 * time.Second
	early := map[string]*http.Request{}
	for _, action := range []string{"Encrypt", "DescribeKey", "DisableKey"} {
		early[action] = h.request(style, action, params{"KeyId": key, "Plaintext": "aGVsbG8="})
	}
	h.clock.advance(behind + 400*time.Millisecond)

	// The nonce file does not exist, as after a crash. So the node accepts only reads that are dated 08:00:05 or later.
	cfg := h.server.cfg
	registry := prometheus.NewRegistry()
	cfg.NonceFile = filepath.Join(t.TempDir(), "nonces")
	cfg.Metrics = registry
	restarted, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(restarted.Close)
	if err := restarted.Ready(); err == nil || !strings.Contains(err.Error(), "2026-11-24T08:00:05Z") {
		t.Errorf("in the second of its start, Ready returned %v; want an error that names 2026-11-24T08:00:05Z", err)
	}
	for action, request := range early {
		r := h.send(t, restarted, style, request)
		if action == "DisableKey" {
			if r.code != "" {
				t.Errorf("%s: the response is %s; want success", action, r.raw)
			}
			continue
		}
		if r.code != protocol.CodeServiceUnavailableTemporary || r.header.Get("Retry-After") != "5" {
			t.Errorf("%s: got %s with Retry-After %q; want ServiceUnavailableTemporary and 5",
				action, r.raw, r.header.Get("Retry-After"))
		}
		r.statusIs(t, http.StatusServiceUnavailable)
		r.messageContains(t, "dated 2026-11-24T08:00:00Z")
		if got := r.text("Recommend"); !strings.Contains(got, "Sign the request again") {
			t.Errorf(`%s: the error recommends %q; want "Sign the request again"`, action, got)
		}
	}
	if actions := countedRejections(t, registry); actions != "DescribeKey Encrypt" {
		t.Errorf("the metrics count rejections of %q; want DescribeKey and Encrypt", actions)
	}

	// A new request is dated 08:00:04, the second in which the node started, so it is rejected too.
	r := h.send(t, restarted, style, h.request(style, "DescribeKey", params{"KeyId": key}))
	if r.code != protocol.CodeServiceUnavailableTemporary || r.header.Get("Retry-After") != "1" {
		t.Errorf("a request from the second of the start got %s with Retry-After %q; want ServiceUnavailableTemporary and 1",
			r.raw, r.header.Get("Retry-After"))
	}
	h.clock.advance(600 * time.Millisecond) // the next second begins
	if err := restarted.Ready(); err != nil {
		t.Errorf("the node is not ready a second later: %v", err)
	}
	if r := h.send(t, restarted, style, h.request(style, "DescribeKey", params{"KeyId": key})); r.code != "" {
		t.Errorf("a request from the next second got %s; want success", r.raw)
	}

	// Close saves the used nonces to a file. After that the node must reject requests, because it could not add their
	// nonces to the file.
	restarted.Close()
	r = h.send(t, restarted, style, h.request(style, "DescribeKey", params{"KeyId": key}))
	if r.code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("after the node has saved its nonces, a request got %s; want ServiceUnavailableTemporary", r.raw)
	}
}

// Two requests fill the replay cache, either for their access key or for the whole node. The third gets a 429 that says
// which limit it has reached, with a Retry-After of about the time until the nonces expire.
func TestNonceLimitErrorNamesTheLimitAndWhenToRetry(t *testing.T) {
	for _, tt := range []struct {
		perKey, total int
		want          string
	}{{2, 3, testAccessKey + " has too many unexpired nonces"}, {3, 2, "this node's nonce cache is nearly full"}} {
		h := newHarness(t, Limits{})
		h.server.nonces.PerKey = tt.perKey
		h.server.nonces.Total = tt.total
		for range 2 {
			h.ok(t, "ListKeys", nil)
		}
		r := h.fails(t, protocol.CodeRejectedThrottling, "ListKeys", nil)
		wait, err := strconv.Atoi(r.header.Get("Retry-After"))
		if err != nil || wait < 600 || wait > 1020 {
			t.Errorf("Retry-After is %q; want about a quarter of an hour", r.header.Get("Retry-After"))
		}
		r.statusIs(t, http.StatusTooManyRequests)
		r.messageContains(t, tt.want)
	}
}

// countedRejections returns the actions for which the metrics have counted a 503.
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
