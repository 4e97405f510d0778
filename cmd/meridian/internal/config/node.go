package config

import (
	"time"

	"meridian/cluster/node/settings"
)

// CertificateClock is the clock for issuing certificates. The pastclock build tag replaces it to test expiry.
var CertificateClock = time.Now

// Voters returns the entries of bootstrap.voters, which need not be the region's current voters.
func (c *Config) Voters() (voters []settings.Voter) {
	for _, v := range c.Bootstrap.Voters {
		voters = append(voters, settings.Voter(v))
	}
	return voters
}
