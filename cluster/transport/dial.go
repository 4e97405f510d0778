package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"meridian/cluster/authority"
)

// connectTimeout bounds the wait for an address that is gone without a word.
const connectTimeout = 2 * time.Second

// dial opens an authenticated connection to a node for one protocol: at an address, or if that is empty wherever the node is.
func (t *Transport) dial(ctx context.Context, address, nodeID, protocol string) (net.Conn, error) {
	conn, err := t.reach(ctx, address, nodeID, protocol)
	if err != nil {
		return nil, err
	}
	tracked := t.track(conn, nodeID)
	if err := t.member(nodeID); err != nil {
		_ = tracked.Close()
		return nil, err
	}
	return tracked, nil
}

func (t *Transport) reach(ctx context.Context, address, nodeID, protocol string) (net.Conn, error) {
	config := t.clientTLS(protocol, t.expect(nodeID))
	if address != "" {
		return t.cfg.handshake(ctx, address, config)
	}
	address, moved := t.cfg.Locate(nodeID)
	via, detour := t.cfg.Via[nodeID]
	switch {
	case detour && moved && via != address:
		first, cancel := halfOf(ctx)
		defer cancel()
		if conn, err := t.cfg.handshake(first, via, config); err == nil {
			return conn, nil
		}
	case detour:
		address = via
	case address == "":
		return nil, fmt.Errorf("the address of %s is not known yet", nodeID)
	}
	return t.cfg.handshake(ctx, address, config)
}

// halfOf leaves time for a second attempt.
func halfOf(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(end)/2)
	}
	return context.WithCancel(ctx)
}

func (c *Config) handshake(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	dial := c.Dial
	if dial == nil {
		dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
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

// Probe returns the id and the key's fingerprint of the node of a region that answers at an address; no id if there is none. It
// shows no certificate and trusts none, so it tells no more than that something runs there which says so.
func (c *Config) Probe(ctx context.Context, region, address string) (id string, key []byte) {
	conn, err := c.handshake(ctx, address, &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolRPC}, InsecureSkipVerify: true}) //nolint:gosec // nothing is sent
	if err != nil {
		return "", nil
	}
	defer conn.Close()
	shown := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	if named, id, err := authority.NodeName(shown); err == nil && named == region {
		return id, authority.Fingerprint(shown)
	}
	return "", nil
}

// ReachJoiner says why the holder of a key does not answer at the address with which it wants to join.
func (t *Transport) ReachJoiner(ctx context.Context, address string, key []byte) error {
	conn, err := t.cfg.handshake(ctx, address, t.clientTLS(ProtocolJoin, func(chain []*x509.Certificate) error {
		if !bytes.Equal(key, authority.Fingerprint(chain[0])) {
			return fmt.Errorf("%w: node %q answers there", ErrPeer, chain[0].Subject.CommonName)
		}
		return nil
	}))
	if err == nil {
		_ = conn.Close() // the joiner may have been first
	}
	return err
}

// Disconnect closes the connections to a node that has moved or was removed. An address that is gone closes none.
func (t *Transport) Disconnect(nodeID string) {
	t.raft.disconnect(nodeID)
	t.mu.Lock()
	defer t.mu.Unlock()
	if client := t.clients[nodeID]; client != nil {
		delete(t.clients, nodeID)
		t.wg.Go(func() { _ = client.Close() }) // it waits until it has said so
	}
}
