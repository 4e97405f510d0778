package certs

import (
	"crypto"

	"meridian/cluster/authority"
	"meridian/cluster/join"
	"meridian/store/storepb"
)

// founding are the authorities of a new region. They wait beside the log, wrapped by the root key, until there is a keyring.
type BootstrapCAs struct{ Nodes, API KeyPair }

type KeyPair struct{ Chain, Key []byte }

func BootstrapAAD(region string) []byte { return []byte("meridian/founding/1/" + region) }

// Generate makes an authority, and the first certificate by it.
func (p *KeyPair) Generate(cfg *Config, r *authority.Renewer, key crypto.PublicKey) (join.Issued, error) {
	a, err := NewCA(cfg, r.Use)
	if err == nil {
		p.Key, err = a.Key()
	}
	if err != nil {
		return join.Issued{}, err
	}
	p.Chain = a.Chain()
	r.Subject.Key = key
	return IssueWith(a, p.Chain, r.Subject, cfg.CertNow())
}

func (p *KeyPair) Wrap(cas CAs) (*storepb.Authority, error) {
	a, err := authority.Parse(p.Chain, p.Key, nil)
	if err != nil {
		return nil, err
	}
	return cas.Wrap(a)
}
