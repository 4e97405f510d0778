package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"meridian/cmd/meridian/internal/config"
)

// linger bounds how long clients are given to leave when a server stops.
const linger = time.Second

// listener is the API on one address.
type listener struct {
	net.Listener
	name   string // api or http
	server *http.Server
	tls    *tls.Config // nil: plain

	draining atomic.Bool
	open     atomic.Int64 // connections
}

// listen puts the API on a bound address, to be served later.
func (s *server) listen(name string, l *gate, secured *tls.Config, proxies []string) error {
	networks, _ := config.Prefixes(proxies) // checked with the configuration
	bound, err := l.Open()
	if err != nil {
		return err
	}
	s.listeners = append(s.listeners, newListener(name, s.api.Listener(bound, networks), s.api.HTTPServer(), secured))
	return nil
}

func newListener(name string, bound net.Listener, server *http.Server, config *tls.Config) *listener {
	l := &listener{Listener: bound, name: name, server: server, tls: config}
	answer := server.Handler
	state := server.ConnState
	server.TLSConfig = config
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.draining.Load() {
			w.Header().Set("Connection", "close") // over HTTP/2 net/http makes it a GOAWAY
		}
		answer.ServeHTTP(w, r)
	})
	server.ConnState = func(c net.Conn, now http.ConnState) {
		switch now {
		case http.StateNew:
			l.open.Add(1)
		case http.StateClosed, http.StateHijacked:
			l.open.Add(-1)
		}
		if state != nil {
			state(c, now)
		}
	}
	return l
}

// serve answers until Shutdown; then the error is nil.
func (l *listener) serve() error {
	var err error
	if l.tls != nil {
		err = l.server.ServeTLS(l.Listener, "", "")
	} else {
		err = l.server.Serve(l.Listener)
	}
	if l.draining.Load() || errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("listen.%s: %w", l.name, err)
}

// Shutdown takes no more connections, has clients leave theirs, and waits for
// running requests; when ctx ends first it cuts them off and says so.
//
// A request that is sent just as http.Server shuts down is dropped, and its
// client cannot know whether a write was done. So every answer tells its client
// to take another connection for the next request, which is refused by then, so
// that the client asks another node. Only connections that stay idle for longer
// than linger are closed on their client, and one that comes in the moment in
// which the listener closes is reset before it was accepted.
func (l *listener) Shutdown(ctx context.Context) error {
	l.draining.Store(true)
	_ = l.Close() // nothing was written to it
	l.awaitLeave(ctx)
	err := l.server.Shutdown(ctx)
	if errors.Is(err, net.ErrClosed) {
		err = nil // of the listener, which Close above may have closed first
	}
	if err != nil {
		// Closing a connection that is in use has nothing more to report.
		_ = l.server.Close()
	}
	return err
}

// awaitLeave waits until no connection is open, for linger at most.
func (l *listener) awaitLeave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, linger)
	defer cancel()
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for l.open.Load() > 0 && ctx.Err() == nil {
		select {
		case <-look.C:
		case <-ctx.Done():
		}
	}
}
