package certs

import (
	"fmt"
	"time"

	"meridian/cluster/authority"
	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/cluster/roster"
	"meridian/store/storepb"
)

// previousCAOverlap is for how long clients on the hosts also trust the API's last authority: the nodes do not change over at one instant.
const previousCAOverlap = time.Hour

func caRecord(r *storepb.Roster, use authority.Use) *storepb.Authority {
	if use == authority.Nodes {
		return r.Nodes
	}
	return r.Api
}

// authorities seals and opens those of a roster.
type CAs struct {
	cfg  *Config
	ring keys.Ring
}

// Issue makes a new node's certificate.
func (c CAs) Issue(desired *storepb.Roster, use authority.Use, s authority.Subject) (join.Issued, error) {
	a, trusted, err := c.Unwrap(desired, use)
	if err != nil {
		return join.Issued{}, err
	}
	return IssueWith(a, trusted, s, c.cfg.CertNow())
}

func NewCA(cfg *Config, use authority.Use) (*authority.Authority, error) {
	return authority.New(fmt.Sprintf("%.58s %s", cfg.Region, use), cfg.CertNow())
}

// Wrap makes the record of an authority.
func (c CAs) Wrap(a *authority.Authority) (*storepb.Authority, error) {
	key, err := a.Key()
	if err != nil {
		return nil, err
	}
	defer clear(key)
	record := &storepb.Authority{Chain: a.Chain(), Bridge: a.Bridge(), SinceMs: c.cfg.Now().UnixMilli()}
	record.Wrapped, err = c.ring.Wrap(keys.AuthorityBinding(c.cfg.Region, record.Chain), key)
	return record, err
}

// Unwrap returns an authority that the roster has, and what is to be trusted for it. Between nodes that is not its root, under which
// a company has others.
func (c CAs) Unwrap(r *storepb.Roster, use authority.Use) (a *authority.Authority, trusted []byte, err error) {
	record := caRecord(r, use)
	key, err := c.ring.Unwrap(keys.AuthorityBinding(c.cfg.Region, record.Chain), record.Wrapped)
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
	case c.cfg.Now().Sub(time.UnixMilli(record.SinceMs)) < previousCAOverlap:
		return a, append(authority.Encode(a.Root()), record.Previous...), nil
	}
	return a, authority.Encode(a.Root()), nil
}

func IssueWith(a *authority.Authority, trusted []byte, s authority.Subject, now time.Time) (join.Issued, error) {
	certs, err := a.Issue(s, now, authority.Lifetime)
	if err != nil {
		return join.Issued{}, roster.Refuse("the authority can't make a certificate for %s %v: %v. Give other names, or import another authority", s.Node, s.Hosts, err)
	}
	return join.Issued{Certificate: authority.Encode(certs...), Trusted: trusted, Authority: authority.Fingerprint(a.Certificate())}, nil
}

// ForExternalCert is what a node gets that has its own certificate: it leaves that alone as long as this is the authority, or none is.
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

func NewCAs(cfg *Config, ring keys.Ring) CAs { return CAs{cfg, ring} }
