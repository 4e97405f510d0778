package config

import (
	"slices"
	"strings"
	"testing"

	"meridian/store/storetest/fields"
)

// ownSettings are the settings and sections that each host chooses for itself.
var ownSettings = []string{
	"node", "bootstrap", "cluster", "disk", "memory", "shutdown", "log", "audit.dir",
	"listen.api.address", "listen.api.advertise", "listen.api.tls", "listen.http", "listen.cluster", "listen.pprof",
	"seal.path", "seal.node_key", "seal.transit.token_file", "seal.command",
	"access.root.secret", "access.root.previous.secret", // the secrets are sent instead of their locations
}

// A node that joins or is restored must not fall back to the default of a setting that its region has changed.
func TestEverySettingIsInheritedOrBelongsToTheHost(t *testing.T) {
	c := fields.Filled[Config]()
	c.Listen.Ops.Address = ":9412"
	shared, err := c.SharedSettings()
	if err != nil {
		t.Fatal(err)
	}
	inherited := Inherited(shared, false)
	for path := range Types() {
		isOwn := slices.ContainsFunc(ownSettings, func(own string) bool { return strings.HasPrefix(path+".", own+".") })
		isInherited := slices.ContainsFunc(inherited, func(setting string) bool { return strings.HasPrefix(setting, path+"=") })
		switch {
		case isOwn && isInherited:
			t.Errorf("%s is inherited, but belongs to the host: remove it from SharedSettings", path)
		case !isOwn && !isInherited:
			t.Errorf("%s is not inherited: add it to SharedSettings, or to ownSettings in this test", path)
		}
	}
}
