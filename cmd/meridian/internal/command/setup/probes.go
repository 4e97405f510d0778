package setup

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"meridian/cmd/meridian/internal/healthcheck"
)

// waitingProbes responds on the ops address while the host has no node yet. The host is healthy but not ready, so that
// an orchestrator neither restarts it nor sends it requests.
type waitingProbes struct {
	server http.Server
	done   chan struct{}
	reason atomic.Pointer[string]
}

func startWaitingProbes(listener net.Listener) *waitingProbes {
	p := &waitingProbes{done: make(chan struct{})}
	p.setReason("looking for the region")
	p.server.ReadTimeout = 5 * time.Second
	p.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			_, _ = io.WriteString(w, "healthy\n") // it fails only if the client is gone
			return
		}
		http.Error(w, "not ready: "+*p.reason.Load(), http.StatusServiceUnavailable)
	})
	healthcheck.Adapt(&p.server)
	go func() {
		defer close(p.done)
		_ = p.server.Serve(listener) // it ends with Close; after any other failure, the probes themselves fail
	}()
	return p
}

func (p *waitingProbes) setReason(reason string) { p.reason.Store(&reason) }

// Close stops responding, and returns once the address is free for the node.
func (p *waitingProbes) Close() {
	_ = p.server.Close() // nothing is left to flush
	<-p.done
}
