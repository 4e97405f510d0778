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

	"meridian/cluster/membership/authority"
)

// ErrPeer means that the peer of a connection failed authentication or is not the expected node.
var ErrPeer = errors.New("transport: peer refused")

// credentials holds a node's certificate and the CAs against which it verifies peers. The certificate is reloaded
// whenever its file changes, so it can be renewed while the node runs. The CAs are reloaded only by ReloadCA.
type credentials struct {
	region, nodeID            string
	certFile, keyFile, caFile string
	roots                     atomic.Pointer[[]*x509.Certificate]
	pinnedKey                 func(nodeID string) []byte

	mu       sync.Mutex
	certInfo os.FileInfo // of the file that cert was loaded from
	cert     *tls.Certificate
}

// loadCredentials returns the credentials for cfg with the CA loaded. It fails if the node's own certificate does not
// verify against that CA, unless the node has a pinned key.
func loadCredentials(cfg *Config) (*credentials, error) {
	c := &credentials{
		region:    cfg.Region,
		nodeID:    cfg.NodeID,
		certFile:  cfg.CertFile,
		keyFile:   cfg.KeyFile,
		caFile:    cfg.CAFile,
		pinnedKey: cfg.Key,
	}
	if c.pinnedKey == nil {
		c.pinnedKey = func(string) []byte { return nil }
	}
	if err := c.loadCA(); err != nil {
		return nil, err
	}
	return c, nil
}

// loadPair reads the certificate and its key, and checks that they name this node and match its pinned key, if any.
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
		return nil, fmt.Errorf("%s names node %q of region %q, but this is node %q of region %q",
			c.certFile, id, region, c.nodeID, c.region)
	}
	if known := c.pinnedKey(id); known != nil && !bytes.Equal(known, authority.Fingerprint(cert.Leaf)) {
		return nil, fmt.Errorf("%s is not the key that the region has on record for %s: restore that key, or join "+
			"under a new id (meridian join TOKEN --rejoin)", c.keyFile, id)
	}
	return &cert, nil
}

// loadCA reads the CA file. If the node's own certificate does not verify against it, loadCA fails and keeps the
// previous CAs, because the node would be isolated. That does not apply to a node with a pinned key, which its peers
// accept by that key.
func (c *credentials) loadCA() error {
	roots, err := authority.ReadFile(c.caFile)
	if err != nil {
		return fmt.Errorf("cluster CA: %w", err)
	}
	_, err = c.findTrustAnchor(roots)
	if err != nil && (c.pinnedKey(c.nodeID) == nil || !errors.Is(err, errUntrusted)) {
		return err
	}
	c.roots.Store(&roots)
	return nil
}

var errUntrusted = errors.New("cannot be verified with the CA")

// findTrustAnchor returns the root against which the node's own certificate verifies, or an error that wraps
// errUntrusted if there is none.
func (c *credentials) findTrustAnchor(roots []*x509.Certificate) (*x509.Certificate, error) {
	cert, err := c.certificate()
	if err != nil {
		return nil, fmt.Errorf("cluster certificate: %w", err)
	}
	chain, err := x509.ParseCertificates(slices.Concat(cert.Certificate...))
	if err != nil {
		return nil, fmt.Errorf("cluster certificate: %w", err)
	}
	root, err := verifyChain(chain, roots, x509.ExtKeyUsageAny)
	if err != nil {
		return nil, fmt.Errorf("cluster certificate %s %w %s: %w", c.certFile, errUntrusted, c.caFile, err)
	}
	return root, nil
}

// TrustedCAs returns the CA certificates that the node trusts.
func (t *Transport) TrustedCAs() []*x509.Certificate { return *t.credentials.roots.Load() }

// TrustAnchor returns the trusted CA against which this node's own certificate verifies.
func (t *Transport) TrustAnchor() (*x509.Certificate, error) {
	return t.credentials.findTrustAnchor(t.TrustedCAs())
}

// ReloadCA rereads the CA file, which applies to new connections. It also validates the node's certificate files, to
// give an operator who has just changed them an immediate error. Those files are otherwise loaded on demand.
func (t *Transport) ReloadCA() error {
	if _, err := t.credentials.loadPair(); err != nil {
		return fmt.Errorf("cluster certificate: %w", err)
	}
	return t.credentials.loadCA()
}

// CheckCertificate reads the files named in c and checks that the certificate belongs to c's node and is trusted.
func CheckCertificate(c Config) error {
	_, err := loadCredentials(&c)
	return err
}

// CertificateExpiry returns when the certificate that this node presents expires.
func (t *Transport) CertificateExpiry() time.Time {
	cert, err := t.credentials.certificate()
	if err != nil {
		return time.Time{} // unreachable: the certificate that Open loaded is the fallback
	}
	return cert.Leaf.NotAfter
}

// certificate returns the node's certificate, and reloads it if the file has changed. If the new file is unusable, it
// keeps returning the previous certificate.
func (c *credentials) certificate() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(c.certFile)
	if err == nil && c.cert != nil && os.SameFile(info, c.certInfo) && info.ModTime().Equal(c.certInfo.ModTime()) {
		return c.cert, nil
	}
	var cert *tls.Certificate
	if err == nil {
		cert, err = c.loadPair()
	}
	if err != nil {
		if c.cert != nil {
			return c.cert, nil // the file is half written or another node's; the next handshake retries
		}
		return nil, err
	}
	c.cert = cert
	c.certInfo = info
	return c.cert, nil
}
