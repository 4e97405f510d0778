package link

import (
	"net"
	"slices"
	"sync"
	"testing"
)

// Network connects hosts at a distance through TCP proxies on loopback, until the test ends. It can cut hosts off.
type Network struct {
	t         testing.TB
	distances Distances

	mu     sync.Mutex
	cutOff []int
	healed chan struct{} // closed when the hosts in cutOff are connected again
}

// NewNetwork returns a network in which all hosts are connected.
func NewNetwork(t testing.TB, distances Distances) *Network {
	return &Network{t: t, distances: distances, healed: make(chan struct{})}
}

// Proxy returns the address at which one host reaches a server on another.
func (n *Network) Proxy(from, to int, server string) string {
	n.t.Helper()
	return n.SharedProxy(func(net.Conn) (int, error) { return from, nil }, to, server)
}

// SharedProxy is like Proxy for a server that advertises one address to all hosts. The function origin returns the host
// that has opened a connection.
func (n *Network) SharedProxy(origin func(client net.Conn) (host int, err error), to int, server string) string {
	n.t.Helper()
	return listen(n.t, func(client net.Conn) {
		from, err := origin(client)
		if err != nil {
			n.t.Logf("the proxy drops a connection of unknown origin: %v", err)
			return
		}
		r := route{network: "tcp", server: server, rtt: n.distances(from, to)}
		r.waitUntilUp = func() { n.waitUntilConnected(from, to) }
		r.forward(n.t, client)
	})
}

// CutOff separates the hosts from all others until Heal. As with lost packets, no connection is closed, and its data
// arrives after Heal.
func (n *Network) CutOff(hosts ...int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cutOff = append(n.cutOff, hosts...)
}

// Heal connects all hosts again.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cutOff = nil
	close(n.healed)
	n.healed = make(chan struct{})
}

func (n *Network) waitUntilConnected(a, b int) {
	n.mu.Lock()
	isCut := slices.Contains(n.cutOff, a) != slices.Contains(n.cutOff, b)
	healed := n.healed
	n.mu.Unlock()
	if isCut {
		select {
		case <-healed:
		case <-n.t.Context().Done():
		}
	}
}
