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

	"meridian/cluster/share"
)

// Protocols of the listener, as ALPN values.
const (
	ProtocolRaft = "meridian-raft/1"
	ProtocolRPC  = "meridian-rpc/1"
	ProtocolJoin = "meridian-join/1"
)

// Limits on connections that have not authenticated yet.
const (
	handshakeTimeout  = 5 * time.Second
	handshakeMaxBytes = 64 << 10
	handshakesAtOnce  = 128 // beyond, the oldest of the address with the most gives way
	// A peer that opened a Raft stream must use it within this time.
	firstFrameTimeout = 10 * time.Second
)

// Config says where a node listens and who it is. All files are PEM.
type Config struct {
	Region, NodeID string // set by the cluster package

	Address   string // host:port to listen on
	Advertise string // host:port that peers dial; Address when empty
	Label     string // the address of the node in Raft's configuration; Advertise when empty

	CertFile string // the node's certificate, with intermediates if any
	KeyFile  string
	CAFile   string // the region's CA

	// Via holds the addresses at which nodes are dialled instead of their own, by node id; one that has moved is also tried there.
	Via map[string]string

	Logger *slog.Logger

	// PeerID tells which node is expected behind an address, so that a stream
	// to another member is refused. Nil: any member of the region is accepted.
	PeerID func(address string) (nodeID string, ok bool)

	// Locate returns where a node is, and whether it has moved there. Nil: Raft's addresses are dialled as they are.
	Locate func(nodeID string) (address string, moved bool)

	// Key returns the fingerprint of the public key that the region has for a node. Nil, or nil from it: the CA decides.
	Key func(nodeID string) []byte

	// Identity returns the region's cluster id and data epoch. A node that names another may greet, and no more. Nil, or nil from it: not known.
	Identity func() []byte

	// Join answers a host that wants to join. It has proven nothing, and what it may send is bounded. Nil: none is answered.
	Join func(ctx context.Context, conn *tls.Conn) error

	// Member tells which nodes may open Raft streams, and are dialled. Nil: any of the region.
	Member func(nodeID string) bool

	// Admit returns the gRPC status with which a node's call of a method, by its
	// full name, is refused. Nil: any node of the region may make any call.
	Admit func(nodeID, method string) error

	// Panicked is told of a panic in a method's handler, which is answered with
	// an internal error. Nil: the panic ends the process.
	Panicked func(error)

	// Seams for tests; nil means package net.
	Listen func(network, address string) (net.Listener, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate reports every mistake in c at once.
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
	handshakes  share.Pool
	complaints  *rate.Limiter

	running context.Context // until Close
	stop    context.CancelFunc
	wg      sync.WaitGroup
	once    sync.Once

	standing sync.Map // of *standing

	mu      sync.Mutex
	closed  bool
	clients map[string]*grpc.ClientConn
}

// Open reads the certificates and starts to listen. Nothing is accepted before
// Start, so that services can be registered on Server first.
func Open(cfg Config) (*Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Advertise == "" {
		cfg.Advertise = cfg.Address
	}
	if cfg.Listen == nil {
		cfg.Listen = net.Listen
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
	creds, err := loadCredentials(&cfg)
	return &Transport{
		cfg: cfg, credentials: creds,
		handshakes: share.Pool{Size: handshakesAtOnce},
		complaints: rate.NewLimiter(rate.Every(time.Second), 5),
		clients:    make(map[string]*grpc.ClientConn),
	}, err
}

// Caller returns Connect for a node that does not run.
func Caller(cfg Config) (connect func(nodeID, address string) (*grpc.ClientConn, error), err error) {
	t, err := newTransport(cfg)
	return t.Connect, err
}

// Server returns the gRPC server, for services to be registered before Start.
func (t *Transport) Server() *grpc.Server { return t.server }

// Raft returns the stream layer for Raft's network transport.
func (t *Transport) Raft() *RaftLayer { return t.raft }

// Addr returns the address that the node listens on.
func (t *Transport) Addr() net.Addr { return t.listener.Addr() }

// Start accepts connections until Close.
func (t *Transport) Start() {
	t.wg.Go(func() { _ = t.server.Serve(t.rpc) })
	t.wg.Go(t.accept)
}

// Close stops listening, closes every connection, in both directions and also
// those in use, and waits for the goroutines of the transport.
func (t *Transport) Close() error {
	t.once.Do(func() {
		t.stop() // ends handshakes, too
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

func (t *Transport) accept() {
	const pause = 50 * time.Millisecond // after a failure such as too many open files
	for {
		conn, err := t.listener.Accept()
		if err != nil {
			select {
			case <-t.running.Done():
				return
			case <-time.After(pause):
				t.complain("accepting failed", "error", err)
				continue
			}
		}
		place := new(share.Claim)
		if !t.handshakes.Hold(place, share.Address(conn.RemoteAddr()), 1, func() { _ = conn.Close() }) {
			_ = conn.Close()
			t.complain("too many connections wait to authenticate", "remote", conn.RemoteAddr())
			continue
		}
		t.wg.Go(func() {
			defer t.handshakes.Release(place)
			if err := t.admit(conn); err != nil {
				_ = conn.Close()
				host, reason := refusal(conn, err)
				t.complain(fmt.Sprintf("refused the connection of %s: %s", host, reason), "remote", host)
			}
		})
	}
}

// refusal names the host, and the reason without ports: the same text for the
// same cause, so that a log can hold back its repetitions.
func refusal(conn net.Conn, err error) (host, reason string) {
	host = conn.RemoteAddr().String()
	if only, _, split := net.SplitHostPort(host); split == nil {
		host = only
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return host, cause.Err.Error()
	}
	return host, err.Error()
}

// admit authenticates one connection and hands it to its protocol.
func (t *Transport) admit(raw net.Conn) error {
	limited := &limitedConn{Conn: raw, left: handshakeMaxBytes}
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
	limited.lifted = true
	tracked := t.track(conn, id)
	err := t.deliver(&peerConn{Conn: tracked, nodeID: id, foreign: t.foreign(state.ServerName)}, state.NegotiatedProtocol)
	if err != nil {
		t.standing.Delete(tracked)
	}
	return err
}

func (t *Transport) deliver(peer *peerConn, protocol string) error {
	switch protocol {
	case ProtocolRaft:
		if peer.foreign {
			return fmt.Errorf("%w: %s %s", ErrPeer, peer.nodeID, isForeign)
		}
		return t.raft.deliver(peer)
	case ProtocolRPC:
		return t.rpc.deliver(peer)
	}
	return fmt.Errorf("protocol %q is not served here", protocol)
}

func (t *Transport) serveJoin(conn *tls.Conn) error {
	defer conn.Close()
	defer context.AfterFunc(t.running, func() { _ = conn.NetConn().Close() })()
	if err := conn.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	return t.cfg.Join(t.running, conn)
}

// complain logs at a bounded rate: whoever reaches the port can cause these.
func (t *Transport) complain(message string, args ...any) {
	if t.cfg.Logger != nil && t.complaints.Allow() {
		t.cfg.Logger.Warn("cluster listener: "+message, args...)
	}
}
