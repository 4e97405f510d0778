package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"meridian/cluster/authority"
	"meridian/cluster/join"
	"meridian/cluster/roster"
	"meridian/crypto"
	"meridian/store/storepb"
)

// overlap is for how long clients on the hosts also trust the API's last authority: the nodes do not change over at one instant.
const overlap = time.Hour

func recordOf(r *storepb.Roster, use authority.Use) *storepb.Authority {
	if use == authority.Nodes {
		return r.Nodes
	}
	return r.Api
}

// binding is the place of an authority's key.
func (c *certificates) binding(chain []byte) crypto.Binding {
	sum := sha256.Sum256(chain)
	return crypto.Binding{Region: c.node.cfg.Region, Purpose: crypto.PurposeAuthority, Name: hex.EncodeToString(sum[:])}
}

// seal makes the record of an authority.
func (c *certificates) seal(a *authority.Authority) (*storepb.Authority, error) {
	key, err := a.Key()
	if err != nil {
		return nil, err
	}
	defer clear(key)
	record := &storepb.Authority{Chain: a.Chain(), Bridge: a.Bridge(), SinceMs: c.node.cfg.Now().UnixMilli()}
	record.Wrapped, err = c.node.Wrap(c.binding(record.Chain), key)
	return record, err
}

// open returns an authority that the roster has, and what is to be trusted for it. Between nodes that is not its root, under which
// a company has others.
func (c *certificates) open(r *storepb.Roster, use authority.Use) (a *authority.Authority, trusted []byte, err error) {
	record := recordOf(r, use)
	key, err := c.node.Unwrap(c.binding(record.Chain), record.Wrapped)
	if err != nil {
		return nil, nil, err
	}
	defer key.Wipe()
	switch a, err = authority.Parse(record.Chain, key, record.Bridge); {
	case err != nil:
		return nil, nil, err
	case use == authority.Nodes:
		return a, authority.Encode(a.Certificate()), nil
	case c.node.cfg.Now().Sub(time.UnixMilli(record.SinceMs)) < overlap:
		return a, append(authority.Encode(a.Root()), record.Previous...), nil
	}
	return a, authority.Encode(a.Root()), nil
}

func issueBy(a *authority.Authority, trusted []byte, s authority.Subject, now time.Time) (join.Issued, error) {
	certs, err := a.Issue(s, now, authority.Lifetime)
	if err != nil {
		return join.Issued{}, roster.Refuse("the authority can't make a certificate for %s %v: %v. Give other names, or import another authority", s.Node, s.Hosts, err)
	}
	return join.Issued{Certificate: authority.Encode(certs...), Trusted: trusted, Authority: authority.Fingerprint(a.Certificate())}, nil
}
