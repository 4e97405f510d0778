package transport

import (
	"crypto/tls"
	"fmt"
	"net"
)

// trackedConn is an authenticated connection, of any direction and protocol, that is registered so that Expel can close
// it.
type trackedConn struct {
	net.Conn
	transport *Transport
	nodeID    string
	raw       net.Conn // the connection under TLS; closing it does not block on a close_notify
}

// track registers a TLS connection for Expel. Call it before checking membership, or an Expel between the two would
// miss the connection.
func (t *Transport) track(conn net.Conn, nodeID string) *trackedConn {
	c := &trackedConn{Conn: conn, transport: t, nodeID: nodeID, raw: conn.(*tls.Conn).NetConn()}
	t.tracked.Store(c, nil)
	return c
}

func (c *trackedConn) Close() error {
	c.transport.tracked.Delete(c)
	return c.Conn.Close()
}

// Expel breaks every connection to and from a node. Call it after Config.Member has become false for that node.
func (t *Transport) Expel(nodeID string) {
	for key := range t.tracked.Range {
		if c := key.(*trackedConn); c.nodeID == nodeID {
			_ = c.raw.Close() // the connection's user sees the error and closes the TLS layer
		}
	}
}

// checkMember returns an error that wraps ErrPeer if Config.Member rejects the node.
func (t *Transport) checkMember(nodeID string) error {
	if isMember := t.cfg.Member; isMember != nil && !isMember(nodeID) {
		return fmt.Errorf("%w: node %q is not a member", ErrPeer, nodeID)
	}
	return nil
}
