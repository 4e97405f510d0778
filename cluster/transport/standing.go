package transport

import (
	"crypto/tls"
	"fmt"
	"net"
)

// standing is an authenticated connection, of either direction and protocol, that Expel can find.
type standing struct {
	net.Conn
	transport *Transport
	nodeID    string
	raw       net.Conn // below TLS, which would wait to say goodbye
}

// track comes before asking whether the node is a member, or an Expel in between would miss the connection.
func (t *Transport) track(conn net.Conn, nodeID string) *standing {
	c := &standing{Conn: conn, transport: t, nodeID: nodeID, raw: conn.(*tls.Conn).NetConn()}
	t.standing.Store(c, nil)
	return c
}

func (c *standing) Close() error {
	c.transport.standing.Delete(c)
	return c.Conn.Close()
}

// Expel breaks every connection to and from a node, for which Config.Member has become false.
func (t *Transport) Expel(nodeID string) {
	for key := range t.standing.Range {
		if c := key.(*standing); c.nodeID == nodeID {
			_ = c.raw.Close() // its user finds that, and closes the rest
		}
	}
}

func (t *Transport) member(nodeID string) error {
	if member := t.cfg.Member; member != nil && !member(nodeID) {
		return fmt.Errorf("%w: node %q is not a member", ErrPeer, nodeID)
	}
	return nil
}
