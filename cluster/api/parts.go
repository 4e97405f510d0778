package api

import (
	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/api/internal/auth"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/replicate"
)

// Parts holds the parts of a Server that the tests in api/tests need. Those tests run a server's background work step by
// step, so that they decide the order of events. The product does not use Parts.
type Parts struct {
	Config              *Config
	Nonces              *auth.Nonces
	Activity            *access.Activity
	Replication         *replicate.Service
	StartupWait         **replicate.StartupWait // a test may replace it
	HasSpaceForKeys     func() bool
	HeldResponses       *fairshare.Pool
	Poller              *oidc.Poller
	CountFailingIssuers func() int
}

// Parts returns the server's parts, for tests.
func (s *Server) Parts() Parts {
	return Parts{
		Config:              &s.cfg,
		Nonces:              s.nonces,
		Activity:            s.activity,
		Replication:         s.replication.service,
		StartupWait:         &s.replication.startup,
		HasSpaceForKeys:     s.hasSpaceForKeys,
		HeldResponses:       s.held,
		Poller:              s.issuers.poller,
		CountFailingIssuers: s.issuers.countFailing,
	}
}
