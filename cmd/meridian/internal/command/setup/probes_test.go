package setup

import (
	"net"
	"net/http"
	"testing"

	"meridian/cmd/meridian/internal/healthcheck/healthchecktest"
)

func TestWaitingHostIsAliveButNotReady(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	probes := startWaitingProbes(listener)
	defer probes.Close()
	healthchecktest.Expect(t, listener.Addr().String(), http.StatusServiceUnavailable)
}
