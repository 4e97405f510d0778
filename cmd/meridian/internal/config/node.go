package config

import (
	"cmp"
	"time"

	"meridian/cluster"
	"meridian/cluster/backup"
)

// certificateClock is the seam by which tests have certificates run out.
var certificateClock = time.Now

// Member is who and where the node is, which files say so, and its times and limits.
func (c *Config) Member() cluster.Config {
	m := cluster.Config{NodeID: c.Node.ID, Region: c.Region.ID, Account: c.Region.Account, Endpoint: c.Endpoint(), DataDir: c.Node.Data, Voters: c.voters()}
	t := &m.Transport
	own := &c.Listen.Cluster
	t.Address, t.Advertise, t.Via = own.Address, c.Advertised(), c.Cluster.Dial
	t.CertFile = own.TLS.Cert
	t.KeyFile = own.TLS.Key
	t.CAFile = own.TLS.CA
	if api := &c.Listen.API; api.Address != "" {
		m.Certificates = cluster.Certificates{APIFile: api.TLS.Cert, CAFile: api.TLS.CA, Hosts: c.Hosts()}
	}
	m.Certificates.Now = certificateClock
	c.setLimits(&m)
	return m
}

func (c *Config) setLimits(m *cluster.Config) {
	m.Timing = cluster.Timing{
		Heartbeat:         c.Raft.HeartbeatTimeout,
		Commit:            c.Raft.CommitTimeout,
		Hold:              c.Raft.Hold,
		SnapshotInterval:  c.Raft.SnapshotInterval,
		SnapshotThreshold: uint64(c.Raft.SnapshotThreshold),
		SnapshotMaxAge:    c.Raft.SnapshotMaxAge,
		TrailingLogs:      uint64(c.Raft.TrailingLogs),
		StateCheck:        c.Raft.StateCheck,
	}
	m.Disk = cluster.Disk{
		StallLimit:   c.Disk.StallLimit,
		MinFree:      cmp.Or(uint64(c.Disk.MinFree), 1), // zero is the node's default,
		Reserve:      cmp.Or(int64(c.Disk.Reserve), -1), // and none in the configuration
		MaxStateSize: int(c.Disk.MaxState),
	}
	m.Keys = c.Limits.Keys
	m.KeyVersions = c.Limits.KeyVersions
	m.Backups = backup.Schedule(c.Backups)
}

func (c *Config) voters() (voters []cluster.Voter) {
	for _, v := range c.Bootstrap.Voters {
		voters = append(voters, cluster.Voter(v))
	}
	return voters
}
