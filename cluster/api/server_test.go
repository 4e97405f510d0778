package api_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// faultyRegion is a backend whose reads call the given function, which fails or panics.
type faultyRegion struct {
	noRegion
	read func() error
}

func (r faultyRegion) ReadWith(context.Context, node.ReadOptions, func(*store.View) error) error {
	return r.read()
}

// newFaultyServer returns a server on a faultyRegion, with its log and its metrics.
func newFaultyServer(t *testing.T, read func() error) (*api.Server, *bytes.Buffer, *prometheus.Registry) {
	t.Helper()
	ids, err := access.NewRoot("1", access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	if err != nil {
		t.Fatal(err)
	}
	log := new(bytes.Buffer)
	registry := prometheus.NewRegistry()
	s, err := api.New(api.Config{
		Backend:    faultyRegion{read: read},
		RegionID:   "cn-test-1",
		Account:    "1",
		NodeID:     "n1",
		Identities: ids,
		Hosts:      []string{faceHost},
		Now:        func() time.Time { return bareServerNow },
		Logger:     slog.New(slog.NewTextHandler(log, nil)),
		Metrics:    registry,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, log, registry
}

// A panic while serving a request becomes a 500 InternalFailure, and the server keeps working. The log has the panic's
// type and stack, but not its value, which could contain data from the request.
func TestPanicBecomesInternalFailure(t *testing.T) {
	const canary = "canary-in-a-panic"
	for name, tc := range map[string]struct {
		panics func() error
		logged string
	}{
		"text":  {func() error { panic(canary) }, "string"},
		"error": {func() error { panic(errors.New(canary)) }, "*errors.errorString"},
		"runtime": {func() error {
			var none []int
			return errors.New(string(rune(none[len(canary)])))
		}, "index out of range"},
	} {
		t.Run(name, func(t *testing.T) {
			s, log, _ := newFaultyServer(t, tc.panics)
			w, e := serve(t, s, signForBareServer(bareServerParams("Plain", canary), faceSecret))
			if w.Code != http.StatusInternalServerError || e.Code != protocol.CodeInternalFailure {
				t.Errorf("got %d %+v, want 500 InternalFailure", w.Code, e)
			}
			if !strings.Contains(e.Message, e.RequestId) {
				t.Errorf("the message is %q, want it to have the request id %s", e.Message, e.RequestId)
			}
			for _, want := range []string{e.RequestId, tc.logged, "ListKeys", "faultyRegion"} {
				if !strings.Contains(log.String(), want) {
					t.Errorf("the log does not say %q: %s", want, log)
				}
			}
			if strings.Contains(log.String(), canary) {
				t.Errorf("the log contains data from the request: %s", log)
			}
			_, e = serve(t, s, signForBareServer(bareServerParams("Action", "None"), faceSecret))
			if e.Code != protocol.CodeInvalidActionNotFound {
				t.Errorf("the next request gets %+v, want the usual InvalidAction.NotFound", e)
			}
		})
	}
}

func TestCauseOfAnInternalErrorIsLoggedButNotSent(t *testing.T) {
	s, log, _ := newFaultyServer(t, func() error { return errors.New("bucket of keys is torn") })
	w, e := serve(t, s, signForBareServer(bareServerParams(), faceSecret))
	if w.Code != http.StatusInternalServerError || e.Code != protocol.CodeInternalFailure {
		t.Errorf("got %d %s, want 500 InternalFailure", w.Code, w.Body)
	}
	if strings.Contains(w.Body.String(), "torn") {
		t.Errorf("the response reveals the cause: %s", w.Body)
	}
	if !strings.Contains(log.String(), "torn") || !strings.Contains(log.String(), e.RequestId) {
		t.Errorf("the log is %s; want the cause and the request id %s", log, e.RequestId)
	}
}

func TestResponseHasAUniqueRequestIDAndTheStandardHeaders(t *testing.T) {
	s, _, _ := newFaultyServer(t, func() error { return node.ErrUnavailable })
	id := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	seen := make(map[string]bool)
	for range 100 {
		w, e := serve(t, s, signForBareServer(bareServerParams(), faceSecret))
		h := w.Header()
		if !id.MatchString(e.RequestId) || seen[e.RequestId] {
			t.Fatalf("the request id is %q, want a new random UUID", e.RequestId)
		}
		seen[e.RequestId] = true
		for name, want := range map[string]string{
			"x-acs-request-id":  e.RequestId,
			"Cache-Control":     "no-store",
			"X-Meridian-Region": "cn-test-1",
			"X-Meridian-Node":   "n1",
		} {
			if got := h.Get(name); got != want {
				t.Fatalf("%s is %q, want %q", name, got, want)
			}
		}
		if h.Get("Retry-After") == "" {
			t.Fatalf("an unavailable node sends the headers %v, want Retry-After among them", h)
		}
		if e.HostId != faceHost {
			t.Fatalf("HostId %q; want %q", e.HostId, faceHost)
		}
	}
}

func TestOtherMethodsAndPathsAreRejected(t *testing.T) {
	s, _, _ := newFaultyServer(t, func() error { return node.ErrUnavailable })
	for _, method := range []string{"PUT", "HEAD", "DELETE", "OPTIONS", "get"} {
		w, e := serve(t, s, httptest.NewRequest(method, "/", nil))
		if w.Code != http.StatusForbidden || e.Code != protocol.CodeUnsupportedHTTPMethod {
			t.Errorf("%s: got %d %+v, want 403 UnsupportedHTTPMethod", method, w.Code, e)
		}
	}
	for _, path := range []string{"/x", "//", "/index.html", "/%2F"} {
		w, e := serve(t, s, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != http.StatusNotFound || e.Code != protocol.CodeInvalidActionNotFound {
			t.Errorf("%s: got %d %+v, want 404 InvalidAction.NotFound", path, w.Code, e)
		}
	}
}

// A request counts as a rejected read only if a caller has sent it, and it has failed for lack of a lease.
func TestOnlyCallersCountAsRejectedReads(t *testing.T) {
	noLease := nodeerr.NoLeaseError{Err: node.ErrUnavailable}
	ofUser := func(action string) params {
		return bareServerParams("Version", protocol.MeridianVersion, "Action", action, "AccessKeyId", "user")
	}
	for name, c := range map[string]struct {
		request params
		err     error
		want    float64
	}{
		"a read of root":          {bareServerParams(), noLease, 1},
		"a user's authentication": {bareServerParams("AccessKeyId", "user"), noLease, 1},
		"another cause":           {bareServerParams(), node.ErrUnavailable, 0},
		"a probe":                 {bareServerParams("Action", "ListAliases", protocol.ParamProbe, "true"), noLease, 0},
		"the status":              {ofUser(protocol.ActionDescribeStatus), noLease, 0},
		"the members":             {ofUser(protocol.ActionDescribeCluster), noLease, 0},
		"replication":             {ofUser(protocol.ActionSyncKeys), noLease, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, registry := newFaultyServer(t, func() error { return c.err })
			w := httptest.NewRecorder()
			s.ServeHTTP(w, signForBareServer(c.request, faceSecret))
			if w.Code != http.StatusServiceUnavailable {
				t.Fatalf("got %d %s, want 503", w.Code, w.Body)
			}
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			got := -1.0
			for _, family := range families {
				if family.GetName() == "meridian_lease_refused_reads_total" {
					got = family.Metric[0].Counter.GetValue()
				}
			}
			if got != c.want {
				t.Errorf("counted %v rejected reads, want %v", got, c.want)
			}
		})
	}
}

// Every request is counted and timed, but a name that the caller has made up never becomes a metric's label.
func TestMetricLabels(t *testing.T) {
	s, _, registry := newFaultyServer(t, func() error { return node.ErrUnavailable })
	const canary = "MadeUpByTheCaller"
	for _, r := range []*http.Request{
		signForBareServer(bareServerParams("Action", canary), faceSecret),
		signForBareServer(bareServerParams("Version", canary), faceSecret),
		signForBareServer(bareServerParams("AccessKeyId", canary), faceSecret),
		signForBareServer(bareServerParams(), faceSecret),
		signForBareServer(bareServerParams(), "x"),
		httptest.NewRequest(canary, "/", nil),
	} {
		serve(t, s, r)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	counted := make(map[string]float64)
	var timed uint64
	for _, family := range families {
		for _, m := range family.Metric {
			labels := ""
			for _, l := range m.Label {
				labels += l.GetValue() + " "
			}
			if strings.Contains(labels, canary) {
				t.Errorf("%s has label %s; want it not to contain %q", family.GetName(), labels, canary)
			}
			switch family.GetName() {
			case "meridian_api_requests_total":
				counted[labels] = m.Counter.GetValue()
			case "meridian_api_request_duration_seconds":
				timed += m.Histogram.GetSampleCount()
			case "meridian_api_requests_in_flight":
				if m.Gauge.GetValue() != 0 {
					t.Errorf("%v requests in flight; want 0", m.Gauge.GetValue())
				}
			}
		}
	}
	// The labels are the action and the error code. The action is "unknown" unless the request is authenticated and
	// names a real one.
	for labels, want := range map[string]float64{
		"ListKeys ServiceUnavailableTemporary ": 1,
		"unknown InvalidAction.NotFound ":       1,
		"unknown InvalidVersion ":               1,
		"unknown SignatureDoesNotMatch ":        1,
		"unknown ServiceUnavailableTemporary ":  1,
		"unknown UnsupportedHTTPMethod ":        1,
	} {
		if counted[labels] != want {
			t.Errorf("%s counted %v times, want %v", labels, counted[labels], want)
		}
	}
	if timed != 6 {
		t.Errorf("%d requests timed, want 6", timed)
	}
}

func TestConfigReportsEveryMistake(t *testing.T) {
	_, err := api.New(api.Config{Limits: api.Limits{Plaintext: protocol.MaxPlaintextBytes + 1, NoncesPerKey: 10,
		Nonces: 5, Keys: -1}})
	if err == nil {
		t.Fatal("New accepted an invalid configuration")
	}
	for _, want := range []string{
		"no backend", "region id", "account", "node id", "identities", "plaintext", "key limit", "nonce limit",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not reported: %v", want, err)
		}
	}
}

// The server reuses its request buffers. If it cached an alias name without copying it, a later request would overwrite
// the name, and the alias would resolve to the wrong key.
func TestAliasNamesOutliveTheirRequest(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	keys := make(map[string]string)
	for _, alias := range []string{"alias/aa", "alias/bb", "alias/cc", "alias/dd"} {
		keys[alias] = h.NewKey(t)
		h.OK(t, "CreateAlias", params{"AliasName": alias, "KeyId": keys[alias]})
	}
	for range 50 {
		for alias, key := range keys {
			if got := h.OK(t, "Encrypt", params{"KeyId": alias, "Plaintext": apitest.B64("x")}).Text("KeyId"); got != key {
				t.Fatalf("%s resolves to %s, want %s", alias, got, key)
			}
		}
	}
}

func TestCryptographicCallsStayWithinTheirAllocationBudget(t *testing.T) {
	if apitest.RaceEnabled {
		t.Skip("the race detector allocates")
	}
	const budget = 12
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for action, p := range map[string]params{
		"Encrypt":         {"KeyId": key, "Plaintext": apitest.BenchmarkPlaintext(4096)},
		"Decrypt":         {"CiphertextBlob": h.Encrypt(t, key, strings.Repeat("x", 4096))},
		"GenerateDataKey": {"KeyId": key},
	} {
		for _, form := range []apitest.RequestStyle{
			{Method: http.MethodGet},
			{Method: http.MethodPost, V3: true},
			{Method: http.MethodPost, XML: true},
		} {
			const runs = 200
			requests := make([]*http.Request, 0, runs+1)
			for range runs + 1 {
				requests = append(requests, h.Request(form, action, p))
			}
			w := &apitest.DiscardWriter{Headers: make(http.Header)}
			next := 0
			got := testing.AllocsPerRun(runs, func() {
				w.Reset()
				h.Server.ServeHTTP(w, requests[next])
				next++
			})
			if w.Status != http.StatusOK {
				t.Errorf("%s, %v: got the status %d, want 200", action, form, w.Status)
			}
			if got > budget {
				t.Errorf("%s, %v: %v allocations, want at most %d", action, form, got, budget)
			}
		}
	}
}

// retainingWriter keeps the server's own buffer, in addition to the copy in the recorder.
type retainingWriter struct {
	*httptest.ResponseRecorder
	buffer []byte
}

func (w *retainingWriter) Write(b []byte) (int, error) {
	w.buffer = b
	return w.ResponseRecorder.Write(b)
}

// The buffer of a response stays in a pool, so a plaintext must be wiped from it once it has been sent.
func TestResponseIsWipedOnceItIsSent(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	blob := h.Encrypt(t, h.NewKey(t), "hello")
	w := &retainingWriter{ResponseRecorder: httptest.NewRecorder()}
	h.Server.ServeHTTP(w, h.Request(apitest.RequestStyle{Method: http.MethodPost}, "Decrypt",
		params{"CiphertextBlob": blob}))
	if !strings.Contains(w.Body.String(), "aGVsbG8=") {
		t.Fatalf("the response is %s, want the plaintext", w.Body)
	}
	if left := bytes.Trim(w.buffer, "\x00"); len(left) > 0 {
		t.Errorf("the buffer still holds %q, want it wiped", left)
	}
}

// The previous request of a pooled exchange came from a paired user, and was evicted. The next request has no valid
// signature. It must not count as authenticated, nor lose its connection.
func TestRequestInheritsNothingFromThePreviousOne(t *testing.T) {
	s, _, _ := newFaultyServer(t, func() error { return node.ErrUnavailable })
	x := s.PoolUsedExchange()

	w, _ := serve(t, s, signForBareServer(bareServerParams(), "another secret"))
	if got := w.Header().Get("Connection"); got != "" {
		t.Errorf("the header Connection is %q, want none", got)
	}
	if x.IsAuthenticated() {
		t.Error("the request counts as authenticated")
	}
	if x.IsPairedUser() {
		t.Error("the request counts as that of a paired user")
	}
}

// The response to a request that does not fit into memory takes its memory from a separate pool. It must return that,
// or the node would soon close connections instead of responding.
func TestRejectedRequestReturnsItsMemory(t *testing.T) {
	s, _, _ := newFaultyServer(t, func() error { return node.ErrUnavailable })
	s.Memory().Size = 1
	if w, _ := serve(t, s, signForBareServer(bareServerParams(), faceSecret)); w.Code != http.StatusTooManyRequests {
		t.Fatalf("got status %d, want 429", w.Code)
	}
	if got := s.RejectionMemory().Used(); got != 0 {
		t.Errorf("%d bytes are still reserved for rejections, want none", got)
	}
}
