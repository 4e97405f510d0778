package api_test

import (
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A node that restarts after a crash has lost its cache of used nonces, so it cannot detect replays. It therefore
// returns a retryable error for requests that were signed up to the second of its start. Writes are exempt, because
// their nonces are in the replicated state.
func TestRestartedNodeRejectsReadsFromBeforeItsStart(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	style := apitest.RequestStyle{Method: http.MethodPost, V3: true}

	// Three requests are signed at 08:00:00, and the node restarts at 08:00:04.4.
	const behind = 4 * time.Second
	early := map[string]*http.Request{}
	for _, action := range []string{"Encrypt", "DescribeKey", "DisableKey"} {
		early[action] = h.Request(style, action, params{"KeyId": key, "Plaintext": "aGVsbG8="})
	}
	h.Clock.Advance(behind + 400*time.Millisecond)

	// The nonce file does not exist, as after a crash. So the node accepts only reads that are dated 08:00:05 or later.
	cfg := *h.Server.Parts().Config
	registry := prometheus.NewRegistry()
	cfg.NonceFile = filepath.Join(t.TempDir(), "nonces")
	cfg.Metrics = registry
	restarted, err := api.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(restarted.Close)
	if err := restarted.Ready(); err == nil || !strings.Contains(err.Error(), "2026-11-24T08:00:05Z") {
		t.Errorf("in the second of its start, Ready returned %v; want an error that names 2026-11-24T08:00:05Z", err)
	}
	for action, request := range early {
		r := h.Serve(t, restarted, style, request)
		if action == "DisableKey" {
			if r.Code != "" {
				t.Errorf("%s: the response is %s; want success", action, r.Raw)
			}
			continue
		}
		if r.Code != protocol.CodeServiceUnavailableTemporary || r.Header.Get("Retry-After") != "5" {
			t.Errorf("%s: got %s with Retry-After %q; want ServiceUnavailableTemporary and 5",
				action, r.Raw, r.Header.Get("Retry-After"))
		}
		r.StatusIs(t, http.StatusServiceUnavailable)
		r.MessageContains(t, "dated 2026-11-24T08:00:00Z")
		if got := r.Text("Recommend"); !strings.Contains(got, "Sign the request again") {
			t.Errorf(`%s: the error recommends %q; want "Sign the request again"`, action, got)
		}
	}
	if actions := countedRejections(t, registry); actions != "DescribeKey Encrypt" {
		t.Errorf("the metrics count rejections of %q; want DescribeKey and Encrypt", actions)
	}

	// A new request is dated 08:00:04, the second in which the node started, so it is rejected too.
	r := h.Serve(t, restarted, style, h.Request(style, "DescribeKey", params{"KeyId": key}))
	if r.Code != protocol.CodeServiceUnavailableTemporary || r.Header.Get("Retry-After") != "1" {
		t.Errorf("a request from the second of the start got %s with Retry-After %q; want ServiceUnavailableTemporary and 1",
			r.Raw, r.Header.Get("Retry-After"))
	}
	h.Clock.Advance(600 * time.Millisecond) // the next second begins
	if err := restarted.Ready(); err != nil {
		t.Errorf("the node is not ready a second later: %v", err)
	}
	if r := h.Serve(t, restarted, style, h.Request(style, "DescribeKey", params{"KeyId": key})); r.Code != "" {
		t.Errorf("a request from the next second got %s; want success", r.Raw)
	}

	// Close saves the used nonces to a file. After that the node must reject requests, because it could not add their
	// nonces to the file.
	restarted.Close()
	r = h.Serve(t, restarted, style, h.Request(style, "DescribeKey", params{"KeyId": key}))
	if r.Code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("after the node has saved its nonces, a request got %s; want ServiceUnavailableTemporary", r.Raw)
	}
}

// Two requests fill the replay cache, either for their access key or for the whole node. The third gets a 429 that says
// which limit it has reached, with a Retry-After of about the time until the nonces expire.
func TestNonceLimitErrorNamesTheLimitAndWhenToRetry(t *testing.T) {
	for _, tt := range []struct {
		perKey, total int
		want          string
	}{{2, 3, apitest.AccessKey + " has too many unexpired nonces"}, {3, 2, "this node's nonce cache is nearly full"}} {
		h := apitest.NewHarness(t, api.Limits{})
		h.Server.Parts().Nonces.PerKey = tt.perKey
		h.Server.Parts().Nonces.Total = tt.total
		for range 2 {
			h.OK(t, "ListKeys", nil)
		}
		r := h.Fails(t, protocol.CodeRejectedThrottling, "ListKeys", nil)
		wait, err := strconv.Atoi(r.Header.Get("Retry-After"))
		if err != nil || wait < 600 || wait > 1020 {
			t.Errorf("Retry-After is %q; want about a quarter of an hour", r.Header.Get("Retry-After"))
		}
		r.StatusIs(t, http.StatusTooManyRequests)
		r.MessageContains(t, tt.want)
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
