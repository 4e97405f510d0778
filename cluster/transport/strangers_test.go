package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

func TestUnauthenticatedPeersAreBounded(t *testing.T) {
	ca := newTestCA(t, "r1")
	server, _ := open(t, ca.config("server"))
	t.Run("bytes", func(t *testing.T) {
		conn, err := net.Dial("tcp", server.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		// A stream of small TLS records that never become a handshake.
		junk := strings.Repeat("\x16\x03\x01\x40\x00"+strings.Repeat("\x01\x00\x3f\xfc", 4096), 8)
		_, _ = conn.Write([]byte(junk))
		_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("connection still open after more bytes than a handshake has")
		}
	})
	t.Run("connections", func(t *testing.T) {
		var conns []net.Conn
		defer func() {
			for _, c := range conns {
				_ = c.Close()
			}
		}()
		for range handshakesAtOnce + 8 {
			conn, err := net.Dial("tcp", server.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, conn)
		}
		for i, want := range map[int]error{8: io.EOF, len(conns) - 1: os.ErrDeadlineExceeded} {
			patience := map[error]time.Duration{io.EOF: handshakeTimeout / 2, os.ErrDeadlineExceeded: 50 * time.Millisecond}
			_ = conns[i].SetReadDeadline(time.Now().Add(patience[want]))
			if _, err := conns[i].Read(make([]byte, 1)); !errors.Is(err, want) {
				t.Errorf("silent connection %d: %v, want %v: the oldest give way to the newest", i, err, want)
			}
		}
	})
}

func TestCloseEndsHandshakes(t *testing.T) {
	server, _ := open(t, newTestCA(t, "r1").config("server"))
	conn, err := net.Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for server.handshakes.Used() == 0 {
		time.Sleep(time.Millisecond)
	}
	began := time.Now()
	_ = server.Close()
	if took := time.Since(began); took > handshakeTimeout/2 {
		t.Errorf("Close waited %v for a silent connection", took)
	}
}

func TestLimitedConn(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	go func() { _, _ = far.Write(make([]byte, 64)); _ = far.Close() }()
	c := &limitedConn{Conn: near, left: 10}
	n, err := io.ReadFull(c, make([]byte, 20))
	if n != 10 || !errors.Is(err, errTooMuch) {
		t.Fatalf("read %d, %v; want 10 and the limit", n, err)
	}
	c.lifted = true
	if n, _ := io.ReadFull(c, make([]byte, 20)); n != 20 {
		t.Fatalf("after lift read %d, want 20", n)
	}
}
