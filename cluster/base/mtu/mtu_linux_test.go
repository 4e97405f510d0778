package mtu

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func segmentSize(t *testing.T, conn net.Conn) (size int) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	errControl := raw.Control(func(socket uintptr) {
		size, err = syscall.GetsockoptInt(int(socket), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG)
	})
	if err := errors.Join(err, errControl); err != nil {
		t.Fatal(err)
	}
	return size
}

// Limiting the TCP segment size at one end of a connection must limit it in both directions. The other end may be an
// older node or an SDK, which sets no limit.
func TestOneSideLimitsBothDirections(t *testing.T) {
	for side, test := range map[string]struct {
		listen func(network, address string) (net.Listener, error)
		dialer net.Dialer
	}{
		"the listener": {listen: Listen},
		"the dialer":   {listen: net.Listen, dialer: net.Dialer{Control: Control}},
	} {
		listener, err := test.listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		dialed, err := test.dialer.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer dialed.Close()
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		const headers = 40 + 20 // IPv6 and TCP
		if size := max(segmentSize(t, dialed), segmentSize(t, accepted)); size+headers > 1280 {
			t.Errorf("with a limit at %s, a segment has %d bytes; want it to fit into a packet of 1280", side, size)
		}
	}
}
