package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/protocol"
)

// comparedPaths are the settings that must agree within a region, because they affect safety or which calls work.
// Their values are served without authentication, so none may hold a secret.
var comparedPaths = []string{
	protocol.SettingNames, "listen.api.proxies", "listen.http.address", "listen.http.proxies",
	"access.root.min_signature", "access.root.previous.min_signature", "aws.enabled",
	"limits.keys", "limits.aliases", "limits.key_versions", "limits.users", "limits.policies",
	"limits.plaintext", "limits.version_interval", "export.allow", "export.keys", "peers",
	"backups.every", "backups.keep", "backups.to", "backups.max_delay",
	"audit.trail", "audit.sync", "audit.keep.changes", "audit.keep.uses", "raft.heartbeat_timeout",
}

// ComparedSettings returns the settings that must agree, for protocol.NodeStatus.Settings. Unlike SharedSettings it
// includes defaults, and gives equivalent values the same text.
func (c *Config) ComparedSettings() map[string]string {
	values := map[string]string{}
	walkLeaves(schema(), func(f *field) {
		if slices.Contains(comparedPaths, f.path) && c.hasEffect(f.path) {
			values[f.path] = c.comparedValue(f)
		}
	})
	return values
}

// hasEffect reports whether the feature that a compared setting belongs to is turned on.
func (c *Config) hasEffect(path string) bool {
	switch path {
	case "listen.http.proxies":
		return c.Listen.HTTP.Address != ""
	case "access.root.previous.min_signature":
		return c.Access.Root.Previous.ID != ""
	case "backups.every", "backups.keep", "backups.max_delay":
		return c.Backups.To != ""
	case "audit.sync", "audit.keep.changes", "audit.keep.uses":
		return c.Audit.Trail != AuditOff
	}
	return true
}

func (c *Config) comparedValue(f *field) string {
	value := f.valueIn(c)
	var entries []string
	switch f.path {
	case "listen.http.address", "backups.to": // each host may have its own
		if value.IsZero() {
			return ""
		}
		return "set"
	case "access.root.previous.min_signature":
		return cmp.Or(value.String(), c.Access.Root.MinSignature)
	case protocol.SettingNames:
		for _, name := range c.Listen.Names {
			entries = append(entries, strings.ToLower(name))
		}
		return joinSet(entries)
	case "listen.api.proxies", "listen.http.proxies":
		networks, _ := Prefixes(value.Interface().([]string)) // validated by Load
		for _, network := range networks {
			entries = append(entries, network.Masked().String())
		}
		return hashSet(entries)
	case "peers":
		for _, peer := range c.Peers {
			entries = append(entries, peer.Region)
			for key := range strings.FieldsSeq(peer.TransportKey) {
				entries = append(entries, peer.Region+"="+strings.ToLower(key))
			}
		}
		return hashSet(entries)
	}
	return flowNode(value, f.kind).Value
}

// joinSet returns the distinct entries in order, separated by spaces.
func joinSet(entries []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(entries))), " ")
}

// hashSet identifies a set without listing its entries. It returns "" for the empty set.
func hashSet(entries []string) string {
	if len(entries) == 0 {
		return ""
	}
	return fmt.Sprintf("a list with hash %.4x", sha256.Sum256([]byte(joinSet(entries))))
}
