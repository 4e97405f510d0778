package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	grpccredentials "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/stats"
)

// MaxMessage bounds an internode message, in bytes. A caller may allow a larger response. The largest message is a
// batch of forwarded commands, each of up to about 100 KiB with all its tags and policies.
const MaxMessage = 1 << 20

// ProbeSize is the size of a message that needs the largest packets of any path, in bytes.
const ProbeSize = 32 << 10

// flowWindow is the size of HTTP/2's flow control windows, in bytes. Without a fixed size, gRPC estimates the bandwidth
// with a ping after nearly every message, which doubles the packets of a small RPC.
const flowWindow = 4 * MaxMessage

func newServer(t *Transport) *grpc.Server {
	return grpc.NewServer(
		grpc.Creds(&preAuthenticated{}),
		grpc.UnaryInterceptor(t.interceptUnary),
		grpc.StreamInterceptor(t.interceptStream),
		grpc.MaxRecvMsgSize(MaxMessage),
		grpc.MaxConcurrentStreams(4096),
		grpc.StaticStreamWindowSize(flowWindow),
		grpc.StaticConnWindowSize(flowWindow),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.WaitForHandlers(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime:             5 * time.Second,
			PermitWithoutStream: true,
		}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 15 * time.Second, Timeout: 5 * time.Second}),
	)
}

// Client returns the shared gRPC connection to a node, which the caller must not close. It connects on first use,
// reconnects after a failure, and is closed by Disconnect and Close. Config.Locate must be set.
func (t *Transport) Client(nodeID string) (*grpc.ClientConn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, net.ErrClosed
	}
	if conn, ok := t.clients[nodeID]; ok {
		return conn, nil
	}
	conn, err := t.Connect(nodeID, "")
	if err != nil {
		return nil, err
	}
	t.clients[nodeID] = conn
	return conn, nil
}

// redial ends the backoff of the shared connection to a node that has just connected. Calls fail during a backoff, so a
// node that has started would otherwise count as unreachable for up to half a second.
func (t *Transport) redial(nodeID string) {
	t.mu.Lock()
	conn := t.clients[nodeID]
	t.mu.Unlock()
	// ResetConnectBackoff reads gRPC's map of subchannels without a lock, and the first dial writes to that map. A
	// connection that is in a backoff has made its first dial.
	if conn != nil && conn.GetState() == connectivity.TransientFailure {
		conn.ResetConnectBackoff()
	}
}

// Connect is like Client, but returns a new connection that the caller must close. If address is not empty, only that
// address is dialed.
func (t *Transport) Connect(nodeID, address string) (*grpc.ClientConn, error) {
	watch := &clientWatch{limit: t.cfg.ResponseTimeout}
	return grpc.NewClient("passthrough:///"+nodeID,
		grpc.WithTransportCredentials(&preAuthenticated{nodeID: nodeID}),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := t.dial(ctx, address, nodeID, ProtocolRPC)
			if err != nil {
				return nil, err
			}
			return watch.watch(conn), nil
		}),
		grpc.WithUnaryInterceptor(watch.intercept),
		// A peer that restarts must be found again within a fraction of an election.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay:  25 * time.Millisecond,
				Multiplier: 1.5,
				Jitter:     0.2,
				MaxDelay:   500 * time.Millisecond,
			},
			MinConnectTimeout: 2 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:                10 * time.Second,
			Timeout:             5 * time.Second,
			PermitWithoutStream: true,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage)),
		grpc.WithStaticStreamWindowSize(flowWindow),
		grpc.WithStaticConnWindowSize(flowWindow),
		grpc.WithStatsHandler(sendWatcher{}),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
	)
}

// SendTracker records whether an RPC was handed to a connection. An RPC that failed before that has certainly not
// reached the peer.
type SendTracker struct{ sent atomic.Bool }

type sendTrackerKey struct{}

// TrackSend returns a context for one RPC and the tracker for that RPC.
func TrackSend(ctx context.Context) (context.Context, *SendTracker) {
	s := new(SendTracker)
	return context.WithValue(ctx, sendTrackerKey{}, s), s
}

// Left reports whether any part of the RPC may have reached the network.
func (s *SendTracker) Left() bool { return s.sent.Load() }

// sendWatcher is a gRPC stats handler that sets an RPC's SendTracker when its header is handed to the connection, which
// happens before the message is sent.
type sendWatcher struct{}

func (sendWatcher) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }
func (sendWatcher) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return ctx
}
func (sendWatcher) HandleConn(context.Context, stats.ConnStats) {}

// HandleRPC marks the call's SendTracker, if it has one, as sent once gRPC reports an outgoing header or payload.
func (sendWatcher) HandleRPC(ctx context.Context, event stats.RPCStats) {
	switch event.(type) {
	case *stats.OutHeader, *stats.OutPayload:
		if s, ok := ctx.Value(sendTrackerKey{}).(*SendTracker); ok {
			s.sent.Store(true)
		}
	}
}

// rpcListener is the net.Listener through which the gRPC server receives authenticated connections.
type rpcListener struct {
	address net.Addr
	conns   chan *peerConn
	done    chan struct{}
	once    sync.Once
}

func newRPCListener(address net.Addr) *rpcListener {
	return &rpcListener{address: address, conns: make(chan *peerConn), done: make(chan struct{})}
}

// deliver hands conn to Accept. It blocks until the listener takes the connection, or returns net.ErrClosed if the
// listener closes first.
func (l *rpcListener) deliver(conn *peerConn) error {
	select {
	case l.conns <- conn:
		return nil
	case <-l.done:
		return net.ErrClosed
	}
}

func (l *rpcListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *rpcListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *rpcListener) Addr() net.Addr { return l.address }

// authInfo carries the authenticated peer of a connection to its RPCs.
type authInfo struct {
	grpccredentials.CommonAuthInfo
	nodeID  string
	foreign bool
}

func (authInfo) AuthType() string { return "meridian-mtls" }

// preAuthenticated implements gRPC transport credentials for connections on which the transport has already completed
// TLS. It performs no handshake and only passes on the peer's identity.
type preAuthenticated struct{ nodeID string }

func (h *preAuthenticated) info(nodeID string) authInfo {
	return authInfo{
		CommonAuthInfo: grpccredentials.CommonAuthInfo{SecurityLevel: grpccredentials.PrivacyAndIntegrity},
		nodeID:         nodeID,
	}
}

func (h *preAuthenticated) ClientHandshake(
	_ context.Context, _ string, conn net.Conn,
) (net.Conn, grpccredentials.AuthInfo, error) {
	return conn, h.info(h.nodeID), nil
}

// ServerHandshake performs no handshake: it passes the identity of an already authenticated peer on to gRPC, and
// rejects any other connection.
func (h *preAuthenticated) ServerHandshake(conn net.Conn) (net.Conn, grpccredentials.AuthInfo, error) {
	p, ok := conn.(*peerConn)
	if !ok {
		return nil, nil, errors.New("transport: connection was not authenticated")
	}
	info := h.info(p.nodeID)
	info.foreign = p.foreign
	return p, info, nil
}

func (h *preAuthenticated) Info() grpccredentials.ProtocolInfo {
	return grpccredentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (h *preAuthenticated) Clone() grpccredentials.TransportCredentials {
	return &preAuthenticated{h.nodeID}
}

func (h *preAuthenticated) OverrideServerName(string) error { return nil }
