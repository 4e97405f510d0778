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

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/transport"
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
	callbacks.Go(func() { h.accept(ctx, &callbacks, func(*tls.Conn) {}) })

	conn, err := h.connect(ctx, t.Address, t.verifyMember)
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
	r.Secret = t.Secret[:]
	resp, err := exchange(ctx, conn, r)
	if err != nil {
		return nil, TemporaryError{
			fmt.Errorf("the member at %s did not respond (%w); run the same command again to resume", t.Address, err),
		}
	}
	if err := resp.rejection(); err != nil {
		return nil, err
	}
	return resp, nil
}

// exchange sends a request, reads the response and closes conn.
func exchange(ctx context.Context, conn *tls.Conn, r Request) (*Response, error) {
	closeConn := func() { _ = conn.NetConn().Close() } // the response is complete, or no longer needed
	defer closeConn()
	defer context.AfterFunc(ctx, closeConn)()
	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return nil, err
	}
	resp := new(Response)
	return resp, json.NewDecoder(io.LimitReader(conn, maxResponseBytes)).Decode(resp)
}

// rejection returns the response's rejection as an error, or nil if the request was accepted.
func (r *Response) rejection() error {
	switch {
	case r.Passing:
		return TemporaryError{errors.New(r.Refusal)}
	case r.Refusal != "":
		return errors.New(r.Refusal)
	}
	return nil
}

func (h Host) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{transport.ProtocolJoin},
		Certificates: []tls.Certificate{h.Certificate},
	}
}

// connect opens a TLS connection to address. The server is authenticated by verify, and not by its host name. If verify
// is nil, the caller must authenticate the server itself.
func (h Host) connect(ctx context.Context, address string, verify func(tls.ConnectionState) error) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := h.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	config := h.tlsConfig()
	config.InsecureSkipVerify = true
	config.VerifyConnection = verify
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

// accept completes a TLS handshake with every caller until the listener is closed, and passes the connection to handle.
// The handshake lets a member verify that the host's key is reachable at the requested address. Each connection ends
// after connectTimeout at the latest.
func (h Host) accept(ctx context.Context, handlers *sync.WaitGroup, handle func(*tls.Conn)) {
	for {
		raw, err := h.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as too many open files
			if wait.Sleep(ctx, retryInterval, nil) != nil {
				return
			}
			continue
		}
		handlers.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			context.AfterFunc(ctx, func() { _ = raw.Close() })
			conn := tls.Server(raw, h.tlsConfig())
			if conn.HandshakeContext(ctx) == nil { // the caller reports a failure
				handle(conn)
			}
		})
	}
}
