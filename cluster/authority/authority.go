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
	// Lifetime is that of the certificates of nodes and of the API.
	Lifetime    = 90 * day
	ownLifetime = 3650 * day
	backdate    = time.Hour // for clocks that differ
)

// Authority is a certificate authority with its key.
type Authority struct {
	key    crypto.Signer
	chain  []*x509.Certificate // its own, then those above it
	bridge []*x509.Certificate // from the last of them to the authorities that it has replaced
}

// New makes an authority that signs itself.
func New(name string, now time.Time) (*Authority, error) {
	key, _, err := NewKey()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		// Unlike any other of that name, for clients look an issuer up by it.
		Subject:   pkix.Name{Organization: []string{"Meridian"}, CommonName: name, SerialNumber: rand.Text()},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(ownLifetime),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true,
	}
	a := &Authority{key: key, chain: []*x509.Certificate{template}}
	a.chain[0], err = a.sign(template, key.Public())
	return a, err
}

// Parse reads what Chain, Key and Bridge have written, or the files of another authority, which have no bridge.
func Parse(chain, key, bridge []byte) (*Authority, error) {
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	if !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%q is no authority: its certificate lacks basicConstraints CA:TRUE", pair.Leaf.Subject)
	}
	a := &Authority{key: pair.PrivateKey.(crypto.Signer)}
	a.chain, err = Decode(chain)
	if err == nil && len(bridge) > 0 {
		a.bridge, err = Decode(bridge)
	}
	return a, err
}

// Certificate is the authority's own.
func (a *Authority) Certificate() *x509.Certificate { return a.chain[0] }

// Root is the certificate that clients are to trust.
func (a *Authority) Root() *x509.Certificate { return a.chain[len(a.chain)-1] }

// Chain is its certificate and those above it, as PEM.
func (a *Authority) Chain() []byte { return Encode(a.chain...) }

// Key is its private key, as PEM.
func (a *Authority) Key() ([]byte, error) { return encodeKey(a.key) }

// Bridge is what Succeed has made, as PEM.
func (a *Authority) Bridge() []byte { return Encode(a.bridge...) }

// Signed reports whether a certificate is of this authority.
func (a *Authority) Signed(cert *x509.Certificate) bool {
	return cert.CheckSignatureFrom(a.chain[0]) == nil
}

// End is when what it has signed stops to count.
func (a *Authority) End() time.Time {
	return slices.MinFunc(a.chain, func(x, y *x509.Certificate) int { return x.NotAfter.Compare(y.NotAfter) }).NotAfter
}

// Issue returns a certificate, followed by those that its holder shows with it. It is proven to be good with Root.
func (a *Authority) Issue(s Subject, now time.Time, lifetime time.Duration) ([]*x509.Certificate, error) {
	template, err := s.template()
	if err != nil {
		return nil, err
	}
	if !now.Before(a.End()) {
		return nil, fmt.Errorf("the authority has ended on %s", a.End().UTC().Format(time.DateOnly))
	}
	template.NotBefore = now.Add(-backdate)
	template.NotAfter = now.Add(lifetime)
	cert, err := a.sign(template, s.Key)
	if err != nil {
		return nil, err
	}
	shown := append([]*x509.Certificate{cert}, a.shown(now)...)
	return shown, Verify(shown, a.Root())
}

func (a *Authority) sign(template *x509.Certificate, key crypto.PublicKey) (*x509.Certificate, error) {
	if template.NotAfter.After(a.End()) {
		template.NotAfter = a.End()
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.chain[0], key, a.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// shown are the certificates that go with each that it issues.
func (a *Authority) shown(now time.Time) []*x509.Certificate {
	return slices.DeleteFunc(slices.Concat(a.chain, a.bridge), func(c *x509.Certificate) bool {
		return now.After(c.NotAfter) || isRoot(c)
	})
}

// isRoot does not ask the signature, which on old roots is of a kind that Go refuses.
func isRoot(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, c.RawSubject) && (c.AuthorityKeyId == nil || bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId))
}

// Succeed has the authority before this one vouch for it, so that clients which trust only that go on, and reports whether they
// will with a certificate for s. They will not if the old one may not sign authorities, or has ended.
func (a *Authority) Succeed(old *Authority, s Subject, now time.Time) (bool, error) {
	a.bridge = old.bridge
	if !a.Root().Equal(old.Root()) {
		template := *a.Root()
		template.SerialNumber = nil
		template.AuthorityKeyId = nil
		template.SignatureAlgorithm = x509.UnknownSignatureAlgorithm
		cross, err := old.sign(&template, template.PublicKey)
		if err != nil {
			return false, err
		}
		a.bridge = append([]*x509.Certificate{cross}, old.shown(now)...)
	}
	probe, err := a.Issue(s, now, Lifetime)
	if err != nil || Verify(probe, old.Root()) != nil {
		a.bridge = nil
		return false, err
	}
	return true, nil
}

// Verify says why a certificate, with those behind it, is not good for all its uses to whoever trusts root. Dates do not count.
func Verify(shown []*x509.Certificate, root *x509.Certificate) error {
	var undated []*x509.Certificate
	for _, cert := range append([]*x509.Certificate{root}, shown...) {
		c := *cert
		c.NotBefore = root.NotAfter
		c.NotAfter = root.NotAfter
		undated = append(undated, &c)
	}
	leaf := undated[1]
	options := x509.VerifyOptions{Roots: Pool(undated[0]), Intermediates: Pool(undated[2:]...), CurrentTime: root.NotAfter}
	_, err := leaf.Verify(options)
	if err == nil && slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		_, err = leaf.Verify(options)
	}
	return err
}

// Usable says why an authority that is brought in would not do for long.
func (a *Authority) Usable(now time.Time) error {
	for i, above := range a.chain[1:] {
		if err := a.chain[i].CheckSignatureFrom(above); err != nil {
			return fmt.Errorf("%q is followed by %q, which has not signed it (%w): put each certificate before its issuer's, and no others", a.chain[i].Subject, above.Subject, err)
		}
	}
	switch {
	case !isRoot(a.Root()): // Go would take it for one, and OpenSSL would not
		return fmt.Errorf("its chain does not go up to a root: append the certificate of %q", a.Root().Issuer)
	case slices.ContainsFunc(a.chain, func(c *x509.Certificate) bool { return now.Before(c.NotBefore) }):
		return errors.New("it is not valid yet")
	case a.End().Sub(now) < renewBefore:
		return fmt.Errorf("it ends on %s, and has to last for 30 days at least", a.End().UTC().Format(time.DateOnly))
	}
	return nil
}
