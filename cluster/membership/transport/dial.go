package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"meridian/cluster/membership/authority"
)

// connectTimeout bounds a TCP connect to an address that drops packets.
const connectTimeout = 2 * time.Second

// dial opens an authenticated, tracked connection to a member for one protocol. If address is empty, the node's address
// is looked up.
func (t *Transport) dial(ctx context.Context, address, nodeID, protocol string) (*trackedConn, error) {
	conn, err := t.dialTLS(ctx, address, nodeID, protocol)
	if err != nil {
		return nil, err
	}
	tracked := t.track(conn, nodeID)
	if err := t.checkMember(nodeID); err != nil {
		_ = tracked.Close()
		return nil, err
	}
	return tracked, nil
}

// dialTLS connects to a node and verifies its certificate. If address is empty, it uses the override in Config.Via or
// else Config.Locate. If the node has an override but has also moved, it tries the override first and then the new
// address.
func (t *Transport) dialTLS(ctx context.Context, address, nodeID, protocol string) (net.Conn, error) {
	config := t.clientTLS(protocol, t.nodeVerifier(nodeID))
	if address != "" {
		return t.cfg.handshake(ctx, address, config)
	}
	address, moved := t.cfg.Locate(nodeID)
	via, overridden := t.cfg.Via[nodeID]
	switch {
	case overridden && moved && via != address:
		first, cancel := withShareOfTimeout(ctx, 2)
		defer cancel()
		if conn, err := t.cfg.handshake(first, via, config); err == nil {
			return conn, nil
		}
	case overridden:
		address = via
	case address == "":
		return nil, fmt.Errorf("the address of %s is not known yet", nodeID)
	}
	return t.cfg.handshake(ctx, address, config)
}

// withShareOfTimeout returns a context for the first of several attempts, which share ctx's remaining time equally.
func withShareOfTimeout(ctx context.Context, attempts int) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(end)/time.Duration(attempts))
	}
	return context.WithCancel(ctx)
}

// handshake connects to address and performs the client side of the TLS handshake.
func (c *Config) handshake(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	dial := c.Dial
	if dial == nil {
		dial = Dial
	}
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := dial(connecting, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	ctx, cancel = context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return conn, nil
}

// Probe returns the id and key fingerprint of the node of region that listens at address, or "" if there is none. It
// neither presents nor verifies a certificate, so the result is only an unauthenticated claim.
func (c *Config) Probe(ctx context.Context, region, address string) (id string, key []byte) {
	conn, err := c.handshake(ctx, address, &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{ProtocolRPC},
		InsecureSkipVerify: true, //nolint:gosec // nothing is sent
	})
	if err != nil {
		return "", nil
	}
	defer conn.Close()
	leaf := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	if certRegion, id, err := authority.NodeName(leaf); err == nil && certRegion == region {
		return id, authority.Fingerprint(leaf)
	}
	return "", nil
}

// VerifyJoinerAddress calls back a joining host and checks that the listener at address has the key with the given
// fingerprint.
func (t *Transport) VerifyJoinerAddress(ctx context.Context, address string, key []byte) error {
	conn, err := t.cfg.handshake(ctx, address, t.clientTLS(ProtocolJoin, func(chain []*x509.Certificate) error {
		if !bytes.Equal(key, authority.Fingerprint(chain[0])) {
			return fmt.Errorf("%w: node %q responds at that address", ErrPeer, chain[0].Subject.CommonName)
		}
		return nil
	}))
	if err == nil {
		_ = conn.Close() // the joining host may have closed it first
	}
	return err
}

// Disconnect closes the outbound Raft streams and the shared Client connection to a node that has moved or was removed.
// Connections to an address that has disappeared would otherwise stay open. It leaves those from Connect to their
// callers.
func (t *Transport) Disconnect(nodeID string) {
	t.raft.disconnect(nodeID)
	t.mu.Lock()
	defer t.mu.Unlock()
	if client := t.clients[nodeID]; client != nil {
		delete(t.clients, nodeID)
		t.wg.Go(func() { _ = client.Close() }) // Close blocks while it notifies the peer
	}
}
