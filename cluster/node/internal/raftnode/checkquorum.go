package raftnode

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/base/wait"
)

// These times are multiples of the heartbeat timeout. With its default, they are 5 s, 1 min and 10 min.
const (
	maxChecksWithoutQuorum = 10
	minCampaignDelay       = 120
	maxCampaignDelay       = 1200
)

// CheckQuorum makes the leader step down when the other nodes cannot connect to it, for example after a firewall
// change. Raft does not notice this, because it relies on connections that the leader opens. But followers request
// their leases themselves, so no node could serve reads while this one leads.
//
// After stepping down, the node delays its campaigns for a while. It does not stop campaigning, because it may be the
// only node that can win a majority.
type CheckQuorum struct {
	cfg CheckQuorumConfig

	stepDowns atomic.Int64 // since a majority last reached this node
}

// CheckQuorumConfig holds the settings and dependencies of a CheckQuorum.
type CheckQuorumConfig struct {
	Raft         *Replica
	Heartbeat    time.Duration                 // Raft's normal heartbeat and election timeout
	LeaseRenewal time.Duration                 // interval at which followers renew their leases
	HasLease     func() bool                   // true while a majority reaches this leader
	Address      func() string                 // the address at which the other nodes dial this one
	SinceRenewal func(id string) time.Duration // since a voter last reached this node
	StepDowns    prometheus.Counter
	Logger       *slog.Logger
}

// NewCheckQuorum returns a CheckQuorum, which is used for all terms of a node.
func NewCheckQuorum(cfg CheckQuorumConfig) *CheckQuorum {
	return &CheckQuorum{cfg: cfg}
}

// Watch checks once per heartbeat timeout that a majority reaches this leader, until ctx, the term's context, is done.
// After too many failed checks it transfers leadership.
func (q *CheckQuorum) Watch(ctx context.Context) {
	// Followers get time for at least three renewals. Otherwise leadership would never settle if renewals are rare.
	limit := max(maxChecksWithoutQuorum, int(3*q.cfg.LeaseRenewal/q.cfg.Heartbeat))
	// The loop counts checks instead of reading a clock. A host that was suspended has had no contact for a long time,
	// which says nothing about the network.
	failedChecks := 0
	for wait.Sleep(ctx, q.cfg.Heartbeat, nil) == nil {
		others := q.cfg.Raft.OtherVoters()
		if len(others) == 0 || q.cfg.HasLease() {
			failedChecks = 0
			q.stepDowns.Store(0)
			continue
		}
		failedChecks++
		if failedChecks < limit {
			continue
		}
		failedChecks = 0
		why := "no quorum can reach this leader, so no leases are granted: check that the other nodes can connect to its address"
		if q.cfg.Raft.StepDown(ctx, q.successors(), why, "address", q.cfg.Address()) {
			q.cfg.StepDowns.Inc()
			q.delayCampaigns()
		}
	}
}

// successors returns the other voters in the order in which to try them. Those that still reach this node come last:
// they are probably behind the same firewall, where the majority cannot reach them either.
func (q *CheckQuorum) successors() []raft.Server {
	var outside, inside []raft.Server
	for _, voter := range q.cfg.Raft.Successors() {
		if q.cfg.SinceRenewal(string(voter.ID)) > max(3*q.cfg.LeaseRenewal, q.cfg.Heartbeat) {
			outside = append(outside, voter)
		} else {
			inside = append(inside, voter)
		}
	}
	return append(outside, inside...)
}

// delayCampaigns makes the node campaign late for a period that doubles with each consecutive step-down.
func (q *CheckQuorum) delayCampaigns() {
	doublings := min(q.stepDowns.Add(1)-1, 4) // the period has reached its maximum by then
	heartbeat := q.cfg.Heartbeat
	q.cfg.Raft.delayCampaigns(min(minCampaignDelay*heartbeat<<doublings, maxCampaignDelay*heartbeat))
}
