package daemon

import (
	"slices"
	"strings"

	"meridian/cluster/backup"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
)

// reloadableSettings are the settings that take effect on SIGHUP, without a restart.
var reloadableSettings = []string{
	"log.level", "peers", "export.allow", "export.keys",
	"backups.every", "backups.keep", "backups.to", "backups.max_delay",
	"access.root.id", "access.root.secret", "access.root.min_signature",
	"access.root.previous.id", "access.root.previous.secret", "access.root.previous.min_signature",
}

// reload handles SIGHUP. It reads the configuration, certificates, secrets and root key again. If one of them is
// invalid, the old value stays in use, the error is logged, and the status names that part. Changed settings that need
// a restart are logged too.
func (s *server) reload() {
	var failed []string
	defer s.notReloaded.Store(&failed)
	if s.certificate != nil {
		s.certificate.Reload()
	}
	if err := s.node.ReloadCA(); err != nil {
		s.log.Error("Failed to reload the cluster certificates; keeping the old ones.",
			"event", "cluster_certificate_reload_failed", "error", err.Error())
		failed = append(failed, "cluster certificates")
	}
	if err := s.node.TryRootKey(); err != nil {
		s.log.Error("Neither the root key file nor the node key can unseal this region: a sealed node stays sealed, "+
			"and an unsealed node would be sealed after a restart.",
			"event", "root_key_wrong", "path", s.cfg.Seal.Path, "node_key", s.cfg.Seal.NodeKey, "error", joinLines(err))
		failed = append(failed, "root key or node key")
	}
	l, err := s.loadConfig()
	if err != nil {
		s.log.Error("Failed to reload the configuration; keeping the old one.",
			"event", "config_reload_failed", "error", joinLines(err))
		failed = append(failed, "configuration", "root secret") // the configuration names the secret
		return
	}
	s.cfgMu.Lock()
	defer s.cfgMu.Unlock()
	var needRestart []string
	for _, path := range config.Changed(s.cfg, &l.Config) {
		if !slices.Contains(reloadableSettings, path) {
			needRestart = append(needRestart, path)
		}
	}
	s.level.Set(parseLogLevel(l.Config.Log.Level))
	s.cfg.Log.Level = l.Config.Log.Level
	s.cfg.Peers = l.Config.Peers
	s.cfg.Export = l.Config.Export
	s.cfg.Backups = l.Config.Backups
	s.node.Backups().Schedule(backup.Schedule(s.cfg.Backups))
	accessReloaded := s.reloadRootAccessKeys(&l.Config) // may request a backup, so it follows the new schedule
	s.api.SetPeers(peerRegions(s.cfg))
	s.publishSettings()
	if len(needRestart) > 0 {
		s.log.Warn("Some changes need a restart: "+strings.Join(needRestart, ", "),
			"event", "config_needs_restart", "keys", needRestart)
	}
	if accessReloaded {
		s.log.Info("Configuration reloaded.", "event", "config_reloaded")
	} else {
		failed = append(failed, "root secret")
	}
}

// fileStatus reports the parts whose last reload failed, and an API certificate that this host cannot verify.
func (s *server) fileStatus() (status protocol.FileStatus) {
	if failed := s.notReloaded.Load(); failed != nil {
		status.NotReloaded = slices.Clone(*failed)
	}
	if s.serving.Load() && s.certificate != nil {
		if err := s.certificate.verifyError.Load(); err != nil && *err != nil {
			status.VerifyError = (*err).Error()
		}
		if s.certificate.reloadFailed.Load() { // a change of its files reloads it too
			status.NotReloaded = append(status.NotReloaded, "API certificate")
		}
	}
	return status
}

// reloadRootAccessKeys replaces the root user's access keys, and s.cfg.Access, with those of cfg and reports whether
// that succeeded. A failure is logged and changes nothing. The caller holds s.cfgMu.
func (s *server) reloadRootAccessKeys(cfg *config.Config) bool {
	keys, err := readRootAccessKeys(&cfg.Access.Root)
	if err == nil {
		err = s.identities.SetRoot(s.cfg.Region.Account, keys...)
	}
	if err != nil {
		s.log.Error("Failed to reload the root user's access key; keeping the old one.",
			"event", "access_reload_failed", "error", joinLines(err))
		return false
	}
	if dropsSecret(s.rootKeys, keys) {
		// The dropped secret may have leaked. A join token that it created would fetch the new secret, and a restore of
		// the newest backup would bring the old one back.
		s.node.Membership().EndTokens()
		s.node.Backups().Request()
	}
	s.rootKeys = keys
	s.cfg.Access = cfg.Access
	s.storeRootKeysDigest(keys)
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = k.ID
	}
	s.log.Info("Loaded the root user's access keys.", "event", "access_reloaded", "access_keys", ids)
	return true
}
