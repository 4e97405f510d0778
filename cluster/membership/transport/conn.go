package transport

import (
	"errors"
	"net"
)

var errPreAuthLimit = errors.New("transport: too many bytes before authentication")

// limitedConn bounds the bytes read from a connection before authentication. The fields need no lock, because the
// goroutine that reads the handshake is the one that sets unlimited.
type limitedConn struct {
	net.Conn
	remaining int
	unlimited bool
}

func (c *limitedConn) Read(p []byte) (int, error) {
	if c.unlimited {
		return c.Conn.Read(p)
	}
	if c.remaining <= 0 {
		return 0, errPreAuthLimit
	}
	if len(p) > c.remaining {
		p = p[:c.remaining]
	}
	n, err := c.Conn.Read(p)
	c.remaining -= n
	return n, err
}

// peerConn is an authenticated inbound connection.
type peerConn struct {
	net.Conn
	nodeID  string
	foreign bool // the peer presented a different Config.Identity
}
