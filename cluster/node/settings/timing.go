package settings

import (
	"cmp"
	"time"
)

// CommonLease is the longest lease that a node grants by default, and the shortest that it assumes of an earlier leader.
// Leases are therefore safe whatever each node's heartbeat timeout is. Nodes of other versions rely on this value, so it
// must never change.
const CommonLease = 2 * time.Second

const (
	heartbeatsPerLease = 4
	renewalsPerLease   = 10
	marginsPerLease    = 20
)

// Timing holds timeouts and intervals that depend on each other. The defaults suit nodes that are up to 250 ms
// apart.
type Timing struct {
	// Heartbeat is Raft's heartbeat and election timeout. It may differ between nodes. Default: 500 ms.
	Heartbeat time.Duration
	// LeaderLease is Raft's leader lease timeout, at most Heartbeat. A leader's heartbeats are at most two fifths
	// of it apart, or a fifth of Heartbeat if that is longer. Default: Heartbeat.
	LeaderLease time.Duration
	// Commit is Raft's commit timeout. A follower that misses the leader's announcement learns of a commit after one
	// or two of these. Default: 200 ms.
	Commit time.Duration
	// Hold is how long a write waits while there is no leader. Default: 8 s.
	Hold time.Duration

	// Lease is how long a node may serve reads without hearing from the leader. Default: 4 heartbeats, but at most
	// CommonLease.
	//
	// A value that a program sets is not limited. All nodes of the region must then agree on Lease and LeaseMargin, or a
	// node can serve a read from before an acknowledged write.
	Lease time.Duration
	// LeaseMargin allows for clocks that run at different rates. Default: a twentieth of Lease.
	LeaseMargin time.Duration
	// LeaseRenewal is the interval between renewals. Default: a tenth of Lease. That is also its limit if CommonLease
	// shortens the default of Lease.
	LeaseRenewal time.Duration
	// LeaseWait is how long a read waits for a lease before it fails, unless a far election may be in progress.
	// Default: 2 heartbeats.
	LeaseWait time.Duration
	// MinIndexWait is how long a read waits for ReadOptions.MinIndex. Default: 2 s.
	MinIndexWait time.Duration

	// SnapshotInterval is how often Raft checks whether a snapshot is due. Default: 120 s.
	SnapshotInterval time.Duration
	// SnapshotThreshold is the number of new log entries that makes a snapshot due. Default: 8192.
	SnapshotThreshold uint64
	// SnapshotMaxAge is the longest time between snapshots of a state that has changed. Default: 24 h.
	SnapshotMaxAge time.Duration
	// TrailingLogs is the number of log entries that are kept after a snapshot. Default: 10240.
	TrailingLogs uint64

	// Jobs is how often the leader checks for due rotations, expiries and deletions. Default: 10 s.
	Jobs time.Duration
	// StateCheck is how often a node compares its state with the other nodes', with 25% jitter. Default: 1 min.
	StateCheck time.Duration
	// CheckDelay is the time from start to the full check of the state after an unclean stop. Default: 60 s.
	CheckDelay time.Duration
}

// DefaultTiming returns the values that a zero Timing stands for.
func DefaultTiming() (t Timing) {
	t.SetDefaults()
	return t
}

// SetDefaults replaces zero fields with their defaults, some of which follow from Heartbeat and Lease.
func (t *Timing) SetDefaults() {
	t.Heartbeat = cmp.Or(t.Heartbeat, 500*time.Millisecond)
	t.LeaderLease = cmp.Or(t.LeaderLease, t.Heartbeat)
	t.Commit = cmp.Or(t.Commit, 200*time.Millisecond)
	t.Hold = cmp.Or(t.Hold, 8*time.Second)
	if t.Lease == 0 && heartbeatsPerLease*t.Heartbeat > CommonLease {
		t.Lease = CommonLease
		t.LeaseRenewal = min(t.LeaseRenewal, CommonLease/renewalsPerLease)
	}
	t.Lease = cmp.Or(t.Lease, heartbeatsPerLease*t.Heartbeat)
	t.LeaseMargin = cmp.Or(t.LeaseMargin, t.Lease/marginsPerLease)
	t.LeaseRenewal = cmp.Or(t.LeaseRenewal, t.Lease/renewalsPerLease)
	t.LeaseWait = cmp.Or(t.LeaseWait, 2*t.Heartbeat)
	t.SnapshotInterval = cmp.Or(t.SnapshotInterval, 120*time.Second)
	t.SnapshotMaxAge = cmp.Or(t.SnapshotMaxAge, 24*time.Hour)
	t.Jobs = cmp.Or(t.Jobs, 10*time.Second)
	t.CheckDelay = cmp.Or(t.CheckDelay, time.Minute)
	t.StateCheck = cmp.Or(t.StateCheck, time.Minute)
	t.MinIndexWait = cmp.Or(t.MinIndexWait, 2*time.Second)
	t.SnapshotThreshold = cmp.Or(t.SnapshotThreshold, 8192)
	t.TrailingLogs = cmp.Or(t.TrailingLogs, 10240)
}

// MaxLease returns the longest lease that the node assumes any leader to have granted. That includes four of its own
// heartbeat timeouts, which a node before version 0.8.0 grants with the same setting. The defaults must be set.
func (t Timing) MaxLease() time.Duration {
	return max(t.Lease, CommonLease, heartbeatsPerLease*t.Heartbeat)
}

// MaxLeaseMargin is like MaxLease, for LeaseMargin.
func (t Timing) MaxLeaseMargin() time.Duration {
	return max(t.LeaseMargin, t.MaxLease()/marginsPerLease)
}
