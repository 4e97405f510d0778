package transport

import (
	"time"

	"meridian/cluster/authority"
)

// CA makes keys and certificates that last a year, for regions of development and tests.
type CA struct {
	region    string
	authority *authority.Authority
}

// NewCA makes a CA with a fresh key.
func NewCA(region string) (*CA, error) {
	a, err := authority.New(region, time.Now())
	return &CA{region, a}, err
}

// CertPEM returns the CA certificate, the file that each node trusts.
func (ca *CA) CertPEM() []byte { return ca.authority.Chain() }

// KeyPEM returns its private key.
func (ca *CA) KeyPEM() ([]byte, error) { return ca.authority.Key() }

// Issue makes a key and a certificate for a node. hosts are the names and addresses under which it is dialled.
func (ca *CA) Issue(nodeID string, hosts []string) (certPEM, keyPEM []byte, err error) {
	key, keyPEM, err := authority.NewKey()
	if err != nil {
		return nil, nil, err
	}
	certs, err := ca.authority.Issue(authority.Subject{Key: key.Public(), Node: nodeID, Region: ca.region, Hosts: hosts}, time.Now(), 365*24*time.Hour)
	return authority.Encode(certs...), keyPEM, err
}
