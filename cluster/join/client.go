package join

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"meridian/cluster/authority"
	"meridian/cluster/transport"
)

const (
	connectTimeout   = 5 * time.Second
	maxResponseBytes = 4 << 20
)

// Host is a machine that wants to join.
type Host struct {
	Certificate tls.Certificate // issued by the region's CA, or from SelfSigned
	Listener    net.Listener    // at the address in the request, for the member's callback; Send closes it
	Dial        func(ctx context.Context, network, address string) (net.Conn, error)
}

// SelfSigned returns a placeholder certificate for a host that has none yet. It only proves possession of key.
func SelfSigned(key crypto.Signer) (tls.Certificate, error) {
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// TemporaryError is a failure after which the same request may be retried.
type TemporaryError struct{ error }

var errOtherRegion = errors.New("different CA")

// Send sends a join request, with the token's secret, to the member named in the token and returns its response. A
// rejection by the member is returned as an error. Meanwhile Send accepts the member's callback on h.Listener, which it
// always closes, so a retry needs a new listener. Each error is one line that tells the operator what to do, and a
// TemporaryError may be retried.
func (h Host) Send(ctx context.Context, t Token, r Request) (*Response, error) {
	ctx, cancel := context.WithTimeout(ctx, ResponseTimeout+2*connectTimeout)
	var callbacks sync.WaitGroup
	defer callbacks.Wait()
	defer cancel()
	defer h.Listener.Close()
	callbacks.Go(func() { h.serveCallbacks(ctx, &callbacks) })

	conn, err := h.connect(ctx, t)
	if errors.Is(err, errOtherRegion) {
		return nil, fmt.Errorf("the token belongs to a different region than the node at %s, or the CA of %s has been "+
			"rotated since; create a new token on a member: meridian cluster token",
			t.Address, t.Region)
	}
	opErr, ok := errors.AsType[*net.OpError](err)
	isTLSAlert := ok && opErr.Op == "remote error"
	if isTLSAlert || errors.As(err, new(tls.RecordHeaderError)) {
		return nil, fmt.Errorf("the server at %s does not accept joins (%w): pass a member's listen.cluster address, "+
			"usually port 9411, with --via HOST:PORT", t.Address, err)
	}
	if err != nil {
		reason, _ := transport.Explain(err)
		return nil, TemporaryError{fmt.Errorf("this host cannot reach the member at %s (%s): open that port to this "+
			"host, or choose another member with --via HOST:PORT", t.Address, reason)}
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	r.Secret = t.Secret[:]
	resp := new(Response)
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxResponseBytes)).Decode(resp)
	}
	switch {
	case err != nil:
		return nil, TemporaryError{
			fmt.Errorf("the member at %s did not respond (%w); run the same command again to resume", t.Address, err),
		}
	case resp.Passing:
		return nil, TemporaryError{errors.New(resp.Refusal)}
	case resp.Refusal != "":
		return nil, errors.New(resp.Refusal)
	}
	return resp, nil
}

func (h Host) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{transport.ProtocolJoin},
		Certificates: []tls.Certificate{h.Certificate},
	}
}

// connect opens a TLS connection to the token's member, which is authenticated by verifyMember and not by host name.
func (h Host) connect(ctx context.Context, t Token) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := h.Dial(ctx, "tcp", t.Address)
	if err != nil {
		return nil, err
	}
	config := h.tlsConfig()
	config.InsecureSkipVerify = true
	config.VerifyConnection = t.verifyMember
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}

// verifyMember checks that the peer has a node certificate of the token's region that chains to the CA pinned in the
// token. Validity dates are ignored: the token is recent, and the member itself reports a wrong clock.
func (t Token) verifyMember(state tls.ConnectionState) error {
	chain := state.PeerCertificates
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
		return bytes.Equal(authority.Fingerprint(c), t.Authority[:])
	})
	region, _, err := authority.NodeName(chain[0])
	if err != nil || region != t.Region || i < 0 || authority.Verify(chain, chain[i]) != nil {
		return errOtherRegion
	}
	return nil
}

// serveCallbacks completes a TLS handshake with every caller until the listener is closed. This lets the member verify
// that the host's key is reachable at the requested address.
func (h Host) serveCallbacks(ctx context.Context, callbacks *sync.WaitGroup) {
	for {
		conn, err := h.Listener.Accept()
		if err != nil {
			return
		}
		callbacks.Go(func() {
			defer conn.Close()
			_ = tls.Server(conn, h.tlsConfig()).HandshakeContext(ctx) // the caller evaluates the result
		})
	}
}
