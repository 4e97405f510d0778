package api

import (
	"io"
	"net/http"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/conns"
	"meridian/cluster/api/internal/auth"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/replicate"
	"meridian/store/storepb"
)

// The harness imports this package, so the tests that use it are in package api_test. They reach the server's internals
// through this file.

const (
	ClockCheckInterval = clockCheckInterval
	HoldPollInterval   = holdPollInterval
	ReadyInterval      = readyInterval
	ReconnectBurst     = reconnectBurst
	ReconnectRate      = reconnectRate
	RequestBytes       = requestBytes
)

func (s *Server) Guard() *conns.Guard                    { return s.guard }
func (s *Server) Memory() *fairshare.Pool                { return &s.memory }
func (s *Server) RejectionMemory() *fairshare.Pool       { return &s.rejections }
func (s *Server) Syncer() *replicate.Syncer              { return s.replication.syncer.Load() }
func (s *Server) NewCall(r *wire.Response) *actions.Call { return s.service.NewCall(r) }
func (s *Server) SetClockProblem(problem *string)        { s.clock.problem.Store(problem) }

func (s *Server) StreamBackup(w http.ResponseWriter, requestID string, backup io.ReadCloser) {
	s.streamBackup(w, requestID, backup)
}

// SetHost makes the server accept only the root user, under this host name.
func (s *Server) SetHost(host string) (err error) {
	s.verifier, err = auth.NewVerifier(s.cfg.Identities, nil, []string{host})
	return err
}

// NewConnectionAge returns the maximum age that a new connection would get.
func (s *Server) NewConnectionAge() time.Duration {
	origin := s.newConnOrigin()
	return origin.expires.Sub(origin.opened)
}

// SetCachedPair replaces the server's view of the pair until the next write.
func (s *Server) SetCachedPair(p *storepb.Pair) {
	s.pair.last.Store(&cachedPair{s.cfg.Backend.Applied(), p})
}

// HoldPaused waits as long as the server holds the response to a change that a handover has paused.
func (s *Server) HoldPaused(isAWS bool, received, signed time.Time) {
	x := &exchange{server: s, origin: new(connOrigin), isAWS: isAWS}
	x.holdPaused(new(http.Request), received, signed)
}

// CountBatchUses counts the uses of keys in the audit record of a successful batch.
func (s *Server) CountBatchUses(action *actions.Action, caller string, keys []audit.KeyUse) {
	x := newExchange(s)
	x.call.Record.Batch = true
	x.call.Record.Who = caller
	x.call.Record.Keys = keys
	x.countUses(&requestResult{code: codeOK, action: action})
}

// PoolUsedExchange makes the next request reuse the exchange of a paired user's request that was evicted.
func (s *Server) PoolUsedExchange() *exchange {
	x := newExchange(s)
	x.isPairedUser = true
	x.account.authenticated = true
	x.account.interrupted.Store(true)
	s.exchanges.New = func() any { return x }
	return x
}

func (x *exchange) IsAuthenticated() bool { return x.account.authenticated }
func (x *exchange) IsPairedUser() bool    { return x.isPairedUser }
