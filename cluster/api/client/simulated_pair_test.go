package client

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"meridian/cluster/protocol"
)

// simNode is a TLS server on a simulated network, for use with testing/synctest.
type simNode struct {
	url             string
	listener        *bufconn.Listener
	handler         switchable
	silent          atomic.Bool           // all packets are dropped
	frozen          atomic.Bool           // TCP connects, but nothing is read
	refusing        atomic.Bool           // new connections are refused
	dialError       atomic.Pointer[error] // new connections fail with it at once
	forgotten       atomic.Int32          // new connections fail at once with this error
	lostDials       atomic.Int32          // the first N connection attempts get no response
	latency         atomic.Int64          // how long a new connection takes
	dials, requests atomic.Int32
	open            atomic.Int32 // connections that the client has not closed
}

// simListener wraps a bufconn listener, so that its connections report a timeout as os.ErrDeadlineExceeded. crypto/tls
// treats bufconn's own timeout error as permanent, and would end each connection after one request.
type simListener struct{ net.Listener }

func (l simListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return acceptedConn{conn}, err
}

type acceptedConn struct{ net.Conn }

func (c acceptedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if isTimeout(err) {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// simConn is the client's end of a connection.
type simConn struct {
	net.Conn
	node   *simNode
	number int32
	closed sync.Once
}

func (c *simConn) Write(b []byte) (int, error) {
	if c.node.silent.Load() || c.node.frozen.Load() || c.number <= c.node.forgotten.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *simConn) Close() error {
	c.closed.Do(func() { c.node.open.Add(-1) })
	return c.Conn.Close()
}

func (n *simNode) dial(ctx context.Context) (net.Conn, error) {
	number := n.dials.Add(1)
	wait := time.Duration(n.latency.Load())
	var failure error
	switch {
	case n.dialError.Load() != nil:
		failure = *n.dialError.Load()
	case n.silent.Load(), number <= n.lostDials.Load():
		wait = dialTimeout
		failure = os.ErrDeadlineExceeded
	case n.refusing.Load():
		failure = syscall.ECONNREFUSED
	}
	select {
	case <-ctx.Done():
		failure = ctx.Err()
	case <-time.After(wait):
	}
	if failure != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: failure}
	}
	conn, err := n.listener.Dial()
	n.open.Add(1)
	return &simConn{Conn: conn, node: n, number: number}, err
}

// simPair is two regions of three nodes.
type simPair struct {
	*testing.T
	own, partner []*simNode
	roots        *x509.CertPool
}

// simulate runs a test on a simulated clock, and then checks that its clients have closed every connection.
func simulate(t *testing.T, name string, test func(p *simPair)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := &simPair{T: t, roots: x509.NewCertPool()}
			for i := range 3 {
				p.own = append(p.own, p.startNode(10+i))
				p.partner = append(p.partner, p.startNode(20+i))
			}
			test(p)
		})
	})
}

func (p *simPair) startNode(port int) *simNode {
	n := &simNode{url: fmt.Sprint("https://example.com:", port), listener: bufconn.Listen(1 << 16)}
	n.handler.set(respondWith(200, okBody))
	handler := func(w http.ResponseWriter, r *http.Request) {
		n.requests.Add(1)
		n.handler.serve(w, r)
	}
	server := &httptest.Server{
		Listener: simListener{n.listener},
		Config:   &http.Server{Handler: http.HandlerFunc(handler), ErrorLog: log.New(io.Discard, "", 0)},
	}
	server.StartTLS()
	p.roots.AddCert(server.Certificate())
	p.Cleanup(func() {
		time.Sleep(time.Minute)
		if open := n.open.Load(); open != 0 {
			p.Errorf("%d connections to %s are still open, want 0", open, n.url)
		}
		server.Close()
	})
	return n
}

func urlsOf(nodes []*simNode) (urls []string) {
	for _, n := range nodes {
		urls = append(urls, n.url)
	}
	return urls
}

// client returns a client for the given nodes. It uses the simulated network, and no proxy.
func (p *simPair) client(nodes []*simNode, change func(*Config)) *Client {
	c := newClient(p.T, change, urlsOf(nodes)...)
	for region := c; region != nil; region = region.partner {
		transport := region.http.Transport.(*http.Transport)
		transport.Proxy = http.ProxyURL(nil)
		transport.TLSClientConfig.RootCAs = p.roots
		transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
			all := slices.Concat(p.own, p.partner)
			return all[slices.Index(urlsOf(all), "https://"+address)].dial(ctx)
		}
	}
	return c
}

func (p *simPair) withPartner(cfg *Config) {
	cfg.Region = "east"
	cfg.PartnerEndpoints = urlsOf(p.partner)
}

func (p *simPair) pairClient() *Client { return p.client(p.own, p.withPartner) }

// wantServed makes a call, and checks that one of the given nodes serves it within the time limit.
func (p *simPair) wantServed(c *Client, action string, limit time.Duration, nodes ...*simNode) {
	p.Helper()
	began := time.Now()
	resp, err := c.Call(p.Context(), action, nil, nil)
	if took := time.Since(began); err != nil || took > limit || !slices.Contains(urlsOf(nodes), resp.Endpoint) {
		p.Errorf("%s: got %v from %s after %v; want a response from %v within %v",
			action, err, resp.Endpoint, took, urlsOf(nodes), limit)
	}
}

func (p *simPair) wantRequests(want int32, nodes ...*simNode) {
	p.Helper()
	var got int32
	for _, n := range nodes {
		got += n.requests.Load()
	}
	if got != want {
		p.Errorf("%v got %d requests, want %d", urlsOf(nodes), got, want)
	}
}

const filledPoolSize = 4

// fillPool makes filledPoolSize concurrent calls, which leave the client with that many idle connections to its first
// node.
func (p *simPair) fillPool(c *Client) {
	p.own[0].handler.set(respondAfter(time.Millisecond))
	var calls sync.WaitGroup
	for range filledPoolSize {
		calls.Go(func() { p.wantServed(c, protocol.ActionEncrypt, time.Second, p.own[0]) })
	}
	calls.Wait()
	synctest.Wait()
	if open := p.own[0].open.Load(); open != filledPoolSize {
		p.Fatalf("the pool has %d connections, want %d", open, filledPoolSize)
	}
}

func respondAfter(delay time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(delay)
		respondWith(200, okBody)(w, r)
	}
}

// silence makes the nodes drop all packets, so that calls to them get neither a response nor an error.
func silence(nodes ...*simNode) {
	for _, n := range nodes {
		n.silent.Store(true)
	}
}

// slowHandshake is a connection delay that is long enough for the client to prefer another region, but shorter than the
// dial timeout.
const slowHandshake = 2 * time.Second

func slowDown(nodes ...*simNode) {
	for _, n := range nodes {
		n.latency.Store(int64(slowHandshake))
	}
}

func setHandlers(handler http.HandlerFunc, nodes ...*simNode) {
	for _, n := range nodes {
		n.handler.set(handler)
	}
}
