package transport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base32"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/authority"
)

// serverTLS is the configuration of one connection that comes in; it sets peer to the node that has proven itself.
func (t *Transport) serverTLS(peer *string) *tls.Config {
	protocols := []string{ProtocolRaft, ProtocolRPC}
	if t.cfg.Join != nil {
		protocols = append(protocols, ProtocolJoin)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols, ClientAuth: tls.RequireAnyClientCert, GetCertificate: t.show,
		VerifyConnection: func(state tls.ConnectionState) (err error) {
			if state.NegotiatedProtocol != ProtocolJoin { // a joiner has its token instead
				*peer, err = t.Identify(state.PeerCertificates, x509.ExtKeyUsageClientAuth)
			}
			return err
		},
		SessionTicketsDisabled: true, // every connection is judged anew
	}
}

// show returns the node's certificate, to a joiner with the CAs: it knows only a fingerprint.
func (t *Transport) show(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, err := t.credentials.certificate()
	if err != nil || !slices.Contains(hello.SupportedProtos, ProtocolJoin) {
		return own, err
	}
	whole := *own
	for _, root := range t.Authorities() {
		whole.Certificate = append(slices.Clip(whole.Certificate), root.Raw)
	}
	return &whole, nil
}

// clientTLS leaves it to verify who answers, because a node is not known by the host name that was dialled.
func (t *Transport) clientTLS(protocol string, verify func([]*x509.Certificate) error) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		NextProtos:           []string{protocol},
		ServerName:           t.identityName(),
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection below does it
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return t.credentials.certificate() },
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := verify(state.PeerCertificates); err != nil || state.NegotiatedProtocol == protocol {
				return err
			}
			return fmt.Errorf("%w: it does not speak %s", ErrPeer, protocol)
		},
	}
}

// identityName is the Identity as a caller names it, in the place of a host's name. The first release names none, and looks at none.
func (t *Transport) identityName() string {
	if t.cfg.Identity == nil {
		return ""
	}
	return base32.HexEncoding.WithPadding(base32.NoPadding).EncodeToString(t.cfg.Identity())
}

func (t *Transport) foreign(named string) bool {
	own := t.identityName()
	return named != "" && own != "" && named != own
}

// expect verifies a node; any of the region, if nodeID is empty.
func (t *Transport) expect(nodeID string) func([]*x509.Certificate) error {
	return func(chain []*x509.Certificate) error {
		id, err := t.Identify(chain, x509.ExtKeyUsageServerAuth)
		if err == nil && nodeID != "" && id != nodeID {
			return fmt.Errorf("%w: node %q answers where %q was expected", ErrPeer, id, nodeID)
		}
		return err
	}
}

// Identify returns the node of this region whose certificates these are. Where the region has a key for it, that counts alone: a
// node that was off while its certificate ended, or while the authority was exchanged, can only renew it once it is in.
func (t *Transport) Identify(chain []*x509.Certificate, usage x509.ExtKeyUsage) (string, error) {
	region, id, err := authority.NodeName(chain[0])
	switch known := t.credentials.key(id); {
	case err != nil:
	case region != t.cfg.Region:
		err = fmt.Errorf("node %q belongs to region %q, this is %q", id, region, t.cfg.Region)
	case known == nil:
		_, err = verify(chain, t.Authorities(), usage)
	case !bytes.Equal(known, authority.Fingerprint(chain[0])):
		err = fmt.Errorf("node %q shows another key than the region has for it", id)
	case time.Now().After(chain[0].NotAfter):
		t.complain("the certificate of "+id+" has run out; it is let in by its key, and renews it", "peer", id)
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrPeer, err)
	}
	return id, nil
}

// verify returns the root that vouches for a chain now.
func verify(chain, roots []*x509.Certificate, usage x509.ExtKeyUsage) (*x509.Certificate, error) {
	paths, err := chain[0].Verify(x509.VerifyOptions{
		Roots: authority.Pool(roots...), Intermediates: authority.Pool(chain[1:]...), KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return nil, err
	}
	return paths[0][len(paths[0])-1], nil
}
