//go:build faults && upgrade

package failover

import (
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/devregion"
)

// Paired regions are upgraded one at a time. So a region of this build is paired with one of the last release. Each must
// accept the other's changes and a handover, before and after the older region's upgrade.
func TestPairWithAnOlderRelease(t *testing.T) {
	r, newer, older := startWithOlderRelease(t)
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	o.run(older, "key", "create", "--alias", "alias/older")
	o.run(newer, "region", "pair", o.regionsFile)
	exchange := func(user string) {
		o.change("alias/older", older, newer)
		o.change("alias/newer", newer, older)
		o.revokeInPartner(user+"-older", "alias/older", older, newer)
		o.revokeInPartner(user+"-newer", "alias/newer", newer, older)
	}
	handOver := func(to *devregion.Region) []string {
		return []string{"region", "handover", "--to", to.ID, "--yes", "--reason", "test"}
	}
	o.run(newer, handOver(newer)...)
	o.change("alias/older", newer, older)
	o.run(newer, handOver(older)...)
	o.change("alias/older", older, newer)
	o.run(newer, "key", "create", "--alias", "alias/newer")
	exchange("mixed")

	restartWithThisBuild(r, older, "alias/older")
	exchange("upgraded")
	o.run(newer, handOver(newer)...)
	o.change("alias/older", newer, older)
}

// revokeInPartner creates a user in one region (home), and disables the user in the other (partner). The first region
// must then show the user as disabled.
func (o *operator) revokeInPartner(user, key string, home, partner *devregion.Region) {
	o.t.Helper()
	o.run(home, "user", "create", user, "--key", key, "--allow", "encrypt")
	o.run(partner, "user", "disable", user, "--yes", "--reason", "test")
	if described := o.run(home, "user", "describe", user); !strings.Contains(described, "Inactive") {
		o.t.Errorf("%s has disabled a user, which %s describes as: %s", partner.ID, home.ID, described)
	}
}
