package daemon

import (
	"context"
	"crypto/fips140"
	"net"
	"time"

	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/base/wait"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/seal"
	"meridian/store/textfile"
)

// formingStatus returns the status that /status reports until the node can report its own: forming and sealed, but
// healthy, because nothing has failed. Started is the time of this call.
func (s *server) formingStatus() protocol.NodeStatus {
	return protocol.NodeStatus{
		NodeID:  s.cfg.Node.ID,
		Region:  s.cfg.Region.ID,
		Role:    "forming",
		Refuses: []string{protocol.NotReadyStarting},
		Healthy: true,
		Sealed:  true,
		Started: time.Now(),
		Address: s.cfg.Advertised(),
	}
}

// clusterConfig builds the node's configuration and connects its callbacks to this server.
func (s *server) clusterConfig(provider seal.Provider) node.Config {
	c := nodeconfig.From(s.cfg)
	c.Build = process.Version()
	c.Restored = s.restored
	c.Seal = provider
	c.Logger = s.log
	c.Metrics = s.metrics
	c.Transport.Listen = func(_, _ string) (net.Listener, error) { return s.sockets.cluster, nil }
	c.API = s.checkAPIReady
	c.Replication = s.replicationStatus
	c.Pair = s.pairStatus
	c.IssuerProblems = s.issuerProblems
	c.CalledKeys = s.calledKeys
	c.NonceUsage = s.nonceUsage
	c.Listeners = s.listenerStatus
	c.Files = s.fileStatus
	c.Phase = s.ops.setPhase
	c.Settings = s.joinerSettings
	c.ComparedSettings = func() map[string]string { return *s.comparedSettings.Load() }
	c.Exit = s.exit
	c.RootKeys = func() []byte {
		if digest := s.rootKeysDigest.Load(); digest != nil {
			return *digest
		}
		return nil
	}
	c.Listening = func(n *node.Node) { s.ops.setStatusNode(n) }
	if s.audit != nil {
		c.Recorder = s.audit
		c.AuditHistory = s.audit.History
	}
	if s.certificate != nil {
		c.Certificates.Renewed = s.certificate.Reload
	}
	return c
}

// publishSettings stores the settings in force for the node's status, which must not wait for s.cfgMu: a reload reads
// files while it holds that lock.
func (s *server) publishSettings() {
	settings := s.cfg.ComparedSettings()
	settings["fips140"] = "unrestricted"
	if fips140.Enforced() {
		settings["fips140"] = "FIPS-only"
	}
	s.comparedSettings.Store(&settings)
}

// newAuditRecorder returns the recorder that writes the audit log, or nil if audit.trail is off.
func (s *server) newAuditRecorder() *audit.Recorder {
	if s.cfg.Audit.Trail == config.AuditOff {
		s.log.Warn("The audit log is disabled (audit.trail).", "event", "audit_off")
		return nil
	}
	return audit.New(s.auditConfig())
}

// auditConfig builds the audit log's configuration.
func (s *server) auditConfig() audit.Config {
	cfg := s.cfg
	return audit.Config{Region: cfg.Region.ID, Metrics: s.metrics, Config: auditlog.Config{
		Dir:         cfg.AuditDir(),
		Node:        cfg.Node.ID,
		Logger:      s.log,
		KeepChanges: cfg.Audit.Keep.Changes,
		KeepUses:    int64(cfg.Audit.Keep.Uses),
		SyncAlways:  cfg.Audit.Sync == config.SyncAlways,
		MinFree:     uint64(cfg.Disk.MinFree),
	}}
}

// publishCheckpoints sends the last audit checkpoints to the other nodes. If the audit log's disk hangs, it leaves half
// of shutdown.grace for the transfer of leadership.
func (s *server) publishCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Shutdown.Grace/2)
	defer cancel()
	_ = wait.Await(ctx, func() error { // The next start publishes the remaining checkpoints.
		s.audit.Publish(ctx)
		return nil
	})
}

// closeAuditLog closes the audit log. A failure is logged and does not affect the exit code.
func (s *server) closeAuditLog() {
	if err := s.audit.Close(); err != nil {
		s.log.Warn("The last audit records are not covered by a checkpoint.",
			"event", "audit_not_closed", "error", err.Error())
	}
}

// joinerSettings returns the shared settings and root secrets that this node hands to a joining node or writes into a
// backup. It reads the secrets anew, so they may differ from those in use. The root key is included only if withRootKey
// is set.
func (s *server) joinerSettings(withRootKey bool) (settings join.Settings, err error) {
	s.cfgMu.Lock()
	cfg := *s.cfg
	s.cfgMu.Unlock()
	keys, err := readRootAccessKeys(&cfg.Access.Root)
	if err != nil {
		return settings, err
	}
	settings.RootSecret = keys[0].Secret
	if len(keys) > 1 {
		settings.PreviousSecret = keys[1].Secret
	}
	if cfg.Backups.To == s.privateBackupDir {
		cfg.Backups.To = config.BackupDirName
	}
	settings.Values, err = cfg.SharedSettings()
	if err == nil && withRootKey {
		settings.RootKey, err = textfile.ReadFile(cfg.Seal.Path, bounded.MaxConfigBytes)
	}
	return settings, err
}

// waitUntilFormed keeps a node of a new region from serving until all of the region's first hosts have joined.
func (s *server) waitUntilFormed(ctx context.Context) error {
	defer s.ops.setPhase("")
	return s.node.Membership().WaitUntilFormed(ctx, func(reason string) {
		s.ops.setPhase(reason)
		s.log.Warn("The node is not serving yet.", "event", "region_forming", "reason", reason)
	})
}

// checkJoinSecret logs a warning if the node has a join secret with which no host could join. Otherwise the operator
// would find that out only when a host has lost its data. It first waits until the node can read the region's state.
func (s *server) checkJoinSecret(ctx context.Context) {
	ref := s.cfg.Cluster.JoinSecret
	if ref == "" {
		return
	}
	var region roster.Region
	read := func(v *store.View) (err error) {
		region.Roster, err = v.DesiredMembership()
		return err
	}
	for s.node.Read(ctx, read) != nil {
		if wait.Sleep(ctx, time.Second, nil) != nil {
			return
		}
	}
	secret, err := ref.ReadJoinSecret()
	if err == nil {
		err = region.CheckJoinSecret(secret.Verifier())
	}
	if err != nil {
		s.log.Warn("No host can join with this node's join secret.", "event", "join_secret_unusable", "error", err.Error())
	}
}
