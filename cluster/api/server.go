package api

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/auth"
	"meridian/cluster/api/conns"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit/usage"
	"meridian/cluster/share"
)

// Server serves the API of one node of a region.
type Server struct {
	cfg        Config
	guard      *conns.Guard
	verifier   *auth.Verifier
	nonces     *auth.Nonces
	seen       *access.Memory
	stopSaving func() // what was seen
	uses       *usage.Counter
	service    *actions.Service
	metrics    *metrics
	exchanges  sync.Pool
	memory     share.Pool // of requests, from the first byte until the answer has left
	refusals   share.Pool // the same, of those for which there is no room in memory
	crowded    rate.Sometimes
	region     []string // header values that never change
	node       []string
}

// New makes a server out of a configuration that is complete. Close ends it.
func New(cfg Config) (_ *Server, err error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	l := cfg.Limits
	s := &Server{
		cfg: cfg, region: []string{cfg.RegionID}, node: []string{cfg.NodeID}, crowded: rate.Sometimes{Interval: time.Minute},
		memory: share.Pool{Size: l.RequestMemory, Grace: slowRequest}, refusals: share.Pool{Size: refusalMemory, Grace: slowRequest},
	}
	s.guard = conns.NewGuard(l.Connections, l.ConnectionsPerAddress, &s.memory, cfg.Logger)
	users := access.NewUsers(cfg.Backend)
	s.verifier, err = auth.NewVerifier(cfg.Identities, users, cfg.Hosts)
	if err != nil {
		return nil, err
	}
	s.nonces, err = auth.OpenNonces(auth.NonceConfig{
		Path: cfg.NonceFile, Process: cfg.Process, First: cfg.FirstStart, Restored: cfg.Restored,
		PerKey: l.NoncesPerKey, Total: l.Nonces, Now: cfg.Now, Logger: cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	s.metrics, err = newMetrics(s)
	if err != nil {
		s.nonces.Close(cfg.Now(), false)
		return nil, err
	}
	s.service = actions.NewService(actions.Config{
		Backend: cfg.Backend, RegionID: cfg.RegionID, Account: cfg.Account, Users: users, Audit: cfg.Audit, Now: cfg.Now, Logger: cfg.Logger,
		GenerateKey: cfg.generateKey, Panicked: s.metrics.panics.Inc,
		Limits: actions.Limits{Keys: l.Keys, Aliases: l.Aliases, KeyVersions: l.KeyVersions, Plaintext: l.Plaintext, VersionInterval: l.VersionInterval},
	}, cfg.Peers)
	s.seen, s.stopSaving = access.NewMemory(cfg.Now()), func() {}
	if cfg.LastUsedFile != "" {
		s.stopSaving = s.seen.Keep(cfg.LastUsedFile, cfg.Backend, cfg.Logger)
	}
	cfg.Backend.SetMemory(access.Topic, s.seen.Answer)
	s.uses = usage.Open(usage.Config{Path: cfg.UsageFile, Process: cfg.Process, First: cfg.FirstStart, State: cfg.Backend, Now: cfg.Now, Logger: cfg.Logger})
	cfg.Backend.SetMemory(usage.Topic, s.uses.Answer)
	s.exchanges.New = func() any { return newExchange(s) }
	return s, nil
}

// SetPeers changes what is known of the other regions, as [actions.Service.SetPeers] does.
func (s *Server) SetPeers(peers actions.Peers) { s.service.SetPeers(peers) }

// Drain makes ready for the end of a server whose node stops, as [actions.Service.Drain] does.
func (s *Server) Drain() { s.service.Drain() }

// Ready says why the server refuses a request that is dated now, or nil. What it refuses as dated before its start is
// over within a second.
func (s *Server) Ready() error {
	now := s.cfg.Now()
	if since := s.nonces.Since(now); now.Before(since) {
		return fmt.Errorf("requests dated before %s are refused: they may have been answered already", since.Format(wire.TimeLayout))
	}
	return s.cfg.Audit.Err()
}

// Close ends the making of keys and writes the nonces down for the next start. A request that is still under way is
// refused if it has not got as far as its nonce.
func (s *Server) Close() { s.close(s.cfg.Now(), false) }

// CloseForOlder is Close where the next start may be one of the first release, which reads another file of nonces.
// It ends with the present second, so that nobody signs a request for the next start that it refuses.
func (s *Server) CloseForOlder() {
	now := s.cfg.Now()
	s.close(now, true)
	time.Sleep(min(time.Unix(now.Unix()+1, 0).Sub(now), time.Second))
}

func (s *Server) close(now time.Time, older bool) {
	s.service.Drain()
	s.nonces.Close(now, older)
	s.stopSaving()
	s.uses.Close()
}
