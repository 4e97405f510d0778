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
	connectLimit = 5 * time.Second
	maxAnswer    = 4 << 20
)

// Host is a machine that wants to join.
type Host struct {
	Certificate tls.Certificate // a ready one of the region's authority, or SelfSigned
	Listener    net.Listener    // at the address that it applies with, where the member calls back; Ask closes it
	Dial        func(ctx context.Context, network, address string) (net.Conn, error)
}

// SelfSigned is the certificate of a host that has none yet.
func SelfSigned(key crypto.Signer) (tls.Certificate, error) {
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// PassingError is a failure after which the same request may do.
type PassingError struct{ error }

var errOtherRegion = errors.New("another authority")

// Ask sends a request to the member of a token. Each error is one line that says what to do.
func (h Host) Ask(ctx context.Context, t Token, r Request) (*Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, Limit+2*connectLimit)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	defer h.Listener.Close()
	calls.Go(func() { h.answerCalls(ctx, &calls) })

	conn, err := h.connect(ctx, t)
	if errors.Is(err, errOtherRegion) {
		return nil, fmt.Errorf("the token is of another region than the node at %s, or the authority of %s was exchanged since; make another on a member: meridian cluster token", t.Address, t.Region)
	}
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" || errors.As(err, new(tls.RecordHeaderError)) {
		return nil, fmt.Errorf("what answers at %s takes no joins (%w): name the listen.cluster of a member, as a rule port 9411, with --via HOST:PORT", t.Address, err)
	}
	if err != nil {
		reason, _ := transport.Explain(err)
		return nil, PassingError{fmt.Errorf("this host does not reach the member at %s (%s): open that port for it, or name another member with --via HOST:PORT", t.Address, reason)}
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	r.Secret = t.Secret[:]
	answer := new(Answer)
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxAnswer)).Decode(answer)
	}
	switch {
	case err != nil:
		return nil, PassingError{fmt.Errorf("the member at %s has not answered (%w); the same command goes on", t.Address, err)}
	case answer.Passing:
		return nil, PassingError{errors.New(answer.Refusal)}
	case answer.Refusal != "":
		return nil, errors.New(answer.Refusal)
	}
	return answer, nil
}

func (h Host) config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{transport.ProtocolJoin}, Certificates: []tls.Certificate{h.Certificate}}
}

func (h Host) connect(ctx context.Context, t Token) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	raw, err := h.Dial(ctx, "tcp", t.Address)
	if err != nil {
		return nil, err
	}
	config := h.config()
	config.InsecureSkipVerify = true
	config.VerifyConnection = t.verify
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}

// verify wants a node of the token's region. Dates do not count: the token is fresh, and the member tells of a clock that is off.
func (t Token) verify(state tls.ConnectionState) error {
	shown := state.PeerCertificates
	i := slices.IndexFunc(shown, func(c *x509.Certificate) bool { return bytes.Equal(authority.Fingerprint(c), t.Authority[:]) })
	if region, _, err := authority.NodeName(shown[0]); err != nil || region != t.Region || i < 0 || authority.Verify(shown, shown[i]) != nil {
		return errOtherRegion
	}
	return nil
}

// answerCalls shows the host's key to whoever connects, until the listener is closed.
func (h Host) answerCalls(ctx context.Context, calls *sync.WaitGroup) {
	for {
		conn, err := h.Listener.Accept()
		if err != nil {
			return
		}
		calls.Go(func() {
			defer conn.Close()
			_ = tls.Server(conn, h.config()).HandshakeContext(ctx) // it is the caller who judges
		})
	}
}
