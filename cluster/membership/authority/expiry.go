package authority

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// BridgeEnd returns the first time, not before since, at which clients that trust only a replaced root stop accepting
// the CA's certificates. It returns the zero time if there is none.
func (ca *CA) BridgeEnd(since time.Time) (end time.Time) {
	// The bridge leads from the current root to ever older ones, so the certificates after a gap serve no client.
	previous := ca.Root()
	for _, cert := range ca.bridge {
		if cert.NotAfter.Before(since) || !bytes.Equal(previous.RawIssuer, cert.RawSubject) {
			break
		}
		end = Earlier(end, cert.NotAfter)
		previous = cert
	}
	return end
}

// IssuersEnd returns the earliest expiry of the CAs above the leaf of chain, as far as chain and trusted have them. It
// ignores unrelated CAs, and returns the zero time if it finds no issuer. chain must not be empty.
func IssuersEnd(chain, trusted []*x509.Certificate) (end time.Time) {
	cert := chain[0]
	for range chain { // bounds the walk, because CAs may have signed each other
		if anchor := latestIssuer(cert, trusted); anchor != nil {
			return Earlier(end, anchor.NotAfter)
		}
		cert = latestIssuer(cert, chain)
		if cert == nil {
			break
		}
		end = Earlier(end, cert.NotAfter)
	}
	return end
}

// latestIssuer returns the other certificate that has signed cert and expires last, or nil.
func latestIssuer(cert *x509.Certificate, candidates []*x509.Certificate) *x509.Certificate {
	issuers := slices.DeleteFunc(slices.Clone(candidates), func(c *x509.Certificate) bool {
		return c.Equal(cert) || !bytes.Equal(cert.RawIssuer, c.RawSubject) || cert.CheckSignatureFrom(c) != nil
	})
	if len(issuers) == 0 {
		return nil
	}
	return slices.MaxFunc(issuers, func(x, y *x509.Certificate) int { return x.NotAfter.Compare(y.NotAfter) })
}

// Earlier returns the earlier of two expiry times, where the zero time means never.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
