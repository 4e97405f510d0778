package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cmd/meridian/internal/config"
)

// drainLinger is how long a stopping server waits for clients to close their connections.
const drainLinger = time.Second

// apiListener serves the API on one address and can drain its connections.
type apiListener struct {
	net.Listener
	name   string // api or http
	server *http.Server
	tls    *tls.Config // nil for plain HTTP

	draining  atomic.Bool
	openConns atomic.Int64
}

// newAPIListener hooks into server so that it counts open connections.
func newAPIListener(name string, bound net.Listener, server *http.Server, config *tls.Config) *apiListener {
	l := &apiListener{Listener: bound, name: name, server: server, tls: config}
	onConnState := server.ConnState
	server.TLSConfig = config
	server.ConnState = func(c net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			l.openConns.Add(1)
		case http.StateClosed, http.StateHijacked:
			l.openConns.Add(-1)
		}
		if onConnState != nil {
			onConnState(c, state)
		}
	}
	return l
}

// serve serves requests until the listener fails or is shut down. It returns nil after drainListeners.
func (l *apiListener) serve() error {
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

// drainListeners stops accepting connections and waits for requests in flight. If ctx is done first, it aborts those
// requests and logs a warning. sendClientsAway must make each later response end its connection.
//
// http.Server drops a request that arrives just as it shuts down, and the client then cannot know whether its write was
// executed. To avoid that, every response during the drain tells the client to use a new connection. That connection is
// refused, so the client fails over to another node. The server closes only connections that stay idle for longer than
// drainLinger.
//
// Closing a listener resets the connections that it has not accepted yet. So all listeners close before any client is
// told to reconnect.
func drainListeners(ctx context.Context, listeners []*apiListener, sendClientsAway func(), log *slog.Logger) {
	for _, l := range listeners {
		l.draining.Store(true)
		_ = l.Close() // a listener has no data to lose
	}
	sendClientsAway()
	group := new(sync.WaitGroup)
	for _, l := range listeners {
		group.Go(func() {
			if err := l.shutdown(ctx); err != nil {
				log.Warn("In-flight requests were aborted.",
					"event", "drain_incomplete", "listener", l.name, "error", err.Error())
			}
		})
	}
	group.Wait()
}

// shutdown waits for the requests of a closed listener. If ctx is done first, it aborts them and returns the error.
func (l *apiListener) shutdown(ctx context.Context) error {
	l.waitForClientsToLeave(ctx)
	err := l.server.Shutdown(ctx)
	if errors.Is(err, net.ErrClosed) {
		err = nil // the listener was already closed
	}
	if err != nil {
		// The error of a forced close adds nothing to err.
		_ = l.server.Close()
	}
	return err
}

// waitForClientsToLeave waits until no connection is open, for at most drainLinger.
func (l *apiListener) waitForClientsToLeave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainLinger)
	defer cancel()
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for l.openConns.Load() > 0 && ctx.Err() == nil {
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// listen starts listening on a reserved port and adds it to s.listeners, which serve runs later.
func (s *server) listen(name string, port *reservedPort, tlsConfig *tls.Config, proxies []string) error {
	networks, _ := config.Prefixes(proxies) // validated when the configuration was loaded
	bound, err := port.Listen()
	if err != nil {
		return err
	}
	l := newAPIListener(name, s.api.Listener(bound, networks), s.api.HTTPServer(), tlsConfig)
	s.listeners = append(s.listeners, l)
	return nil
}
