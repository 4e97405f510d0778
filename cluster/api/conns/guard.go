// Package conns stands between a listener and net/http. It knows whose each connection is, behind a proxy too, and shares out
// connections, and the memory that requests take before a handler sees them.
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

	"meridian/cluster/share"
)

// HeadTimeout is the time for a PROXY header, for a handshake and for the head of a request. For as long an idle connection is safe
// from newer ones of its address.
const HeadTimeout = 5 * time.Second

// Guard counts the connections of some listeners.
type Guard struct {
	open, spare share.Pool // spare: of those that wait for a PROXY header, or to be told that they are too many
	spareFreed  chan struct{}
	memory      *share.Pool
	strangers   share.Queue // the processors, for connections on which nothing was signed yet
	log         *slog.Logger
	complaints  rate.Sometimes
	refused     atomic.Int64
}

// NewGuard makes one that serves so many connections, and keeps up to a quarter more open.
func NewGuard(total, perAddress int, memory *share.Pool, log *slog.Logger) *Guard {
	return &Guard{
		open: share.Pool{Size: total, Each: perAddress, Grace: HeadTimeout}, spare: share.Pool{Size: max(1, total/4), Grace: HeadTimeout},
		strangers:  share.Queue{Slots: max(1, runtime.GOMAXPROCS(0)/2), Places: 2 * total, Patience: time.Minute},
		spareFreed: make(chan struct{}, 1), memory: memory, log: log, complaints: rate.Sometimes{Interval: time.Minute},
	}
}

// Within returns how many connections a guard may serve that has so many files.
func Within(files int) int { return files / 5 * 4 }

// Open counts the connections that are served, and Refused all that were not.
func (g *Guard) Open() int      { return g.open.Used() }
func (g *Guard) Refused() int64 { return g.refused.Load() }

func (g *Guard) refuse(reason error) error {
	g.refused.Add(1)
	g.complaints.Do(func() {
		g.log.Warn("connections are refused", "event", "api.connections_refused", "error", reason.Error())
	})
	return reason
}

// Listener counts the connections of l. Those from proxies, and no others, begin with the PROXY protocol.
func (g *Guard) Listener(l net.Listener, proxies []netip.Prefix) net.Listener {
	if err := boundUnsent(l); err != nil {
		g.log.Warn("the kernel keeps answers that nobody reads", "event", "api.socket_options", "error", err.Error())
	}
	return &listener{l, g, proxies}
}

type listener struct {
	net.Listener
	guard   *Guard
	proxies []netip.Prefix
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &Conn{Conn: raw, guard: l.guard, from: raw.RemoteAddr(), proxied: isProxy(raw.RemoteAddr(), l.proxies)}
		c.alive, c.end = context.WithCancel(context.Background())
		c.abort = c.Abort
		if c.proxied {
			c.awaitSpare()
		} else if !c.enter() {
			continue
		}
		return c, nil
	}
}

type contextKey struct{}

// Watch makes s tell the connections of a Listener what goes on in them, and returns it.
func Watch(s *http.Server) *http.Server {
	s.ConnContext = func(ctx context.Context, outer net.Conn) context.Context {
		c := within(outer)
		if c != nil {
			c.greeting.Store(outer != c)
		}
		return context.WithValue(ctx, contextKey{}, c)
	}
	s.ConnState = func(outer net.Conn, state http.ConnState) {
		if c := within(outer); c != nil && (state == http.StateActive || state == http.StateIdle) {
			c.setActive(state == http.StateActive)
		}
	}
	return s
}

func within(outer net.Conn) *Conn {
	if secured, ok := outer.(*tls.Conn); ok {
		outer = secured.NetConn()
	}
	c, _ := outer.(*Conn)
	return c
}

// Of returns the connection of a request. Without a Listener that is nil, which counts nothing.
func Of(r *http.Request) *Conn {
	c, _ := r.Context().Value(contextKey{}).(*Conn)
	return c
}
