package conns

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/base/fairshare"
	"meridian/store/storetest/tier"
)

func await(t *testing.T, description string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", description)
		}
	}
}

// busyServer is a TLS server that computes one handshake at a time. Its slot for that is occupied until resume is
// called, so new handshakes have to queue.
type busyServer struct {
	*httptest.Server
	guard     *Guard
	isProxied bool
	computed  atomic.Int64
	resume    func()
}

func newBusyServer(t *testing.T, isProxied bool) *busyServer {
	s := &busyServer{Server: httptest.NewUnstartedServer(http.NotFoundHandler()), isProxied: isProxied}
	s.guard = NewGuard(16, 16, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
	s.guard.handshakes.Slots = 1
	var proxies []netip.Prefix
	if isProxied {
		proxies = append(proxies, netip.MustParsePrefix("127.0.0.0/8"))
	}
	s.Listener = s.guard.Listener(s.Listener, proxies)
	Instrument(s.Config).ErrorLog = log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		s.computed.Add(1)
		return nil, nil
	}}
	s.StartTLS()
	t.Cleanup(s.Close)
	busy, resume := context.WithCancel(t.Context())
	s.resume = resume
	taken := make(chan struct{})
	go s.guard.handshakes.Do(busy, "others", func() {
		close(taken)
		<-busy.Done()
	})
	<-taken
	return s
}

// connect starts a TLS handshake, and waits until the server has queued it.
func (s *busyServer) connect(t *testing.T) (_ *net.TCPConn, result chan error) {
	before := s.waiting()
	conn, err := net.Dial("tcp", s.Listener.Addr().String())
	if err == nil && s.isProxied {
		_, err = io.WriteString(conn, "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	result = make(chan error, 1)
	go func() { result <- tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	await(t, "the handshake waits", func() bool { return s.waiting() > before })
	return conn.(*net.TCPConn), result
}

func (s *busyServer) waiting() int {
	waiting, _ := s.guard.HandshakeBacklog()
	return waiting
}

// Four TLS handshakes are waiting in the queue. Three of the clients then close, reset or half-close their connections.
// The server must compute only the remaining client's handshake.
func TestNoHandshakeIsComputedForAClientThatHasLeft(t *testing.T) {
	for _, isProxied := range []bool{false, true} {
		t.Run(fmt.Sprint("proxied=", isProxied), func(t *testing.T) {
			s := newBusyServer(t, isProxied)
			closed, _ := s.connect(t)
			reset, _ := s.connect(t)
			halfClosed, _ := s.connect(t) // this is how a proxy forwards a close
			_, patient := s.connect(t)
			if err := errors.Join(closed.Close(), reset.SetLinger(0), reset.Close(), halfClosed.CloseWrite()); err != nil {
				t.Fatal(err)
			}
			s.resume()
			if err := <-patient; err != nil {
				t.Error(err)
			}
			await(t, "all handshakes have left the queue", func() bool { return s.guard.Abandoned()+s.computed.Load() == 4 })
			if got := s.computed.Load(); got != 1 {
				t.Errorf("the server has computed %d handshakes, want 1", got)
			}
		})
	}
}

func TestDisconnectedClientLeavesTheHandshakeQueueImmediately(t *testing.T) {
	tier.Slow(t)
	s := newBusyServer(t, false)
	conn, _ := s.connect(t)
	conn.Close()
	await(t, "the connection is dropped", func() bool { return s.waiting() == 0 && s.guard.Open() == 0 })
	if got := s.guard.Abandoned(); got != 1 {
		t.Errorf("%d handshakes count as abandoned, want 1", got)
	}
}

// After a HelloRetryRequest, the server signs in response to the client's second ClientHello. That work must also run
// in the bounded queue of handshakes, or a client could use it to bypass the limit.
func TestSecondClientHelloCountsAsAHandshake(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	guard := NewGuard(16, 16, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
	server.Listener = guard.Listener(server.Listener, nil)
	Instrument(server.Config)
	server.TLS = &tls.Config{
		// The client's first ClientHello has no key share for this curve, which forces a HelloRetryRequest.
		CurvePreferences: []tls.CurveID{tls.CurveP521},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if !hello.Conn.(*Conn).inHandshake.Load() {
				t.Error("the server signs outside the queue of handshakes")
			}
			return nil, nil
		},
	}
	server.StartTLS()
	defer server.Close()
	client, err := tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{ServerName: "kms", InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if !client.ConnectionState().HelloRetryRequest {
		t.Error("the server has not asked for a second ClientHello")
	}
}
