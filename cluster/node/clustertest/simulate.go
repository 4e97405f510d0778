package clustertest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// Latency is the simulated time that a message takes between two nodes.
const Latency = time.Millisecond

// simulations maps each running simulated test to its *simulation.
var simulations sync.Map

// simulation is the clock and the network that the regions of one simulated test share.
type simulation struct {
	*Network
	started time.Time
	ports   int // the number of addresses that are assigned
}

// Simulate runs a test in parallel with others, on a simulated clock (testing/synctest). The regions that the test
// creates with [New] or [Prepare] use that clock and an in-memory network.
//
// The clock advances only while every goroutine of the test is blocked. Computation and disk access therefore take no
// time, timeouts are exact, and a busy machine cannot cause an election. A loop that never sleeps or waits for a
// message stops the clock, and so does a goroutine that waits for a mutex. The test cannot have subtests: call
// Simulate in each of them.
func Simulate(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		simulations.Store(t, &simulation{Network: NewNetwork(), started: time.Now()})
		t.Cleanup(func() {
			simulations.Delete(t)
			time.Sleep(time.Minute) // The clock stops with the test, so every pending timeout has to expire first.
		})
		test(t)
	})
}

// simulationOf returns the simulation in which a test runs, or nil if the test runs on the real clock.
func simulationOf(tb testing.TB) *simulation {
	s, ok := simulations.Load(tb)
	if !ok {
		return nil
	}
	return s.(*simulation)
}

// bootTime is the simulated clock on which leases are measured.
func (s *simulation) bootTime() time.Duration { return time.Hour + time.Since(s.started) }

// addresses returns addresses that no other node of the simulation has.
func (s *simulation) addresses(count int) []string {
	addresses := make([]string, count)
	for i := range addresses {
		s.ports++
		addresses[i] = fmt.Sprintf("127.0.0.1:%d", 10000+s.ports)
	}
	return addresses
}

// Network connects addresses in memory. A goroutine that waits for one of its connections lets the simulated clock
// advance, which a real socket does not.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
}

// NewNetwork returns a network without listeners.
func NewNetwork() *Network { return &Network{listeners: map[string]*bufconn.Listener{}} }

// Listen is [net.Listen] on this network. It replaces an earlier listener of the address.
func (n *Network) Listen(_, address string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = bufconn.Listen(16 << 10)
	return n.listeners[address], nil
}

// Dial is [net.Dialer.DialContext] on this network. Every failure, including a done ctx, is reported as
// syscall.ECONNREFUSED.
func (n *Network) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	n.mu.Lock()
	listener := n.listeners[address]
	n.mu.Unlock()
	if listener == nil {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := listener.DialContext(ctx)
	if err != nil {
		return nil, syscall.ECONNREFUSED
	}
	return conn, nil
}
