package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// ErrUnreachable means that a Raft stream could not be opened, so nothing was sent.
var ErrUnreachable = errors.New("transport: node cannot be reached")

var errNotReady = errors.New("transport: Raft is not accepting streams yet")

// RaftLayer is Raft's view of the transport: a raft.StreamLayer over
// authenticated connections.
type RaftLayer struct {
	transport *Transport
	accepted  chan *raftConn
	done      chan struct{}

	mu    sync.Mutex
	conns map[*raftConn]struct{} // nil once closed
}

var _ raft.StreamLayer = (*RaftLayer)(nil)

func newRaftLayer(t *Transport) *RaftLayer {
	return &RaftLayer{
		transport: t,
		accepted:  make(chan *raftConn, 16),
		done:      make(chan struct{}),
		conns:     make(map[*raftConn]struct{}),
	}
}

// Accept waits for a stream that a peer opened.
func (l *RaftLayer) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Dial opens a stream to the node with the given Raft address. A failure to connect wraps ErrUnreachable.
func (l *RaftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var nodeID string
	if l.transport.cfg.PeerID != nil {
		nodeID, _ = l.transport.cfg.PeerID(string(address))
	}
	if err := l.transport.checkMember(nodeID); err != nil {
		return nil, err
	}
	if l.transport.cfg.Locate != nil {
		address = "" // the Raft address only identifies the node, so let dial look up where it is
	}
	conn, err := l.transport.dial(ctx, string(address), nodeID, ProtocolRaft)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return l.register(conn, nodeID)
}

// Addr returns the node's address in Raft's configuration.
func (l *RaftLayer) Addr() net.Addr {
	return advertisedAddr(cmp.Or(l.transport.cfg.Label, l.transport.cfg.Advertise))
}

// Close closes the layer and all its streams. The transport's listener stays open.
func (l *RaftLayer) Close() error {
	l.mu.Lock()
	conns := l.conns
	l.conns = nil
	l.mu.Unlock()
	if conns != nil {
		close(l.done)
	}
	for conn := range conns {
		_ = conn.Conn.Close()
	}
	return nil
}

// disconnect breaks the outbound streams to a node. Raft closes them when it sees the error.
func (l *RaftLayer) disconnect(nodeID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn := range l.conns {
		if conn.dialedNodeID == nodeID {
			_ = conn.Conn.(*trackedConn).raw.Close()
		}
	}
}

// deliver queues an inbound stream of a member for Accept. It does not block.
func (l *RaftLayer) deliver(peer *peerConn) error {
	if err := l.transport.checkMember(peer.nodeID); err != nil {
		return err
	}
	conn, err := l.register(peer, "")
	if err != nil {
		return err
	}
	conn.awaitingFirstRead.Store(true)
	_ = conn.SetReadDeadline(time.Now().Add(firstFrameTimeout))
	select {
	case l.accepted <- conn:
		return nil
	default: // Raft has not started or is far behind; the peer will redial
		_ = conn.Close()
		return errNotReady
	}
}

// register adds a stream to those that Close closes. If the layer is already closed, it closes the stream and fails.
func (l *RaftLayer) register(raw net.Conn, dialedNodeID string) (*raftConn, error) {
	conn := &raftConn{Conn: raw, layer: l, dialedNodeID: dialedNodeID}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns == nil {
		_ = raw.Close()
		return nil, net.ErrClosed
	}
	l.conns[conn] = struct{}{}
	return conn, nil
}

func (l *RaftLayer) unregister(conn *raftConn) {
	l.mu.Lock()
	delete(l.conns, conn)
	l.mu.Unlock()
}

// advertisedAddr is a net.Addr that is only a string, so it does not have to resolve on this host.
type advertisedAddr string

func (advertisedAddr) Network() string  { return "tcp" }
func (a advertisedAddr) String() string { return string(a) }
