package transport

import (
	"errors"
	"net"
	"sync/atomic"
	"time"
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

// raftConn is a Raft stream that the RaftLayer tracks in order to close it at shutdown. Raft itself leaves inbound
// streams open.
type raftConn struct {
	net.Conn
	layer        *RaftLayer
	dialedNodeID string // empty for an inbound stream
	// awaitingFirstRead is true while a read deadline is set, which the first bytes clear.
	awaitingFirstRead atomic.Bool
}

// Read reads from the connection. If the connection is awaiting its first read, the first bytes clear the read
// deadline.
func (c *raftConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.awaitingFirstRead.Load() && c.awaitingFirstRead.Swap(false) {
		_ = c.SetReadDeadline(time.Time{})
	}
	return n, err
}

func (c *raftConn) Close() error {
	c.layer.unregister(c)
	return c.Conn.Close()
}
