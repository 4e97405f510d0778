package simulation

import (
	"context"
	"net"
	"sync"
	"syscall"

	"google.golang.org/grpc/test/bufconn"
)

// network is connections in memory between addresses.
type network struct {
	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
	conns     map[way][]net.Conn
	blocked   map[way]bool
}

// way is who connects to whom, by their addresses.
type way struct{ from, to string }

func newNetwork() *network {
	return &network{listeners: map[string]*bufconn.Listener{}, conns: map[way][]net.Conn{}, blocked: map[way]bool{}}
}

func (n *network) listen(_, address string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = bufconn.Listen(16 << 10)
	return n.listeners[address], nil
}

func (n *network) dial(ctx context.Context, w way) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[w.to]
	n.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := l.DialContext(ctx)
	if err != nil {
		return nil, syscall.ECONNREFUSED
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.blocked[w] {
		_ = conn.Close() // never fails
		return nil, syscall.EHOSTUNREACH
	}
	n.conns[w] = append(n.conns[w], conn)
	return conn, nil
}

// block breaks the connections that a node has made to others, and lets it make no more. Theirs to it go on.
func (n *network) block(from *node, to ...*node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, other := range to {
		w := way{from.address, other.address}
		n.blocked[w] = true
		for _, conn := range n.conns[w] {
			_ = conn.Close() // never fails
		}
		delete(n.conns, w)
	}
}

// cut is block in both directions.
func (n *network) cut(one *node, others ...*node) {
	for _, other := range others {
		n.block(one, other)
		n.block(other, one)
	}
}

// join takes a cut back.
func (n *network) join(one *node, others ...*node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, other := range others {
		delete(n.blocked, way{one.address, other.address})
		delete(n.blocked, way{other.address, one.address})
	}
}
