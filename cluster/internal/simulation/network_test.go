package simulation

import (
	"context"
	"net"
	"sync"
	"syscall"

	"meridian/cluster/clustertest"
)

// network is an in-memory network on which the connections between two addresses can be blocked.
type network struct {
	memory *clustertest.Network

	mu      sync.Mutex
	conns   map[way][]net.Conn
	blocked map[way]bool
}

// way is who connects to whom, by their addresses.
type way struct{ from, to string }

func newNetwork() *network {
	return &network{memory: clustertest.NewNetwork(), conns: map[way][]net.Conn{}, blocked: map[way]bool{}}
}

func (n *network) listen(network, address string) (net.Listener, error) {
	return n.memory.Listen(network, address)
}

func (n *network) dial(ctx context.Context, w way) (net.Conn, error) {
	conn, err := n.memory.Dial(ctx, "tcp", w.to)
	if err != nil {
		return nil, err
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
