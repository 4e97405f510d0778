package transport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/authority"
)

// ErrPeer means that the other side of a connection is not who it must be.
var ErrPeer = errors.New("transport: peer refused")

// credentials are a node's certificate and the CA by which it judges others.
// The certificate is read again when its file changed, so that it can be renewed
// under a running node; the CA when the node is told to.
type credentials struct {
	region, nodeID            string
	certFile, keyFile, caFile string
	roots                     atomic.Pointer[[]*x509.Certificate]
	key                       func(nodeID string) []byte

	mu   sync.Mutex
	read os.FileInfo // of the file that cert is from
	cert *tls.Certificate
}

func loadCredentials(cfg *Config) (*credentials, error) {
	c := &credentials{region: cfg.Region, nodeID: cfg.NodeID, certFile: cfg.CertFile, keyFile: cfg.KeyFile, caFile: cfg.CAFile, key: cfg.Key}
	if c.key == nil {
		c.key = func(string) []byte { return nil }
	}
	if err := c.loadCA(); err != nil {
		return nil, err
	}
	return c, nil
}

// loadPair reads the certificate and its key, which have to be those of this node.
func (c *credentials) loadPair() (*tls.Certificate, error) {
	cert, err := LoadPair(c.certFile, c.keyFile)
	if err != nil {
		return nil, err
	}
	region, id, err := authority.NodeName(cert.Leaf)
	if err != nil {
		return nil, err
	}
	if region != c.region || id != c.nodeID {
		return nil, fmt.Errorf("%s names node %q of region %q, this is node %q of region %q", c.certFile, id, region, c.nodeID, c.region)
	}
	if known := c.key(id); known != nil && !bytes.Equal(known, authority.Fingerprint(cert.Leaf)) {
		return nil, fmt.Errorf("%s is not the key by which the region knows %s: put that back, or join under a new id (meridian join TOKEN --rejoin)", c.keyFile, id)
	}
	return &cert, nil
}

// loadCA reads the CA. One that did not sign the node's own certificate changes
// nothing: the node would be alone.
func (c *credentials) loadCA() error {
	roots, err := authority.ReadFile(c.caFile)
	if err != nil {
		return fmt.Errorf("cluster CA: %w", err)
	}
	if _, err := c.anchor(roots); err != nil && (c.key(c.nodeID) == nil || !errors.Is(err, errNotGood)) {
		return err
	}
	c.roots.Store(&roots)
	return nil
}

var errNotGood = errors.New("is not good with the CA")

// anchor returns the one of some CAs that vouches for the node's own certificate.
func (c *credentials) anchor(roots []*x509.Certificate) (*x509.Certificate, error) {
	cert, err := c.certificate()
	if err != nil {
		return nil, fmt.Errorf("cluster certificate: %w", err)
	}
	chain, err := x509.ParseCertificates(slices.Concat(cert.Certificate...))
	if err != nil {
		return nil, fmt.Errorf("cluster certificate: %w", err)
	}
	root, err := verify(chain, roots, x509.ExtKeyUsageAny)
	if err != nil {
		return nil, fmt.Errorf("cluster certificate %s %w %s: %w", c.certFile, errNotGood, c.caFile, err)
	}
	return root, nil
}

// Authorities returns the CAs that the node trusts.
func (t *Transport) Authorities() []*x509.Certificate { return *t.credentials.roots.Load() }

// Anchor returns the one of them that vouches for this node.
func (t *Transport) Anchor() (*x509.Certificate, error) { return t.credentials.anchor(t.Authorities()) }

// ReloadCA reads the region's CA again; connections from now on are judged by it. The node's own certificate is read when it
// is needed: here it is only tried, for whoever has just changed it.
func (t *Transport) ReloadCA() error {
	if _, err := t.credentials.loadPair(); err != nil {
		return fmt.Errorf("cluster certificate: %w", err)
	}
	return t.credentials.loadCA()
}

// CheckCertificate reads the files of c and says whether the certificate is that
// of c's node, by c's CA.
func CheckCertificate(c Config) error {
	_, err := loadCredentials(&c)
	return err
}

// CertificateEnd is when the certificate that this node shows expires.
func (t *Transport) CertificateEnd() time.Time {
	cert, err := t.credentials.certificate()
	if err != nil {
		return time.Time{} // never: the one that Open read stays
	}
	return cert.Leaf.NotAfter
}

// certificate returns the newest usable certificate.
func (c *credentials) certificate() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(c.certFile)
	if err == nil && c.cert != nil && os.SameFile(info, c.read) && info.ModTime().Equal(c.read.ModTime()) {
		return c.cert, nil
	}
	var cert *tls.Certificate
	if err == nil {
		cert, err = c.loadPair()
	}
	if err != nil {
		if c.cert != nil {
			return c.cert, nil // half-written renewal, or another node's: the next handshake looks again
		}
		return nil, err
	}
	c.cert = cert
	c.read = info
	return c.cert, nil
}
