package authority

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	day = 24 * time.Hour
	// Lifetime is the validity period of node and API certificates.
	Lifetime   = 90 * day
	caLifetime = 3650 * day
	backdate   = time.Hour // allows for clock skew
	caBackdate = 2 * day   // allows for a clock that is set to the wrong time zone or day when a region is created
)

// CA is a certificate authority with its private key.
type CA struct {
	key    crypto.Signer
	chain  []*x509.Certificate // the CA's certificate, then its issuers up to the root
	bridge []*x509.Certificate // cross-certificates that link the root to the CAs it replaced
}

// New generates a self-signed CA.
func New(name string, now time.Time) (*CA, error) {
	key, _, err := NewKey()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		// The random serial number makes the subject unique, because clients look up an issuer by its subject.
		Subject:               pkix.Name{Organization: []string{"Meridian"}, CommonName: name, SerialNumber: rand.Text()},
		NotBefore:             now.Add(-caBackdate),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	ca := &CA{key: key, chain: []*x509.Certificate{template}}
	ca.chain[0], err = ca.sign(template, key.Public())
	return ca, err
}

// Parse loads a CA from the PEM that Chain, Key and Bridge return. For an external CA, bridge is empty. Parse checks
// neither the dates nor the order of the chain; CheckUsable does.
func Parse(chain, key, bridge []byte) (*CA, error) {
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	if !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%q is not a CA: its certificate lacks basicConstraints CA:TRUE", pair.Leaf.Subject)
	}
	ca := &CA{key: pair.PrivateKey.(crypto.Signer)}
	ca.chain, err = Decode(chain)
	if err == nil && len(bridge) > 0 {
		ca.bridge, err = Decode(bridge)
	}
	return ca, err
}

// Certificate returns the CA's own certificate.
func (ca *CA) Certificate() *x509.Certificate { return ca.chain[0] }

// Root returns the root certificate, which clients must trust.
func (ca *CA) Root() *x509.Certificate { return ca.chain[len(ca.chain)-1] }

// Chain returns the CA's certificate followed by its issuers, as PEM.
func (ca *CA) Chain() []byte { return Encode(ca.chain...) }

// Key returns the CA's private key as PEM.
func (ca *CA) Key() ([]byte, error) { return encodeKey(ca.key) }

// Bridge returns the cross-certificates created by CrossSignWith, as PEM.
func (ca *CA) Bridge() []byte { return Encode(ca.bridge...) }

// Signed reports whether cert was signed directly by this CA.
func (ca *CA) Signed(cert *x509.Certificate) bool {
	return cert.CheckSignatureFrom(ca.chain[0]) == nil
}

// NotAfter returns the earliest expiry in the CA's chain. No certificate that it issued is valid after that.
func (ca *CA) NotAfter() time.Time {
	first := slices.MinFunc(ca.chain, func(x, y *x509.Certificate) int { return x.NotAfter.Compare(y.NotAfter) })
	return first.NotAfter
}

// Issue signs a certificate for s and returns it, followed by the intermediates to present with it. The certificate
// expires after lifetime, or with the CA if that is earlier. Issue fails if the CA has expired or the chain does not
// verify against Root.
func (ca *CA) Issue(s Subject, now time.Time, lifetime time.Duration) ([]*x509.Certificate, error) {
	template, err := s.template()
	if err != nil {
		return nil, err
	}
	if !now.Before(ca.NotAfter()) {
		return nil, fmt.Errorf("the CA expired on %s", ca.NotAfter().UTC().Format(time.DateOnly))
	}
	template.NotBefore = now.Add(-backdate)
	template.NotAfter = now.Add(lifetime)
	cert, err := ca.sign(template, s.Key)
	if err != nil {
		return nil, err
	}
	chain := append([]*x509.Certificate{cert}, ca.intermediates(now)...)
	return chain, Verify(chain, ca.Root())
}

// sign signs template for key. It shortens template.NotAfter, in place, so that the certificate does not outlive the
// CA.
func (ca *CA) sign(template *x509.Certificate, key crypto.PublicKey) (*x509.Certificate, error) {
	if template.NotAfter.After(ca.NotAfter()) {
		template.NotAfter = ca.NotAfter()
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.chain[0], key, ca.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// intermediates returns the unexpired intermediates and cross-certificates to present with an issued certificate.
func (ca *CA) intermediates(now time.Time) []*x509.Certificate {
	return slices.DeleteFunc(slices.Concat(ca.chain, ca.bridge), func(c *x509.Certificate) bool {
		return now.After(c.NotAfter) || isRoot(c)
	})
}

// isRoot reports whether c is self-issued. It does not check the signature, because old roots use algorithms that Go
// rejects.
func isRoot(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, c.RawSubject) &&
		(c.AuthorityKeyId == nil || bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId))
}

// CrossSignWith has the previous CA cross-sign this CA's root and makes the result ca's bridge, so that clients that
// trust only the old root keep working after a rotation. If both have the same root, ca takes over the old bridge. It
// reports whether such clients accept a certificate for s. They do not if the old CA has expired or may not sign other
// CAs, and then no cross-certificate is kept.
func (ca *CA) CrossSignWith(old *CA, s Subject, now time.Time) (bool, error) {
	ca.bridge = old.bridge
	if !ca.Root().Equal(old.Root()) {
		template := *ca.Root()
		template.SerialNumber = nil
		template.AuthorityKeyId = nil
		template.SignatureAlgorithm = x509.UnknownSignatureAlgorithm
		cross, err := old.sign(&template, template.PublicKey)
		if err != nil {
			return false, err
		}
		ca.bridge = append([]*x509.Certificate{cross}, old.intermediates(now)...)
	}
	probe, err := ca.Issue(s, now, Lifetime)
	if err != nil || Verify(probe, old.Root()) != nil {
		ca.bridge = nil
		return false, err
	}
	return true, nil
}

// Verify checks that the leaf of chain is valid under root for server authentication, and also for client
// authentication if the leaf lists that usage. It ignores validity dates. chain must not be empty.
func Verify(chain []*x509.Certificate, root *x509.Certificate) error {
	var undated []*x509.Certificate
	for _, cert := range append([]*x509.Certificate{root}, chain...) {
		c := *cert
		c.NotBefore = root.NotAfter
		c.NotAfter = root.NotAfter
		undated = append(undated, &c)
	}
	leaf := undated[1]
	options := x509.VerifyOptions{
		Roots:         Pool(undated[0]),
		Intermediates: Pool(undated[2:]...),
		CurrentTime:   root.NotAfter,
	}
	_, err := leaf.Verify(options)
	if err == nil && slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		_, err = leaf.Verify(options)
	}
	return err
}

// CheckUsable validates an imported CA. Its chain must be in order, end at a root, and be valid from now for at least
// 30 days.
func (ca *CA) CheckUsable(now time.Time) error {
	for i, issuer := range ca.chain[1:] {
		if err := ca.chain[i].CheckSignatureFrom(issuer); err != nil {
			return fmt.Errorf("%q is followed by %q, which did not sign it (%w): put each certificate before its "+
				"issuer's, and include no others", ca.chain[i].Subject, issuer.Subject, err)
		}
	}
	switch {
	case !isRoot(ca.Root()): // Go would accept it as a root, but OpenSSL would not
		return fmt.Errorf("its chain does not end in a root certificate: append the certificate of %q", ca.Root().Issuer)
	case slices.ContainsFunc(ca.chain, func(c *x509.Certificate) bool { return now.Before(c.NotBefore) }):
		return errors.New("it is not valid yet")
	case ca.NotAfter().Sub(now) < renewBefore:
		return fmt.Errorf("it expires on %s, but must be valid for at least 30 more days", ca.NotAfter().UTC().Format(time.DateOnly))
	}
	return nil
}
