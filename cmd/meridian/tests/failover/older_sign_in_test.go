//go:build faults && upgrade

package failover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/store"
	"meridian/store/storetest/must"
)

// A region of this build is paired with one of the last release. Each must learn which features the other
// supports (its feature level). Three things must replicate in both directions: the token claims that are required to
// sign in as a user, a user's administrative permissions (grants), and the people whose sign-in is blocked (lock-outs).
func TestOlderReleaseSharesProfilesAndSignIn(t *testing.T) {
	r, newer, older := startWithOlderRelease(t)
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	jwks := filepath.Join(t.TempDir(), "jwks.json")
	must.OK(t, os.WriteFile(jwks, []byte(oidctest.KeySet(t, oidctest.NewKey(t, "k"))), 0o600))
	o.run(newer, "region", "pair", o.regionsFile)
	for _, region := range r.Layout.Regions {
		c := r.Client(region)
		if !clitest.Eventually(func() bool { return pairStatus(t, c).PartnerLevel >= store.FloorLevel }) {
			t.Fatalf("%s has not learned its partner's feature level", region.ID)
		}
	}
	share := func(name string, home, partner *devregion.Region) {
		o.run(home, "issuer", "add", name, "--issuer", oidctest.URL+"/"+name, "--audience", "meridian", "--jwks", jwks)
		o.run(home, "user", "create", name, "--issuer", name, "--claim", "groups=admins")
		o.run(home, "user", "grant", "add", name, "operate")
		user := o.run(partner, "user", "describe", name)
		if !strings.Contains(user, "groups=admins") || !strings.Contains(user, "operate") {
			t.Errorf("%s describes the user as: %s\nwant its claim and its grant", partner.ID, user)
		}
		o.run(partner, "issuer", "lock-out", name, "ada", "--yes", "--reason", "test")
		if people := o.run(home, "issuer", "lock-outs", name, "--quiet"); people != "ada" {
			t.Errorf(`%s has the lock-outs %q; want "ada"`, home.ID, people)
		}
	}
	share("older", older, newer)
	share("newer", newer, older)
}
