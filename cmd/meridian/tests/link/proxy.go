package link

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

// Proxy forwards TCP connections to a server until the test ends, and returns its own address on loopback. Each round
// trip takes rtt longer, and so does connecting. The network is "tcp" or "unix".
func Proxy(t testing.TB, network, server string, rtt time.Duration) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { forward(t, client, network, server, rtt) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

// forward serves one connection until either side closes it, or the test ends.
func forward(t testing.TB, client net.Conn, network, address string, rtt time.Duration) {
	defer client.Close()
	time.Sleep(rtt)
	server, err := net.Dial(network, address)
	if err != nil {
		t.Logf("the proxy cannot reach its server: %v", err)
		return
	}
	closeBoth := func() {
		client.Close()
		server.Close()
	}
	stop := context.AfterFunc(t.Context(), closeBoth)
	defer stop()
	pass := func(dst, src net.Conn) {
		defer closeBoth()
		_ = Copy(dst, src, rtt/2) // Both ends learn of a failure from their closed connections.
	}
	var upstream sync.WaitGroup
	upstream.Go(func() { pass(server, client) })
	pass(client, server)
	upstream.Wait()
}
