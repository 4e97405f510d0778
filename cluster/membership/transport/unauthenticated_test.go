package transport

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// simulateServer runs a test on a simulated clock, with a transport that listens in memory. The clock stands still
// while the test works. So if the server closes a connection at once, the handshake timeout cannot be the cause.
func simulateServer(t *testing.T, test func(t *testing.T, server *Transport, dial func() net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		listener := bufconn.Listen(1 << 10)
		cfg := newTestCA(t, "r1").config("server")
		cfg.Advertise = "127.0.0.1:1"
		cfg.Listen = func(string, string) (net.Listener, error) { return listener, nil }
		server, _ := open(t, cfg)
		test(t, server, func() net.Conn {
			conn, err := listener.Dial()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			synctest.Wait()
			return conn
		})
	})
}

// isClosed reports whether the server closes a connection well before the handshake timeout.
func isClosed(conn net.Conn) bool {
	_ = conn.SetReadDeadline(time.Now().Add(handshakeTimeout / 10)) // It fails only on a closed connection.
	_, err := io.Copy(io.Discard, conn)
	return err == nil
}

func TestHandshakeBytesAreBounded(t *testing.T) {
	simulateServer(t, func(t *testing.T, _ *Transport, dial func() net.Conn) {
		conn := dial()
		// TLS records that announce a ClientHello of 64 KiB and never complete it.
		record := "\x16\x03\x01\x00\x04"
		junk := record + "\x01\x00\xff\xff" + strings.Repeat(record+"junk", maxHandshakeBytes/len(record+"junk"))
		began := time.Now()
		_, _ = conn.Write([]byte(junk)) // It fails if the server closes the connection first.
		if !isClosed(conn) || time.Since(began) >= handshakeTimeout {
			t.Error("the connection stays open after more bytes than a handshake may have")
		}
	})
}

// More clients connect than maxConcurrentHandshakes allows, and none sends anything. The server must close the oldest
// connections, and keep the newest open.
func TestOldestHandshakesAreEvicted(t *testing.T) {
	simulateServer(t, func(t *testing.T, _ *Transport, dial func() net.Conn) {
		const excess = 8
		var conns []net.Conn
		for range maxConcurrentHandshakes + excess {
			conns = append(conns, dial())
		}
		for i, want := range map[int]bool{0: true, excess: true, len(conns) - 1: false} {
			if got := isClosed(conns[i]); got != want {
				t.Errorf("idle connection %d of %d: closed is %v, want %v", i, len(conns), got, want)
			}
		}
	})
}

func TestCloseEndsHandshakes(t *testing.T) {
	simulateServer(t, func(t *testing.T, server *Transport, dial func() net.Conn) {
		dial()
		if server.handshakes.Used() != 1 {
			t.Fatal("the server is not waiting for the handshake")
		}
		began := time.Now()
		_ = server.Close()
		if took := time.Since(began); took > 0 {
			t.Errorf("Close waited %v for an idle connection; want 0", took)
		}
	})
}

func TestReadsAreLimitedUntilAuthentication(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	go func() { // If these calls fail, the reads below fail the test.
		_, _ = far.Write(make([]byte, 64))
		_ = far.Close()
	}()
	c := &limitedConn{Conn: near, remaining: 10}
	n, err := io.ReadFull(c, make([]byte, 20))
	if n != 10 || !errors.Is(err, errPreAuthLimit) {
		t.Fatalf("read %d bytes with the error %v, want 10 and errPreAuthLimit", n, err)
	}
	c.unlimited = true
	if n, _ := io.ReadFull(c, make([]byte, 20)); n != 20 {
		t.Fatalf("without the limit, read %d bytes, want 20", n)
	}
}
