package transport

import (
	"time"

	"meridian/cluster/membership/authority"
)

// CA issues node certificates that are valid for a year. It is meant for development and tests.
type CA struct {
	region string
	issuer *authority.CA
}

// NewCA generates a self-signed CA for a region.
func NewCA(region string) (*CA, error) {
	a, err := authority.New(region, time.Now())
	return &CA{region, a}, err
}

// CertPEM returns the CA certificate, the file that each node trusts.
func (ca *CA) CertPEM() []byte { return ca.issuer.Chain() }

// KeyPEM returns the CA's private key.
func (ca *CA) KeyPEM() ([]byte, error) { return ca.issuer.Key() }

// Issue generates a key and a certificate for a node. hosts are the names and addresses under which it is dialed.
func (ca *CA) Issue(nodeID string, hosts []string) (certPEM, keyPEM []byte, err error) {
	key, keyPEM, err := authority.NewKey()
	if err != nil {
		return nil, nil, err
	}
	subject := authority.Subject{Key: key.Public(), Node: nodeID, Region: ca.region, Hosts: hosts}
	certs, err := ca.issuer.Issue(subject, time.Now(), 365*24*time.Hour)
	return authority.Encode(certs...), keyPEM, err
}
