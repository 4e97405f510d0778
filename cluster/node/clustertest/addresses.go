package clustertest

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// addresses returns unused addresses on the network of the region.
func (r *Cluster) addresses(count int) []string {
	if r.sim != nil {
		return r.sim.addresses(count)
	}
	return freeAddresses(r.tb, count)
}

// assignedAddresses holds the addresses of all regions in this process, which stay reserved while a node is stopped.
var assignedAddresses sync.Map

// freeAddresses returns loopback addresses that are not in use and not assigned to another region.
func freeAddresses(tb testing.TB, count int) []string {
	tb.Helper()
	var addresses []string
	var open []io.Closer
	for len(addresses) < count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			tb.Fatal(err)
		}
		open = append(open, l)
		if _, taken := assignedAddresses.LoadOrStore(l.Addr().String(), true); !taken {
			addresses = append(addresses, l.Addr().String())
		}
	}
	for _, l := range open {
		_ = l.Close()
	}
	return addresses
}

// listenWithRetry listens on an address that a stopped node may not have released yet.
func listenWithRetry(network, address string) (net.Listener, error) {
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		l, err := net.Listen(network, address)
		if err == nil || time.Now().After(deadline) {
			return l, err
		}
	}
}
