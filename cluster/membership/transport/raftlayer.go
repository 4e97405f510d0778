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

// ErrBroken means that an outbound Raft stream has failed or timed out. The peer may have received the request.
var ErrBroken = errors.New("transport: the stream broke")

var errNotReady = errors.New("transport: Raft is not accepting streams yet")

// RaftLayer is Raft's view of the transport: a raft.StreamLayer over
// authenticated connections.
type RaftLayer struct {
	transport *Transport
	accepted  chan *inboundStream
	done      chan struct{}

	mu    sync.Mutex
	conns map[*raftConn]struct{} // nil once closed
}

var _ raft.StreamLayer = (*RaftLayer)(nil)

func newRaftLayer(t *Transport) *RaftLayer {
	return &RaftLayer{
		transport: t,
		accepted:  make(chan *inboundStream, 16),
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
// The timeout of a request does not apply, because connecting has limits of its own.
func (l *RaftLayer) Dial(address raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.transport.running, stallTimeout)
	defer cancel()
	var nodeID string
	if l.transport.cfg.PeerID != nil {
		nodeID, _ = l.transport.cfg.PeerID(string(address))
	}
	if err := l.transport.checkMember(nodeID); err != nil {
		return nil, err
	}
	target := string(address)
	if l.transport.cfg.Locate != nil {
		target = "" // the Raft address only identifies the node, so let dial look up where it is
	}
	conn, err := l.transport.dial(ctx, target, nodeID, ProtocolRaft)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	stream := &raftConn{Conn: conn, layer: l, dialedNodeID: nodeID, dialedAddress: address}
	stream.lastRead.Store(new(time.Now()))
	if err := l.register(stream); err != nil {
		return nil, err
	}
	return &outboundStream{raftConn: stream}, nil
}

// Expire makes the streams to a Raft address that have received nothing since a time fail at the start of their next
// request. Requests in flight continue.
func (l *RaftLayer) Expire(address raft.ServerAddress, since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn := range l.conns {
		if conn.dialedAddress == address && !conn.lastRead.Load().After(since) {
			conn.expired.Store(true)
		}
	}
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
			conn.abort()
		}
	}
}

// deliver queues an inbound stream of a member for Accept. It does not block.
func (l *RaftLayer) deliver(peer *peerConn) error {
	if err := l.transport.checkMember(peer.nodeID); err != nil {
		return err
	}
	conn := &raftConn{Conn: peer, layer: l}
	if err := l.register(conn); err != nil {
		return err
	}
	select {
	case l.accepted <- &inboundStream{raftConn: conn}:
		return nil
	default: // Raft has not started or is far behind; the peer will redial
		_ = conn.Close()
		return errNotReady
	}
}

// register adds a stream to those that Close closes. If the layer is already closed, it closes the stream and fails.
func (l *RaftLayer) register(conn *raftConn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns == nil {
		_ = conn.Conn.Close()
		return net.ErrClosed
	}
	l.conns[conn] = struct{}{}
	return nil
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
