// Package nodeconfig translates the settings of package config into the configuration of a cluster node. It is separate
// so that commands can read the settings without linking the server.
package nodeconfig

import (
	"cmp"

	"meridian/cluster/backup"
	"meridian/cluster/node"
	"meridian/cluster/node/settings"
	"meridian/cmd/meridian/internal/config"
)

// From returns the part of a node.Config that follows from the settings: identity, addresses, certificate
// files, the node key, timings and limits. The caller adds the seal, the logger and the callbacks.
func From(c *config.Config) node.Config {
	m := node.Config{
		NodeID:   c.Node.ID,
		Region:   c.Region.ID,
		Account:  c.Region.Account,
		Endpoint: c.AdvertisedEndpoint(),
		DataDir:  c.Node.Data,
		Voters:   c.Voters(),
		NodeKey:  c.Seal.NewNodeKey(),
	}
	if len(c.Cluster.Peers) > 0 {
		m.Peers = c.ClusterPeers()
	}
	if c.Cluster.JoinSecret != "" {
		m.JoinSecret = c.Cluster.JoinSecret.ReadJoinSecret
	}
	t := &m.Transport
	listener := &c.Listen.Cluster
	t.Address = listener.Address
	t.Advertise = c.Advertised()
	t.Via = c.Cluster.Dial
	t.CertFile = listener.TLS.Cert
	t.KeyFile = listener.TLS.Key
	t.CAFile = listener.TLS.CA
	if api := &c.Listen.API; api.Address != "" {
		m.Certificates = node.Certificates{APIFile: api.TLS.Cert, CAFile: api.TLS.CA, Hosts: c.Hosts()}
	}
	m.Certificates.Now = config.CertificateClock
	setLimits(c, &m)
	return m
}

// setLimits sets the timings, the disk and key limits and the backup schedule of m.
func setLimits(c *config.Config, m *node.Config) {
	m.Timing = settings.Timing{
		Heartbeat:         c.Raft.HeartbeatTimeout,
		Commit:            c.Raft.CommitTimeout,
		Hold:              c.Raft.Hold,
		SnapshotInterval:  c.Raft.SnapshotInterval,
		SnapshotThreshold: uint64(c.Raft.SnapshotThreshold),
		SnapshotMaxAge:    c.Raft.SnapshotMaxAge,
		TrailingLogs:      uint64(c.Raft.TrailingLogs),
		StateCheck:        c.Raft.StateCheck,
	}
	m.Disk = node.Disk{
		StallLimit: c.Disk.StallLimit,
		// In the configuration zero means none, but to the node it means the default.
		MinFree:      cmp.Or(uint64(c.Disk.MinFree), 1),
		Reserve:      cmp.Or(int64(c.Disk.Reserve), -1),
		MaxStateSize: int(c.Disk.MaxState),
	}
	m.Keys = c.Limits.Keys
	m.KeyVersions = c.Limits.KeyVersions
	m.Aliases = c.Limits.Aliases
	m.Users = c.Limits.Users
	m.Policies = c.Limits.Policies
	m.Backups = backup.Schedule(c.Backups)
}
