// Package certs issues and renews the certificates of a node from the region's CAs.
//
// A region may hold two CAs in its replicated state, one for the nodes and one for the API, with their keys wrapped by
// the keyring. [CAs] wraps and unwraps them. Every unsealed node can do that, so each node's [Rotator] renews its own
// certificates without calling another node.
package certs

import (
	"fmt"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/store"
	"meridian/store/storepb"
)

// previousCAOverlap is the longest that clients on the hosts continue to trust the API's previous root, because the
// nodes do not all switch at the same instant. The record drops that root as soon as all have switched.
const previousCAOverlap = time.Hour

// TrustsPreviousRoot reports whether clients should still trust the root that record has replaced. record may be nil.
func TrustsPreviousRoot(record *storepb.Authority, now time.Time) bool {
	return len(record.GetPrevious()) > 0 && now.Sub(time.UnixMilli(record.SinceMs)) < previousCAOverlap
}

// CAs wraps and unwraps the region's CAs with the keyring.
type CAs struct {
	cfg  *Config
	ring keys.Ring
}

// NewCAs returns a CAs that uses ring.
func NewCAs(cfg *Config, ring keys.Ring) CAs { return CAs{cfg, ring} }

// caRecord returns the region's CA for a use, or nil if it has none.
func caRecord(r *storepb.Roster, use authority.Use) *storepb.Authority {
	if use == authority.Nodes {
		return r.Nodes
	}
	return r.Api
}

// Issue issues a certificate for a new node from the region's CA for a use. That CA must exist.
func (c CAs) Issue(desired *storepb.Roster, use authority.Use, s authority.Subject) (join.Issued, error) {
	a, trusted, err := c.Unwrap(desired, use)
	if err != nil {
		return join.Issued{}, err
	}
	return IssueWith(a, trusted, s, c.cfg.CertNow())
}

// NewCA generates a CA that is named after the region and its use.
func NewCA(cfg *Config, use authority.Use) (*authority.CA, error) {
	return authority.New(fmt.Sprintf("%.58s %s", cfg.Region, use), cfg.CertNow())
}

// Wrap returns a CA as a record for the replicated state, with its key wrapped by the keyring.
func (c CAs) Wrap(a *authority.CA) (*storepb.Authority, error) {
	key, err := a.Key()
	if err != nil {
		return nil, err
	}
	defer clear(key)
	record := &storepb.Authority{Chain: a.Chain(), Bridge: a.Bridge(), SinceMs: c.cfg.Now().UnixMilli()}
	record.Wrapped, err = c.ring.Wrap(store.CABinding(c.cfg.Region, record.Chain), key)
	return record, err
}

// Unwrap returns the region's CA for a use, which must exist, and the encoded certificates that peers should trust for
// it. Nodes trust the CA's own certificate and not its root, because a company may have other CAs under the same root.
func (c CAs) Unwrap(r *storepb.Roster, use authority.Use) (a *authority.CA, trusted []byte, err error) {
	record := caRecord(r, use)
	key, err := c.ring.Unwrap(store.CABinding(c.cfg.Region, record.Chain), record.Wrapped)
	if err != nil {
		return nil, nil, err
	}
	defer key.Wipe()
	a, err = authority.Parse(record.Chain, key, record.Bridge)
	switch {
	case err != nil:
		return nil, nil, err
	case use == authority.Nodes:
		return a, authority.Encode(a.Certificate()), nil
	case TrustsPreviousRoot(record, c.cfg.Now()):
		return a, append(authority.Encode(a.Root()), record.Previous...), nil
	}
	return a, authority.Encode(a.Root()), nil
}

// IssueWith issues a certificate from a, and returns it together with the certificates to trust. Every failure is a
// *roster.RejectedError.
func IssueWith(a *authority.CA, trusted []byte, s authority.Subject, now time.Time) (join.Issued, error) {
	certs, err := a.Issue(s, now, authority.Lifetime)
	if err != nil {
		return join.Issued{}, roster.Reject(
			"the CA cannot issue a certificate for %s %v: %v. Use other names, or import another CA",
			s.Node, s.Hosts, err,
		)
	}
	return join.Issued{
		Certificate: authority.Encode(certs...),
		Trusted:     trusted,
		Authority:   authority.Fingerprint(a.Certificate()),
	}, nil
}

// ForExternalCert returns the result for a node that brings its own certificate. It holds only the fingerprint of the
// region's current CA, if there is one. The node leaves its certificate alone until that CA changes.
func ForExternalCert(record *storepb.Authority) (join.Issued, error) {
	if record == nil {
		return join.Issued{}, nil
	}
	chain, err := authority.Decode(record.Chain)
	if err != nil {
		return join.Issued{}, err
	}
	return join.Issued{Authority: authority.Fingerprint(chain[0])}, nil
}
