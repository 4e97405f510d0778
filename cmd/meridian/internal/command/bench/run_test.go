package bench

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/loadgen"
)

// An operator sets --rate to protect a region that is serving, so the warm-up must not exceed it either.
func TestWarmUpKeepsToTheRate(t *testing.T) {
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	address := server.Listener.Addr().String()
	signer := loadgen.NewSigner(address, loadgen.Key{ID: "id"}, loadgen.Call{Action: "ListKeys"})
	cfg := loadgen.Config{
		Endpoints:   []loadgen.Endpoint{{Address: address}},
		Cases:       []loadgen.Case{{Signers: []*loadgen.Signer{signer}, Weight: 1}},
		Connections: 2,
		Duration:    time.Second,
		Rate:        10,
		Timeout:     10 * time.Second,
	}
	if err := warmUpAndPresign(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	limit := int64(cfg.Rate * warmUpTime.Seconds())
	if got := calls.Load(); got == 0 || got > limit {
		t.Errorf("the warm-up sent %d calls, want 1 to %d", got, limit)
	}
}
