// Package conns protects an HTTP server from clients that would exhaust its connections, memory or CPU before they
// authenticate.
//
// A [Guard] wraps a net.Listener and attributes each [Conn] to a client address, using the PROXY protocol behind a load
// balancer. It shares three resources fairly among addresses: connection slots, the memory that requests use before a
// handler sees them, and CPU time for unauthenticated connections. When a resource runs out, the address that holds the
// most is evicted first. The http.Server must be set up with [Instrument].
//
// TLS handshakes use at most half the processors. Other work before a connection's first valid signature uses at most a
// quarter. Each of the two gets at least one processor, and addresses take turns. When handshakes queue, three of four
// turns go to the newest connections, whose clients still have time for their call. Clients that have left are skipped.
package conns

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/base/fairshare"
)

// HeaderTimeout is the time allowed for a PROXY header, for a TLS handshake, and for the headers of a request. An idle
// connection is also protected for this long from eviction by newer connections from the same address.
const HeaderTimeout = 5 * time.Second

// Guard enforces shared limits on the connections of one or more listeners.
type Guard struct {
	OptionalHeader bool // proxies may omit the PROXY header; set it before the first connection

	open            fairshare.Pool // slots of the connections that are served
	spare           fairshare.Pool // slots of connections that await a PROXY header or a "too many" error
	spareFreed      chan struct{}  // wakes a listener that is waiting for a spare slot
	memory          *fairshare.Pool
	handshakes      fairshare.Queue // CPU slots for responding to a ClientHello
	unauthenticated fairshare.Queue // CPU slots for all later work, until a request is authenticated
	log             *slog.Logger
	logLimiter      rate.Sometimes
	rejected        atomic.Int64
	abandoned       atomic.Int64
}

// NewGuard returns a guard that serves up to total connections, and up to perAddress from one address. It keeps up to a
// quarter more open in spare slots.
func NewGuard(total, perAddress int, memory *fairshare.Pool, log *slog.Logger) *Guard {
	processors := runtime.GOMAXPROCS(0)
	return &Guard{
		open:  fairshare.Pool{Size: total, MaxPerOwner: perAddress, Grace: HeaderTimeout},
		spare: fairshare.Pool{Size: max(1, total/4), Grace: HeaderTimeout},
		handshakes: fairshare.Queue{
			Slots: max(1, processors/2), MaxWaiting: 2 * total, MaxWait: time.Minute, NewestTurns: 3,
		},
		unauthenticated: fairshare.Queue{Slots: max(1, processors/4), MaxWaiting: 2 * total, MaxWait: time.Minute},
		spareFreed:      make(chan struct{}, 1),
		memory:          memory,
		log:             log,
		logLimiter:      rate.Sometimes{Interval: time.Minute},
	}
}

// MaxForFileLimit returns the largest total for NewGuard that fits into the given number of file descriptors, including
// the spare slots.
func MaxForFileLimit(files int) int { return files / 5 * 4 }

// Open returns the number of connections that are being served.
func (g *Guard) Open() int { return g.open.Used() }

// Rejected returns the number of connections and requests that the guard has rejected. Evictions do not count.
func (g *Guard) Rejected() int64 { return g.rejected.Load() }

// Abandoned returns the number of TLS handshakes that the guard has skipped because the client had left.
func (g *Guard) Abandoned() int64 { return g.abandoned.Load() }

// HandshakeBacklog is [fairshare.Queue.Backlog] for the connections that wait for their TLS handshake.
func (g *Guard) HandshakeBacklog() (waiting int, age time.Duration) { return g.handshakes.Backlog() }

// reject counts a rejection, logs at most one rejection a minute, and returns reason.
func (g *Guard) reject(reason error) error {
	g.rejected.Add(1)
	g.logLimiter.Do(func() {
		g.log.Warn("rejecting connections", "event", "api.connections_refused", "error", reason.Error())
	})
	return reason
}

// Listener wraps l so that its connections count against the guard's limits. Connections from the networks in proxies
// must start with a PROXY protocol header, unless OptionalHeader is set. Other connections are never checked for one.
// On Linux, Listener also sets socket options on l that limit the kernel's buffering of unsent data.
func (g *Guard) Listener(l net.Listener, proxies []netip.Prefix) net.Listener {
	if err := limitUnsentBytes(l); err != nil {
		g.log.Warn("cannot limit the kernel's buffering of unread responses", "event", "api.socket_options", "error", err.Error())
	}
	listening, stop := context.WithCancel(context.Background())
	return &listener{Listener: l, guard: g, proxies: proxies, listening: listening, stop: stop}
}

type listener struct {
	net.Listener
	guard     *Guard
	proxies   []netip.Prefix
	listening context.Context
	stop      context.CancelFunc
}

// Close closes the listener and its lingering connections.
func (l *listener) Close() error {
	l.stop()
	return l.Listener.Close()
}

// Accept returns the next connection, skipping those that it resets because no slot is free. For a connection from a
// proxy, it waits for a spare slot instead.
func (l *listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &Conn{
			Conn:       raw,
			guard:      l.guard,
			listening:  l.listening,
			remoteAddr: raw.RemoteAddr(),
			proxied:    isProxy(raw.RemoteAddr(), l.proxies),
		}
		c.ctx, c.cancel = context.WithCancel(context.Background())
		c.abort = c.Abort
		if c.proxied {
			c.awaitSpare()
		} else if !c.admit() {
			continue
		}
		return c, nil
	}
}

type contextKey struct{}

// Instrument installs the hooks through which s tells each Conn whether it is active or idle, and through which
// FromRequest finds it. It wraps s.ConnContext and s.ConnState, and returns s.
func Instrument(s *http.Server) *http.Server {
	connContext := s.ConnContext
	s.ConnContext = func(ctx context.Context, outer net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, outer)
		}
		c := unwrapConn(outer)
		if c != nil {
			c.inHandshake.Store(outer != c)
		}
		return context.WithValue(ctx, contextKey{}, c)
	}
	connState := s.ConnState
	s.ConnState = func(outer net.Conn, state http.ConnState) {
		if connState != nil {
			connState(outer, state)
		}
		if c := unwrapConn(outer); c != nil && (state == http.StateActive || state == http.StateIdle) {
			c.setActive(state == http.StateActive)
		}
	}
	return s
}

// unwrapConn returns the Conn beneath a plain or TLS connection, or nil if there is none.
func unwrapConn(outer net.Conn) *Conn {
	if secured, ok := outer.(*tls.Conn); ok {
		outer = secured.NetConn()
	}
	c, _ := outer.(*Conn)
	return c
}

// FromRequest returns the connection on which r arrived. It returns nil, which accounts for nothing, if the server does
// not use a guard's Listener or was not set up with [Instrument].
func FromRequest(r *http.Request) *Conn {
	c, _ := r.Context().Value(contextKey{}).(*Conn)
	return c
}
