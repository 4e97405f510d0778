package conns

import (
	"crypto/tls"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"meridian/cluster/base/fairshare"
)

// helloOnly passes a ClientHello on, and replaces the client's next flight with a call of instead.
type helloOnly struct {
	net.Conn
	instead   func()
	sentHello bool
}

func (c *helloOnly) Write(b []byte) (int, error) {
	if c.sentHello {
		c.instead()
		return 0, net.ErrClosed
	}
	c.sentHello = true
	return c.Conn.Write(b)
}

// The clients ignore their errors, because only the server's view of the connection is tested.
func TestHandshakeFailureTellsRejectionsFromHealthChecks(t *testing.T) {
	trusting := &tls.Config{InsecureSkipVerify: true}
	forHTTP := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}}
	handshake := func(config *tls.Config) func(*net.TCPConn) {
		return func(c *net.TCPConn) { _ = tls.Client(c, config).Handshake() }
	}
	const unknownCA = "\x15\x03\x03\x00\x02\x02\x30"
	for name, test := range map[string]struct {
		client func(*net.TCPConn)
		want   FailureReason
	}{
		"alert in TLS 1.3": {handshake(&tls.Config{ServerName: "other"}), CertificateRejected},
		"alert in TLS 1.2": {handshake(&tls.Config{ServerName: "other", MaxVersion: tls.VersionTLS12}), CertificateRejected},
		"unencrypted alert in TLS 1.3": {func(c *net.TCPConn) {
			_ = tls.Client(&helloOnly{Conn: c, instead: func() { _, _ = io.WriteString(c, unknownCA) }}, trusting).Handshake()
		}, CertificateRejected},
		"close after the certificate": {func(c *net.TCPConn) {
			_ = tls.Client(&helloOnly{Conn: c, instead: func() {}}, trusting).Handshake()
		}, HungUp},
		"HTTP client that closes after the handshake": {handshake(forHTTP), HungUp},
		"TLS health check": {handshake(trusting), ""},
		"TCP health check": {func(*net.TCPConn) {}, NoHello},
		"old TLS version": {
			handshake(&tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10}),
			OtherFailure,
		},
		"request": {func(c *net.TCPConn) {
			_, _ = io.WriteString(tls.Client(c, forHTTP), "GET / HTTP/1.0\r\n\r\n")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewUnstartedServer(http.NotFoundHandler())
			guard := NewGuard(16, 16, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
			s.Listener = guard.Listener(s.Listener, nil)
			reason := make(chan FailureReason, 1)
			s.Config.ConnState = func(c net.Conn, state http.ConnState) {
				if state == http.StateClosed {
					reason <- HandshakeFailure(c)
				}
			}
			Instrument(s.Config).ErrorLog = log.New(io.Discard, "", 0)
			s.StartTLS()
			defer s.Close()
			conn, err := net.DialTCP("tcp", nil, s.Listener.Addr().(*net.TCPAddr))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			test.client(conn)
			_ = conn.CloseWrite() // the server may have closed first
			if got := <-reason; got != test.want {
				t.Errorf("got the reason %q, want %q", got, test.want)
			}
		})
	}
}
