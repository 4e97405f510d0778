package server

import (
	"slices"
	"strings"

	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
)

// reloadable are the parts of the configuration that a running server takes
// over. Beside them it reads again what the files hold that the configuration
// names.
var reloadable = []string{
	"log.level", "peers", "export.allow", "backups.every", "backups.keep", "backups.to",
	"access.root.id", "access.root.secret", "access.root.min_signature", "access.root.previous.id", "access.root.previous.secret", "access.root.previous.min_signature",
}

// reload reads the configuration again, and the certificates, secrets and root key
// that it names. What has a mistake in it leaves the old one in place, and the log
// says so.
func (s *server) reload(flags *cli.ConfigFlags) {
	if s.certificate != nil {
		s.certificate.Reload()
	}
	if err := s.node.ReloadAuthority(); err != nil {
		s.log.Error("The certificates between the nodes were not reloaded; the old ones stay.", "event", "cluster_certificate_reload_failed", "error", err.Error())
	}
	if err := s.node.TryRootKey(); err != nil {
		s.log.Error("The root key file does not open this region: a node that is sealed stays so, and one that is not would be after a restart.",
			"event", "root_key_wrong", "path", s.cfg.Seal.Path, "error", joinLines(err))
	}
	l, err := flags.Load()
	if err != nil {
		s.log.Error("The configuration was not reloaded; the old one stays.", "event", "config_reload_failed", "error", joinLines(err))
		return
	}
	s.reloading.Lock()
	defer s.reloading.Unlock()
	taken := s.reloadAccess(&l.Config)
	var restart []string
	for _, path := range config.Changed(s.cfg, &l.Config) {
		if !slices.Contains(reloadable, path) {
			restart = append(restart, path)
		}
	}
	s.level.Set(logLevel(l.Config.Log.Level))
	s.cfg.Log.Level = l.Config.Log.Level
	s.cfg.Peers = l.Config.Peers
	s.cfg.Export = l.Config.Export
	s.cfg.Backups = l.Config.Backups
	s.node.Backups().Schedule(backup.Schedule(s.cfg.Backups))
	s.api.SetPeers(peersOf(s.cfg))
	if len(restart) > 0 {
		s.log.Warn("Some changes need a restart: "+strings.Join(restart, ", "), "event", "config_needs_restart", "keys", restart)
	}
	if taken {
		s.log.Info("The configuration is reloaded.", "event", "config_reloaded")
	}
}

// reloadAccess takes the root's access keys as they are configured now, and says whether it could.
func (s *server) reloadAccess(cfg *config.Config) bool {
	keys, err := rootKeys(&cfg.Access.Root)
	if err == nil {
		err = s.identities.SetRoot(s.cfg.Region.Account, keys...)
	}
	if err != nil {
		s.log.Error("The root's access key was not reloaded; the old one stays.", "event", "access_reload_failed", "error", joinLines(err))
		return false
	}
	s.cfg.Access = cfg.Access
	s.noteRootKeys(keys)
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = k.ID
	}
	s.log.Info("The root's access keys are read.", "event", "access_reloaded", "access_keys", ids)
	return true
}
