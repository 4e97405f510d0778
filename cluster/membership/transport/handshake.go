package transport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base32"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/membership/authority"
)

// serverTLS returns the TLS configuration for one inbound connection. The handshake stores the id of the authenticated
// node in *peer, except on a join connection.
func (t *Transport) serverTLS(peer *string) *tls.Config {
	protocols := []string{ProtocolRaft, ProtocolRPC}
	if t.cfg.Join != nil {
		protocols = append(protocols, ProtocolJoin)
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		NextProtos:     protocols,
		ClientAuth:     tls.RequireAnyClientCert,
		GetCertificate: t.serverCertificate,
		VerifyConnection: func(state tls.ConnectionState) (err error) {
			if state.NegotiatedProtocol != ProtocolJoin { // a joining host authenticates with its token
				*peer, err = t.Identify(state.PeerCertificates, x509.ExtKeyUsageClientAuth)
			}
			return err
		},
		SessionTicketsDisabled: true, // every connection is verified in full
		// A new connection would otherwise begin with small packets, and hide a path that drops large ones from a
		// probe.
		DynamicRecordSizingDisabled: true,
	}
}

// serverCertificate returns the node's certificate. For a joining host it appends the trusted CAs, because that host
// knows only the CA's fingerprint.
func (t *Transport) serverCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	cert, err := t.credentials.certificate()
	if err != nil || !slices.Contains(hello.SupportedProtos, ProtocolJoin) {
		return cert, err
	}
	withRoots := *cert
	for _, root := range t.TrustedCAs() {
		withRoots.Certificate = append(slices.Clip(withRoots.Certificate), root.Raw)
	}
	return &withRoots, nil
}

// clientTLS returns the TLS configuration for an outbound connection. verify replaces the standard verification,
// because a node is identified by its certificate URI and not by the host name that was dialed.
func (t *Transport) clientTLS(protocol string, verify func([]*x509.Certificate) error) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{protocol},
		ServerName:                  t.identityName(),
		InsecureSkipVerify:          true, //nolint:gosec // VerifyConnection below does it
		DynamicRecordSizingDisabled: true, // as in serverTLS
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return t.credentials.certificate()
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := verify(state.PeerCertificates); err != nil || state.NegotiatedProtocol == protocol {
				return err
			}
			return fmt.Errorf("%w: it does not support protocol %s", ErrPeer, protocol)
		},
	}
}

// identityName encodes Config.Identity for the TLS server name (SNI), where a client sends it instead of a host name.
func (t *Transport) identityName() string {
	if t.cfg.Identity == nil {
		return ""
	}
	return base32.HexEncoding.WithPadding(base32.NoPadding).EncodeToString(t.cfg.Identity())
}

// isForeignIdentity reports whether a client's identity and the local one are both known and differ.
func (t *Transport) isForeignIdentity(claimed string) bool {
	local := t.identityName()
	return claimed != "" && local != "" && claimed != local
}

// nodeVerifier returns a function that accepts only the certificate of nodeID, or that of any node of the region if
// nodeID is empty.
func (t *Transport) nodeVerifier(nodeID string) func([]*x509.Certificate) error {
	return func(chain []*x509.Certificate) error {
		id, err := t.Identify(chain, x509.ExtKeyUsageServerAuth)
		if err == nil && nodeID != "" && id != nodeID {
			return fmt.Errorf("%w: node %q responded where %q was expected", ErrPeer, id, nodeID)
		}
		return err
	}
}

// Identify authenticates a certificate chain, which must not be empty, and returns the id of its node. The node must
// belong to this region, but need not be a member.
//
// If the region has pinned a key for the node, only that key is checked, and neither the issuer nor the dates. A node
// that was down while its certificate expired or the CA was rotated must be able to connect in order to renew it.
func (t *Transport) Identify(chain []*x509.Certificate, usage x509.ExtKeyUsage) (string, error) {
	region, id, err := authority.NodeName(chain[0])
	switch known := t.credentials.pinnedKey(id); {
	case err != nil:
	case region != t.cfg.Region:
		err = fmt.Errorf("node %q belongs to region %q, but this is %q", id, region, t.cfg.Region)
	case known == nil:
		_, err = verifyChain(chain, t.TrustedCAs(), usage)
	case !bytes.Equal(known, authority.Fingerprint(chain[0])):
		err = fmt.Errorf("node %q presented a different key than the region has on record for it", id)
	case time.Now().After(chain[0].NotAfter):
		t.logWarning("the certificate of "+id+" has expired; the node is accepted by its pinned key, and will renew the certificate", "peer", id)
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrPeer, err)
	}
	return id, nil
}

// verifyChain verifies chain at the current time and returns the root that it leads to.
func verifyChain(chain, roots []*x509.Certificate, usage x509.ExtKeyUsage) (*x509.Certificate, error) {
	paths, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         authority.Pool(roots...),
		Intermediates: authority.Pool(chain[1:]...),
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return nil, err
	}
	return paths[0][len(paths[0])-1], nil
}
