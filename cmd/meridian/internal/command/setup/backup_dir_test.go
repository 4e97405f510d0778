package setup

import (
	"testing"

	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/target"
)

func TestNewNodeGetsItsOwnStandardBackupDirectory(t *testing.T) {
	const system = "/var/lib/meridian/backups"
	oldNode := &config.Config{Node: config.Node{ID: "old", Data: "/n/data/old"}, Backups: config.Backups{To: "/mnt/own"}}
	for name, c := range map[string]struct {
		host            host
		inherited, want string
	}{
		"system node from a private one": {host{dir: target.SystemDir}, "backups", system},
		"private node from a system one": {host{dir: "/n"}, system, "/n/backups"},
		"a chosen directory stays":       {host{dir: "/n"}, "/mnt/shared", "/mnt/shared"},
		"backups stay off":               {host{dir: "/n"}, "", ""},
		"the old node's directory stays": {host{dir: "/n", node: oldNode}, "backups", "/mnt/own"},
		"never inside the data": {
			host{dir: target.SystemDir, set: []string{"node.data=/var/lib/meridian/"}}, system, "/var/lib/meridian-backups",
		},
	} {
		settings := []string{"backups.to=" + c.inherited}
		settings = append(settings, c.host.ownBackupDir("a", settings)...)
		if got := lastValue(settings, "backups.to"); got != c.want {
			t.Errorf("%s: backups.to is %q, want %q", name, got, c.want)
		}
	}
}
