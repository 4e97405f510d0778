package clustertest

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// link is a node's connection to the network. While it is cut, traffic in both directions stalls, as with a hung
// machine or a dead switch. When it is reconnected, the stalled connections break.
type link struct {
	dialNetwork   func(ctx context.Context, network, address string) (net.Conn, error)
	listenNetwork func(network, address string) (net.Listener, error)
	latency       time.Duration // added to each read

	mu             sync.Mutex
	inboundBlocked bool          // inbound connections are closed on accept
	exited         bool          // the node has asked to end its process
	dropsLarge     Direction     // see DropLarge
	cut            chan struct{} // closed on reconnect; nil if the link is not cut
	conns          map[*linkConn]struct{}
}

// newLink returns a link to the network of a simulation, or to loopback if sim is nil.
func newLink(sim *simulation) *link {
	l := &link{
		dialNetwork:   new(net.Dialer).DialContext,
		listenNetwork: listenWithRetry,
		conns:         map[*linkConn]struct{}{},
	}
	if sim != nil {
		l.dialNetwork = sim.Dial
		l.listenNetwork = sim.Listen
		l.latency = Latency
	}
	return l
}

// Cut takes a node off the network until Reconnect. Its traffic stalls instead of failing.
func (r *Cluster) Cut(i int) {
	l := r.nodes[i].link
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut == nil {
		l.cut = make(chan struct{})
	}
}

// Reconnect undoes Cut, BlockInbound and DropLarge. It closes all of the node's existing connections.
func (r *Cluster) Reconnect(i int) {
	l := r.nodes[i].link
	l.mu.Lock()
	if l.cut != nil {
		close(l.cut)
		l.cut = nil
	}
	l.inboundBlocked = false
	l.dropsLarge = 0
	conns := l.conns
	l.conns = make(map[*linkConn]struct{})
	l.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
}

// BlockInbound closes a node's inbound connections and rejects new ones. Its outbound connections keep working.
func (r *Cluster) BlockInbound(i int) {
	l := r.nodes[i].link
	l.mu.Lock()
	l.inboundBlocked = true
	var incoming []*linkConn
	for c := range l.conns {
		if c.incoming {
			incoming = append(incoming, c)
		}
	}
	l.mu.Unlock()
	for _, c := range incoming {
		_ = c.Close()
	}
}

// setExited closes all connections and rejects new ones, as the end of a process does, or allows connections again.
func (l *link) setExited(exited bool) {
	l.mu.Lock()
	l.exited = exited
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	if exited {
		for _, c := range conns {
			_ = c.Close()
		}
	}
}

// Direction is a set of the directions of a node's traffic.
type Direction int

// The directions of a node's traffic.
const (
	Sent Direction = 1 << iota
	Received
)

// MaxPacket is the size of the largest packet that DropLarge lets pass.
const MaxPacket = 4000

// DropLarge makes a node's link drop messages above MaxPacket, as a congested or filtered path may. After such a loss,
// the connection delivers nothing more in that direction, and reports no error. The direction 0 repairs the link, but
// connections that have lost a message stay dead.
//
// This does not model a small MTU, which also affects handshakes and depends on TCP's segments. Tests of real processes
// cover the MTU.
func (r *Cluster) DropLarge(i int, direction Direction) {
	l := r.nodes[i].link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropsLarge = direction
}

// DropConnections makes a node's open connections deliver nothing more and report no error, as when a firewall loses
// its state. New connections work.
func (r *Cluster) DropConnections(i int) {
	l := r.nodes[i].link
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		c.dead = Sent | Received
	}
}

// dial connects through the link. On a cut link it blocks until the link is reconnected or ctx is done, and then fails.
func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := l.waitIfCut(ctx.Done()); err != nil {
		return nil, err
	}
	l.mu.Lock()
	exited := l.exited
	l.mu.Unlock()
	if exited {
		return nil, net.ErrClosed
	}
	conn, err := l.dialNetwork(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return l.add(conn, false), nil
}

func (l *link) listen(network, address string) (net.Listener, error) {
	listener, err := l.listenNetwork(network, address)
	if err != nil {
		return nil, err
	}
	return linkListener{listener, l}, nil
}

type linkListener struct {
	net.Listener
	link *link
}

// Accept returns the next connection, tracked by the link. While inbound connections are blocked, Accept closes each
// new one and keeps waiting.
func (l linkListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		l.link.mu.Lock()
		blocked := l.link.inboundBlocked || l.link.exited
		l.link.mu.Unlock()
		if !blocked {
			return l.link.add(conn, true), nil
		}
		_ = conn.Close()
	}
}

// add wraps conn so that the link's delays and cuts apply to it, and tracks the connection until it is closed.
func (l *link) add(conn net.Conn, incoming bool) net.Conn {
	c := &linkConn{Conn: conn, link: l, incoming: incoming, closed: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	return c
}

// waitIfCut returns nil unless the link is cut. In that case it blocks until the link is reconnected or canceled is
// closed, and then returns an error either way.
func (l *link) waitIfCut(canceled <-chan struct{}) error {
	l.mu.Lock()
	reconnected := l.cut
	l.mu.Unlock()
	if reconnected == nil {
		return nil
	}
	select {
	case <-reconnected:
	case <-canceled:
	}
	return net.ErrClosed
}

type linkConn struct {
	net.Conn
	link     *link
	incoming bool
	once     sync.Once
	closed   chan struct{}
	dead     Direction // guarded by link.mu
}

// drops reports whether a packet is lost.
func (c *linkConn) drops(direction Direction, size int) bool {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	if size > MaxPacket {
		c.dead |= c.link.dropsLarge & direction
	}
	return c.dead&direction != 0
}

// Read reads from the connection and then applies the link's delay. If the link is cut, Read discards the data, blocks
// until the link is reconnected or the connection is closed, and fails.
func (c *linkConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for err == nil && c.drops(Received, n) {
		n, err = c.Conn.Read(p)
	}
	if err == nil {
		c.delay()
	}
	if cut := c.link.waitIfCut(c.closed); cut != nil {
		return 0, cut
	}
	return n, err
}

// Write writes to the connection, and closes it if that write fails. If the link is cut, Write sends nothing, blocks
// until the link is reconnected or the connection is closed, and fails.
func (c *linkConn) Write(p []byte) (int, error) {
	if cut := c.link.waitIfCut(c.closed); cut != nil {
		return 0, cut
	}
	if c.drops(Sent, len(p)) {
		return len(p), nil
	}
	n, err := c.Conn.Write(p)
	if err != nil {
		_ = c.Close() // The error of the write is the one to report.
	}
	return n, err
}

// delay waits for the latency of the link. A failed write ends the wait: gRPC retries a call in a tight loop until its
// reader sees the failure too, and that loop would stop the simulated clock.
func (c *linkConn) delay() {
	if c.link.latency == 0 {
		return
	}
	select {
	case <-time.After(c.link.latency):
	case <-c.closed:
	}
}

func (c *linkConn) Close() error {
	c.once.Do(func() {
		close(c.closed)
		c.link.mu.Lock()
		delete(c.link.conns, c)
		c.link.mu.Unlock()
	})
	return c.Conn.Close()
}
