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
	maxChecksWithoutQuorum = 10
	minCampaignDelay       = 120
	maxCampaignDelay       = 1200
	delayedTimeoutFactor   = 10 // how many times longer the timeouts are of a node that campaigns late
)

// unheard gives leadership up when the others can't reach this node, as after a change of firewall rules. Raft does not notice: it
// goes by what a leader sends. But a lease is asked for by whoever holds it, so that no node of the region would answer anything
// for as long as this one leads. Afterwards it campaigns late, but not never: it may be the only one that a majority votes for.
type CheckQuorum struct {
	cfg CheckQuorumConfig

	mu         sync.Mutex
	stepDowns  int
	delayTimer *time.Timer
}

// Config holds the settings and dependencies of a CheckQuorum.
type CheckQuorumConfig struct {
	Raft         *Replica
	Heartbeat    time.Duration // Raft's normal heartbeat and election timeout
	LeaseRenewal time.Duration // interval at which followers renew their leases
	HasLease     func() bool   // true while a majority reaches this leader
	Address      func() string // the address at which the other nodes dial this one
	StepDowns    prometheus.Counter
	Logger       *slog.Logger
}

func NewCheckQuorum(cfg CheckQuorumConfig) *CheckQuorum {
	return &CheckQuorum{cfg: cfg}
}

// Watch looks for as long as a term is open, and gives leadership to each of the others in turn, for one may be no better.
func (u *CheckQuorum) Watch(ctx context.Context) {
	// Followers that renew their leases rarely get the time for three renewals, or leadership would never settle.
	limit := max(maxChecksWithoutQuorum, int(3*u.cfg.LeaseRenewal/u.cfg.Heartbeat))
	// Looks are counted, and no clock is read: a host that slept has heard nobody for long, and that means nothing.
	for next, failedChecks := 0, 0; wait.Sleep(ctx, u.cfg.Heartbeat, nil) == nil; {
		others := u.cfg.Raft.OtherVoters()
		if len(others) == 0 || u.cfg.HasLease() {
			failedChecks = 0
			u.resetStepDowns()
			continue
		}
		failedChecks++
		if failedChecks < limit {
			continue
		}
		failedChecks = 0
		to := others[next%len(others)]
		next++
		why := "no majority reaches this leader, and nobody gets a lease: check whether the others can connect to its address"
		if u.cfg.Raft.StepDown(ctx, to, why, "address", u.cfg.Address()) {
			u.cfg.StepDowns.Inc()
			u.delayCampaigns()
		}
	}
}

func (u *CheckQuorum) resetStepDowns() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.stepDowns = 0
}

// delayCampaigns gives Raft longer timeouts for a while, the longer the more often it was needed.
func (u *CheckQuorum) delayCampaigns() {
	u.mu.Lock()
	defer u.mu.Unlock()
	heartbeat := u.cfg.Heartbeat
	u.setTimeouts(delayedTimeoutFactor * heartbeat)
	late := min(minCampaignDelay*heartbeat<<u.stepDowns, maxCampaignDelay*heartbeat)
	u.delayTimer = time.AfterFunc(late, u.RestoreTimeouts)
	u.stepDowns = min(u.stepDowns+1, 4) // later ones are as long
}

// RestoreTimeouts takes that back. A leader needs it at once, for it sends its heartbeats by the same timeouts.
func (u *CheckQuorum) RestoreTimeouts() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.delayTimer != nil {
		u.delayTimer.Stop()
		u.delayTimer = nil
		u.setTimeouts(u.cfg.Heartbeat)
	}
}

func (u *CheckQuorum) setTimeouts(timeout time.Duration) {
	c := u.cfg.Raft.ReloadableConfig()
	c.HeartbeatTimeout = timeout
	c.ElectionTimeout = timeout
	if err := u.cfg.Raft.ReloadConfig(c); err != nil {
		u.cfg.Logger.Error("Raft's timeouts stay as they are", "error", err)
	}
}
