package certs

import (
	"crypto"

	"meridian/cluster/authority"
	"meridian/cluster/join"
	"meridian/store/storepb"
)

// founding are the authorities of a new region. They wait beside the log, wrapped by the root key, until there is a keyring.
type Founding struct{ Nodes, API keyPair }

type keyPair struct{ Chain, Key []byte }

func FoundingAAD(region string) []byte { return []byte("meridian/founding/1/" + region) }

// Make makes an authority, and the first certificate by it.
func (p *keyPair) Make(cfg *CertConfig, r *authority.Renewer, key crypto.PublicKey) (join.Issued, error) {
	a, err := NewAuthority(cfg, r.Use)
	if err == nil {
		p.Key, err = a.Key()
	}
	if err != nil {
		return join.Issued{}, err
	}
	p.Chain = a.Chain()
	r.Subject.Key = key
	return IssueBy(a, p.Chain, r.Subject, cfg.CertNow())
}

func (p *keyPair) Seal(sealed Authorities) (*storepb.Authority, error) {
	a, err := authority.Parse(p.Chain, p.Key, nil)
	if err != nil {
		return nil, err
	}
	return sealed.Seal(a)
}
