package config

import (
	"time"

	"meridian/cluster"
)

// certificateClock is the seam by which tests have certificates run out.
var certificateClock = time.Now

// Member is who and where the node is, and which files say so.
func (c *Config) Member() cluster.Config {
	m := cluster.Config{NodeID: c.Node.ID, Region: c.Region.ID, Account: c.Region.Account, Endpoint: c.Endpoint(), DataDir: c.Node.Data, Voters: c.voters()}
	t, own := &m.Transport, &c.Listen.Cluster
	t.Address, t.Advertise, t.Via = own.Address, c.Advertised(), c.Cluster.Dial
	t.CertFile, t.KeyFile, t.CAFile = own.TLS.Cert, own.TLS.Key, own.TLS.CA
	if api := &c.Listen.API; api.Address != "" {
		m.Certificates = cluster.Certificates{APIFile: api.TLS.Cert, CAFile: api.TLS.CA, Hosts: c.Hosts()}
	}
	m.Certificates.Now = certificateClock
	return m
}

func (c *Config) voters() (voters []cluster.Voter) {
	for _, v := range c.Bootstrap.Voters {
		voters = append(voters, cluster.Voter(v))
	}
	return voters
}
