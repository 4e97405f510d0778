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
	r := route{network: network, server: server, rtt: rtt, waitUntilUp: func() {}}
	return listen(t, func(client net.Conn) { r.forward(t, client) })
}

// listen accepts connections on loopback until the test ends, and returns the address. It closes each connection when
// serve returns.
func listen(t testing.TB, serve func(client net.Conn)) string {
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
			running.Go(func() {
				defer client.Close()
				serve(client)
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

// route is the way from a proxy's clients to its server.
type route struct {
	network     string
	server      string
	rtt         time.Duration
	waitUntilUp func() // blocks while the route is cut
}

// forward serves one connection until either side closes it, or the test ends.
func (r route) forward(t testing.TB, client net.Conn) {
	r.waitUntilUp()
	time.Sleep(r.rtt)
	server, err := net.Dial(r.network, r.server)
	if err != nil {
		t.Logf("the proxy cannot reach its server: %v", err)
		return
	}
	closeBoth := func() {
		_ = client.Close()
		_ = server.Close()
	}
	stop := context.AfterFunc(t.Context(), closeBoth)
	defer stop()
	pass := func(dst, src net.Conn) {
		defer closeBoth()
		_ = Copy(routeEnd{r, dst}, src, r.rtt/2) // Both ends learn of a failure from their closed connections.
		r.waitUntilUp()
	}
	var upstream sync.WaitGroup
	upstream.Go(func() { pass(server, client) })
	pass(client, server)
	upstream.Wait()
}

// routeEnd writes to a connection while its route is up.
type routeEnd struct {
	route route
	conn  net.Conn
}

func (e routeEnd) Write(data []byte) (int, error) {
	e.route.waitUntilUp()
	return e.conn.Write(data)
}
