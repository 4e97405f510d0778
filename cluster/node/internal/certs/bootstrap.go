package certs

import (
	"crypto"

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// BootstrapCAs are the CAs of a new region. Until the region has a keyring, they are stored in raft.db, wrapped by the
// root key, or by the node key if the region has a recovery key.
type BootstrapCAs struct {
	Nodes, API KeyPair
	Recovery   *seal.Holder `json:",omitempty"`
}

// KeyPair is a CA's certificate chain with its private key in plaintext.
type KeyPair struct{ Chain, Key []byte }

// BootstrapAAD returns the associated data with which the root key wraps BootstrapCAs.
func BootstrapAAD(region string) []byte { return []byte("meridian/founding/1/" + region) }

// Generate creates a CA, stores it in p, and issues its first certificate for key, with the subject of r. It sets
// r.Subject.Key to key.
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

// Wrap returns the CA as a record for the replicated state, with its key wrapped by the keyring.
func (p *KeyPair) Wrap(cas CAs) (*storepb.Authority, error) {
	a, err := authority.Parse(p.Chain, p.Key, nil)
	if err != nil {
		return nil, err
	}
	return cas.Wrap(a)
}
