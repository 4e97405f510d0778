package simulation

import (
	"context"
	"net"
	"sync"
	"syscall"

	"meridian/cluster/node/clustertest"
)

// network is an in-memory network on which the connections between two addresses can be blocked.
type network struct {
	inMemory *clustertest.Network

	mu      sync.Mutex
	conns   map[route][]net.Conn
	blocked map[route]bool
}

// route is the direction of a connection: from the address that dials to the address that is dialed.
type route struct{ from, to string }

func newNetwork() *network {
	return &network{inMemory: clustertest.NewNetwork(), conns: map[route][]net.Conn{}, blocked: map[route]bool{}}
}

func (n *network) listen(network, address string) (net.Listener, error) {
	return n.inMemory.Listen(network, address)
}

func (n *network) dial(ctx context.Context, w route) (net.Conn, error) {
	conn, err := n.inMemory.Dial(ctx, "tcp", w.to)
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

// block breaks a node's outbound connections to others and prevents new ones. Its inbound connections keep working.
func (n *network) block(from *simNode, to ...*simNode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, other := range to {
		w := route{from.address, other.address}
		n.blocked[w] = true
		for _, conn := range n.conns[w] {
			_ = conn.Close() // never fails
		}
		delete(n.conns, w)
	}
}

// cut blocks the connections between one node and each of the others, in both directions.
func (n *network) cut(one *simNode, others ...*simNode) {
	for _, other := range others {
		n.block(one, other)
		n.block(other, one)
	}
}

// unblock allows connections between one node and each of the others again, in both directions.
func (n *network) unblock(one *simNode, others ...*simNode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, other := range others {
		delete(n.blocked, route{one.address, other.address})
		delete(n.blocked, route{other.address, one.address})
	}
}
