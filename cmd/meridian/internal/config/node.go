package config

import (
	"time"

	"meridian/cluster/settings"
)

// CertificateClock is the clock for issuing certificates. The pastclock build tag replaces it to test expiry.
var CertificateClock = time.Now

func (c *Config) Voters() (voters []settings.Voter) {
	for _, v := range c.Bootstrap.Voters {
		voters = append(voters, settings.Voter(v))
	}
	return voters
}
