package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"meridian/cluster/base/fairshare"
)

// Protocols of the listener, as ALPN values.
const (
	ProtocolRaft = "meridian-raft/1"
	ProtocolRPC  = "meridian-rpc/1"
	ProtocolJoin = "meridian-join/1"
)

// Limits on connections that have not authenticated yet.
const (
	handshakeTimeout        = 5 * time.Second
	maxHandshakeBytes       = 64 << 10
	maxConcurrentHandshakes = 128 // above this, the oldest one of the busiest address is evicted
)

// stallTimeout is how long a connection may make no progress while it has data to transfer. A peer that has opened a
// Raft stream must also use it within this time.
const stallTimeout = 10 * time.Second

// Config says where a node listens and who it is. All files are PEM.
type Config struct {
	Region, NodeID string // set by the cluster package

	Address   string // host:port to listen on
	Advertise string // host:port that peers dial; Address when empty
	Label     string // the address of the node in Raft's configuration; Advertise when empty

	CertFile string // the node's certificate, with intermediates if any
	KeyFile  string
	CAFile   string // the region's CA

	// Via maps node ids to addresses that are dialed instead of the nodes' own. For a node that has moved, the new
	// address is tried as well.
	Via map[string]string

	Logger *slog.Logger

	// ResponseTimeout is how long RPCs may time out on a connection that receives nothing, before the connection is
	// replaced. If it is zero, only the keepalive replaces connections.
	ResponseTimeout time.Duration

	// PeerID returns the node that is expected behind a Raft address, so that a stream to another node is rejected. If
	// it is nil, any node of the region is accepted.
	PeerID func(address string) (nodeID string, ok bool)

	// Locate returns a node's current address, and whether the node has moved there. If it is nil, Raft addresses are
	// dialed as they are.
	Locate func(nodeID string) (address string, moved bool)

	// Key returns the fingerprint of the public key that the region has pinned for a node. If Key is nil or returns
	// nil, the node's certificate is verified against the CA.
	Key func(nodeID string) []byte

	// Identity returns the region's cluster id and data epoch. A node that presents a different identity may only call
	// the start-up handshake. If Identity is nil or returns nil, identities are not compared.
	Identity func() []byte

	// Join serves the connection of a host that wants to join. The host is unauthenticated, and the bytes that it may
	// send are bounded. If Join is nil, the join protocol is not offered.
	Join func(ctx context.Context, conn *tls.Conn) error

	// Member reports whether a node may open Raft streams and may be dialed. If it is nil, every node of the region
	// may.
	Member func(nodeID string) bool

	// Admit authorizes a node's call of a method, given by its full name, and returns a gRPC status error to deny it.
	// If it is nil, any node of the region may make any call.
	Admit func(nodeID, method string) error

	// Panicked is called when an RPC handler panics, and the RPC then fails with an internal error. If it is nil, the
	// panic ends the process.
	Panicked func(error)

	// Listen and Dial let tests replace the network.
	Listen func(network, address string) (net.Listener, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate returns an error that lists every invalid setting in c.
func (c *Config) Validate() error {
	var errs []error
	for _, f := range []struct{ name, value string }{
		{"address", c.Address}, {"certificate file", c.CertFile}, {"key file", c.KeyFile}, {"CA file", c.CAFile},
	} {
		if f.value == "" {
			errs = append(errs, fmt.Errorf("cluster listener: no %s", f.name))
		}
	}
	for _, address := range []string{c.Address, c.Advertise} {
		if address == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			errs = append(errs, fmt.Errorf("cluster listener: %w", err))
		}
	}
	for id, address := range c.Via {
		if _, _, err := net.SplitHostPort(address); err != nil {
			errs = append(errs, fmt.Errorf("cluster listener: dialling %s: %w", id, err))
		}
	}
	return errors.Join(errs...)
}

// Transport is one node's end of the region's network.
type Transport struct {
	cfg         Config
	credentials *credentials
	listener    net.Listener
	server      *grpc.Server
	raft        *RaftLayer
	rpc         *rpcListener
	handshakes  fairshare.Pool
	logLimiter  *rate.Limiter

	running context.Context // cancelled by Close
	stop    context.CancelFunc
	wg      sync.WaitGroup
	once    sync.Once

	tracked sync.Map // the keys are *trackedConn

	mu      sync.Mutex
	closed  bool
	clients map[string]*grpc.ClientConn
}

// Open loads the certificates and starts listening. No connection is accepted before Start, so that services can be
// registered on Server first.
func Open(cfg Config) (*Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Advertise == "" {
		cfg.Advertise = cfg.Address
	}
	if cfg.Listen == nil {
		cfg.Listen = Listen
	}
	t, err := newTransport(cfg)
	if err != nil {
		return nil, err
	}
	t.listener, err = cfg.Listen("tcp", cfg.Address)
	if err != nil {
		return nil, fmt.Errorf("cluster listener: %w", err)
	}
	t.running, t.stop = context.WithCancel(context.Background())
	t.raft = newRaftLayer(t)
	t.rpc = newRPCListener(t.listener.Addr())
	t.server = newServer(t)
	return t, nil
}

func newTransport(cfg Config) (*Transport, error) {
	if cfg.Dial == nil {
		cfg.Dial = newNameCache().dial
	}
	creds, err := loadCredentials(&cfg)
	return &Transport{
		cfg:         cfg,
		credentials: creds,
		handshakes:  fairshare.Pool{Size: maxConcurrentHandshakes},
		logLimiter:  rate.NewLimiter(rate.Every(time.Second), 5),
		clients:     make(map[string]*grpc.ClientConn),
	}, err
}

// NewConnector returns a function like [Transport.Connect] without opening a listener. It lets a command call peers
// with the credentials of a stopped node.
func NewConnector(cfg Config) (connect func(nodeID, address string) (*grpc.ClientConn, error), err error) {
	t, err := newTransport(cfg)
	return t.Connect, err
}

// Server returns the gRPC server, for services to be registered before Start.
func (t *Transport) Server() *grpc.Server { return t.server }

// Raft returns the stream layer for Raft's network transport.
func (t *Transport) Raft() *RaftLayer { return t.raft }

// Addr returns the address that the node listens on.
func (t *Transport) Addr() net.Addr { return t.listener.Addr() }

// Start starts goroutines that accept connections until Close, and returns immediately.
func (t *Transport) Start() {
	t.wg.Go(func() { _ = t.server.Serve(t.rpc) })
	t.wg.Go(t.acceptLoop)
}

// Close stops listening, closes every connection, in both directions and also
// those in use, and waits for the goroutines of the transport.
func (t *Transport) Close() error {
	t.once.Do(func() {
		t.stop() // also cancels handshakes
		_ = t.listener.Close()
		t.mu.Lock()
		t.closed = true
		clients := t.clients
		t.clients = nil
		t.mu.Unlock()
		for _, client := range clients {
			_ = client.Close()
		}
		_ = t.raft.Close()
		_ = t.rpc.Close()
		t.server.Stop()
	})
	t.wg.Wait()
	return nil
}

// acceptLoop accepts connections until Close, and authenticates each in its own goroutine. The slots for
// unauthenticated connections are shared fairly among remote addresses.
func (t *Transport) acceptLoop() {
	const pause = 50 * time.Millisecond // after a failure such as too many open files
	for {
		conn, err := t.listener.Accept()
		if err != nil {
			select {
			case <-t.running.Done():
				return
			case <-time.After(pause):
				t.logWarning("accept failed", "error", err)
				continue
			}
		}
		slot := new(fairshare.Claim)
		if !t.handshakes.Acquire(slot, fairshare.OwnerOfAddress(conn.RemoteAddr()), 1, func() { _ = conn.Close() }) {
			_ = conn.Close()
			t.logWarning("too many connections are waiting to authenticate", "remote", conn.RemoteAddr())
			continue
		}
		t.wg.Go(func() {
			defer t.handshakes.Release(slot)
			if err := t.authenticate(conn); err != nil {
				_ = conn.Close()
				host, reason := describeRejection(conn, err)
				t.logWarning(fmt.Sprintf("rejected a connection from %s: %s", host, reason), "remote", host)
			}
		})
	}
}

// describeRejection returns the remote host and the reason for rejecting its connection, both without ports. The text
// is thus the same for the same cause, which lets the logger suppress repeats.
func describeRejection(conn net.Conn, err error) (host, reason string) {
	host = conn.RemoteAddr().String()
	if withoutPort, _, splitErr := net.SplitHostPort(host); splitErr == nil {
		host = withoutPort
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return host, cause.Err.Error()
	}
	return host, err.Error()
}

// authenticate performs the TLS handshake on an inbound connection and hands the connection to its protocol.
func (t *Transport) authenticate(raw net.Conn) error {
	limited := &limitedConn{Conn: raw, remaining: maxHandshakeBytes}
	var id string
	conn := tls.Server(limited, t.serverTLS(&id))
	ctx, cancel := context.WithTimeout(t.running, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		return err
	}
	state := conn.ConnectionState()
	if state.NegotiatedProtocol == ProtocolJoin {
		return t.serveJoin(conn)
	}
	limited.unlimited = true
	tracked := t.track(conn, id)
	peer := &peerConn{Conn: tracked, nodeID: id, foreign: t.isForeignIdentity(state.ServerName)}
	err := t.deliver(peer, state.NegotiatedProtocol)
	if err != nil {
		t.tracked.Delete(tracked)
	}
	return err
}

// deliver hands an authenticated connection to Raft or to the gRPC server. It rejects a foreign node's Raft stream.
func (t *Transport) deliver(peer *peerConn, protocol string) error {
	switch protocol {
	case ProtocolRaft:
		if peer.foreign {
			return fmt.Errorf("%w: %s %s", ErrPeer, peer.nodeID, foreignReason)
		}
		return t.raft.deliver(peer)
	case ProtocolRPC:
		t.redial(peer.nodeID)
		return t.rpc.deliver(peer)
	}
	return fmt.Errorf("protocol %q is not served here", protocol)
}

// serveJoin passes a join connection to Config.Join with a read deadline, and closes it afterwards or on Close.
func (t *Transport) serveJoin(conn *tls.Conn) error {
	defer conn.Close()
	defer context.AfterFunc(t.running, func() { _ = conn.NetConn().Close() })()
	if err := conn.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	return t.cfg.Join(t.running, conn)
}

// logWarning logs at a bounded rate, because any host that can reach the port can trigger these messages.
func (t *Transport) logWarning(message string, args ...any) {
	if t.cfg.Logger != nil && t.logLimiter.Allow() {
		t.cfg.Logger.Warn("cluster listener: "+message, args...)
	}
}
