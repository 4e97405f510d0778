package apitest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api"
)

// KeptConn is a client that keeps its connection for as long as the node allows.
type KeptConn struct {
	T          *testing.T
	Signer     *Harness
	Address    string
	Transport  *http.Transport
	Handshakes atomic.Int64
}

// ServeTLS serves the harness's node over HTTP/1 or HTTP/2, and returns a function that connects a new client.
func (h *Harness) ServeTLS(t *testing.T, version int) (connect func(signer *Harness) *KeptConn) {
	server := httptest.NewUnstartedServer(nil)
	server.Config = h.Server.HTTPServer()
	server.Listener = h.Server.Listener(server.Listener, nil)
	server.EnableHTTP2 = version == 2
	server.StartTLS()
	t.Cleanup(server.Close)
	return func(signer *Harness) *KeptConn {
		transport := server.Client().Transport.(*http.Transport).Clone()
		t.Cleanup(transport.CloseIdleConnections)
		c := &KeptConn{T: t, Signer: signer, Address: server.Listener.Addr().String(), Transport: transport}
		c.Call("DescribeRegions", nil)
		return c
	}
}

func ForHTTPVersions(t *testing.T, test func(t *testing.T, version int)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) { test(t, version) })
	}
}

func (c *KeptConn) Send(r *http.Request) Reply {
	c.T.Helper()
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(tls.ConnectionState, error) { c.Handshakes.Add(1) }}
	r = r.WithContext(httptrace.WithClientTrace(c.T.Context(), trace))
	r.URL.Scheme = "https"
	r.URL.Host = c.Address
	response, err := c.Transport.RoundTrip(r)
	if err != nil {
		c.T.Error(err)
		return Reply{}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		c.T.Error(err)
	}
	return Reply{Status: response.StatusCode, Raw: string(body)}
}

func (c *KeptConn) Call(action string, p Params) Reply {
	c.T.Helper()
	return c.Send(c.Signer.Request(RequestStyle{Method: http.MethodGet}, action, p))
}

// isEndedBy makes a call that must get the given HTTP status, and reports whether the next call needs a new connection.
func (c *KeptConn) isEndedBy(status int, action string, p Params) bool {
	c.T.Helper()
	if got := c.Call(action, p); got.Status != status {
		c.T.Errorf("%s: got %s, want status %d", action, got.Raw, status)
	}
	before := c.Handshakes.Load()
	c.Call("DescribeRegions", nil)
	return c.Handshakes.Load() > before
}

// WantEnd makes a call that must get the given HTTP status. The first argument says whether the node must then close
// the connection.
func (c *KeptConn) WantEnd(want bool, status int, action string, p Params) {
	c.T.Helper()
	if got := c.isEndedBy(status, action, p); got != want {
		c.T.Errorf("%s with status %d ends the connection: %t, want %t", action, status, got, want)
	}
}

var Loopback = netip.MustParsePrefix("127.0.0.0/8")

// Listen serves s on a loopback port, with its production HTTP settings, and returns the address.
func Listen(t testing.TB, s *api.Server, proxies ...netip.Prefix) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := s.HTTPServer()
	done := make(chan error, 1)
	go func() { done <- server.Serve(s.Listener(l, proxies)) }()
	t.Cleanup(func() {
		_ = server.Close()
		if err := <-done; err != http.ErrServerClosed {
			t.Errorf("Serve returned %v; want http.ErrServerClosed", err)
		}
	})
	return l.Addr().String()
}

func Dial(t testing.TB, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

// Ask sends a raw HTTP request and returns the response's status.
func Ask(t *testing.T, c net.Conn, request string) (int, error) {
	t.Helper()
	if _, err := io.WriteString(c, request); err != nil {
		return 0, err
	}
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}
