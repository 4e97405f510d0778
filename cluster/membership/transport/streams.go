package transport

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raftConn is a Raft stream that the RaftLayer tracks in order to close it at shutdown. Raft itself leaves inbound
// streams open.
type raftConn struct {
	net.Conn
	layer *RaftLayer

	// These fields are set only for an outbound stream.
	dialedNodeID  string
	dialedAddress raft.ServerAddress
	lastRead      atomic.Pointer[time.Time] // when the stream was opened or has last received data
	expired       atomic.Bool               // see RaftLayer.Expire
}

func (c *raftConn) Close() error {
	c.layer.unregister(c)
	return c.Conn.Close()
}

// abort breaks an outbound stream without blocking. Raft closes the stream when it sees the error.
func (c *raftConn) abort() { _ = c.Conn.(*trackedConn).raw.Close() }

// outboundStream is a stream that this node has opened. When a request fails, the other streams to the same node expire
// unless they have received data meanwhile. They have probably died too, and each would cost another timeout.
type outboundStream struct {
	*raftConn
	requestStarted time.Time
}

// SetDeadline breaks the stream if it has expired. Raft calls SetDeadline at the start of each request.
func (s *outboundStream) SetDeadline(deadline time.Time) error {
	if s.expired.Load() {
		s.abort()
	}
	s.requestStarted = time.Now()
	return s.Conn.SetDeadline(deadline)
}

func (s *outboundStream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.lastRead.Store(new(time.Now()))
		s.expired.Store(false)
	}
	return n, s.check(err)
}

func (s *outboundStream) Write(p []byte) (int, error) {
	n, err := s.Conn.Write(p)
	return n, s.check(err)
}

// check wraps an error in ErrBroken. If the error is the first sign of a problem, the other streams expire.
func (s *outboundStream) check(err error) error {
	if err == nil {
		return nil
	}
	s.abort()
	if !s.expired.Load() {
		s.layer.Expire(s.dialedAddress, s.requestStarted)
	}
	return fmt.Errorf("%w: %w", ErrBroken, err)
}

// inboundStream is a stream that a peer has opened. It may be idle between two requests, but fails if a request stalls
// for stallTimeout. Raft handles nothing else while it reads a snapshot, and sets no deadline itself.
type inboundStream struct {
	*raftConn
	idle atomic.Bool // the last request has its response, and the next has not begun
}

func (s *inboundStream) Read(p []byte) (int, error) {
	var deadline time.Time
	if !s.idle.Load() {
		deadline = time.Now().Add(stallTimeout)
	}
	_ = s.SetReadDeadline(deadline) // If the stream is closed, Read reports that.
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.idle.Store(false)
	}
	return n, err
}

func (s *inboundStream) Write(p []byte) (int, error) {
	s.idle.Store(true)
	return s.Conn.Write(p)
}
