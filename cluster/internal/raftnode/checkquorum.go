package raftnode

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/wait"
)

// Times of unheard, in heartbeat timeouts: 5 s, a minute and ten minutes with the default.
const (
	unheardLimit = 10
	lateLeast    = 120
	lateMost     = 1200
	lateTimeouts = 10 // how many times longer the timeouts are of a node that campaigns late
)

// unheard gives leadership up when the others can't reach this node, as after a change of firewall rules. Raft does not notice: it
// goes by what a leader sends. But a lease is asked for by whoever holds it, so that no node of the region would answer anything
// for as long as this one leads. Afterwards it campaigns late, but not never: it may be the only one that a majority votes for.
type Unheard struct {
	cfg UnheardConfig

	mu    sync.Mutex
	times int
	late  *time.Timer
}

// Config holds the settings and dependencies of a CheckQuorum.
type UnheardConfig struct {
	Raft         *Replica
	Heartbeat    time.Duration // Raft's normal heartbeat and election timeout
	LeaseRenewal time.Duration // interval at which followers renew their leases
	HasLease     func() bool   // true while a majority reaches this leader
	Address      func() string // the address at which the other nodes dial this one
	StepDowns    prometheus.Counter
	Logger       *slog.Logger
}

func NewUnheard(cfg UnheardConfig) *Unheard {
	return &Unheard{cfg: cfg}
}

// Watch looks for as long as a term is open, and gives leadership to each of the others in turn, for one may be no better.
func (u *Unheard) Watch(ctx context.Context) {
	// Followers that renew their leases rarely get the time for three renewals, or leadership would never settle.
	limit := max(unheardLimit, int(3*u.cfg.LeaseRenewal/u.cfg.Heartbeat))
	// Looks are counted, and no clock is read: a host that slept has heard nobody for long, and that means nothing.
	for next, silent := 0, 0; wait.Sleep(ctx, u.cfg.Heartbeat, nil) == nil; {
		others := u.cfg.Raft.OtherVoters()
		if len(others) == 0 || u.cfg.HasLease() {
			silent = 0
			u.wasHeard()
			continue
		}
		silent++
		if silent < limit {
			continue
		}
		silent = 0
		to := others[next%len(others)]
		next++
		why := "no majority reaches this leader, and nobody gets a lease: check whether the others can connect to its address"
		if u.cfg.Raft.GiveLeadership(ctx, to, why, "address", u.cfg.Address()) {
			u.cfg.StepDowns.Inc()
			u.campaignLate()
		}
	}
}

func (u *Unheard) wasHeard() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.times = 0
}

// campaignLate gives Raft longer timeouts for a while, the longer the more often it was needed.
func (u *Unheard) campaignLate() {
	u.mu.Lock()
	defer u.mu.Unlock()
	heartbeat := u.cfg.Heartbeat
	u.reload(lateTimeouts * heartbeat)
	late := min(lateLeast*heartbeat<<u.times, lateMost*heartbeat)
	u.late = time.AfterFunc(late, u.CampaignAsUsual)
	u.times = min(u.times+1, 4) // later ones are as long
}

// CampaignAsUsual takes that back. A leader needs it at once, for it sends its heartbeats by the same timeouts.
func (u *Unheard) CampaignAsUsual() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.late != nil {
		u.late.Stop()
		u.late = nil
		u.reload(u.cfg.Heartbeat)
	}
}

func (u *Unheard) reload(timeout time.Duration) {
	c := u.cfg.Raft.ReloadableConfig()
	c.HeartbeatTimeout = timeout
	c.ElectionTimeout = timeout
	if err := u.cfg.Raft.ReloadConfig(c); err != nil {
		u.cfg.Logger.Error("Raft's timeouts stay as they are", "error", err)
	}
}
