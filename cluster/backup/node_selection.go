package backup

import (
	"cmp"
	"time"

	"meridian/cluster/protocol"
)

const (
	// retryInterval is the longest that a node waits before it retries after a failure.
	retryInterval = time.Minute
	// minNewMaterialInterval is the minimum time between backups that new key material triggers.
	minNewMaterialInterval = 30 * time.Second
	// minDelay is the lowest and the default Schedule.MaxDelay. The part beyond minNewMaterialInterval is for noticing
	// the material and writing the backup.
	minDelay = time.Minute
	// confirmationTimeout is how long new material may wait for the partner before it counts as having no other copy.
	confirmationTimeout = 15 * time.Second
	// intervalPerByte spaces the backups of material that the partner has confirmed. Writing and verifying a byte takes
	// about 50 ns of CPU, so those backups use about 5% of a core.
	intervalPerByte = time.Microsecond
	// stallTimeout is how long a busy node may make no progress before the other nodes take over.
	stallTimeout = time.Minute
	// maxClockSkew is how far in the future a reported time may be. A later time comes from a wrong clock, and is
	// ignored so that it cannot hold up backups.
	maxClockSkew = time.Minute
)

// isWithin reports whether since is less than d before now. It is false for a time too far in the future.
func isWithin(d time.Duration, since, now time.Time) bool {
	return now.Sub(since) < d && since.Sub(now) < maxClockSkew
}

// Newest returns the newest backup that any node knows of, or the zero value. It ignores backups dated too far in the
// future.
func Newest(nodes map[string]protocol.BackupStatus, now time.Time) (newest protocol.BackupInfo) {
	for _, s := range nodes {
		if s.Newest.Time.After(newest.Time) && s.Newest.Time.Sub(now) < maxClockSkew {
			newest = s.Newest
		}
	}
	return newest
}

// earlyInterval returns the time after the newest backup at which new key material makes the next one due. isConfirmed
// says that the partner has all that material.
func earlyInterval(schedule Schedule, newest protocol.BackupInfo, isConfirmed bool) time.Duration {
	interval := minNewMaterialInterval + max(0, schedule.MaxDelay-minDelay)
	if isConfirmed {
		return max(interval, time.Duration(newest.Bytes)*intervalPerByte)
	}
	return interval
}

// nextBackupNode returns the node that should take a backup now, or "" if none is due or a node is busy. Among the
// nodes that have a schedule and have not tried recently, it picks the oldest last attempt, then the lowest id.
//
// A backup is due early if there is new key material, or if the newest backup predates the last membership change,
// at membershipIndex. A restore looks for the region at the addresses in the backup, so they must be current.
func nextBackupNode(nodes map[string]protocol.BackupStatus, membershipIndex uint64, now time.Time) (next string) {
	newest := Newest(nodes, now)
	if newest.Index < membershipIndex {
		newest = protocol.BackupInfo{}
	}
	for id, s := range nodes {
		every := s.Every
		retry := min(s.Every, retryInterval)
		if s.Unbacked > 0 {
			every = min(every, max(s.UnbackedInterval, minNewMaterialInterval))
		}
		if s.Unbacked > 0 && s.Error == "" {
			retry = min(every, minNewMaterialInterval)
		}
		switch {
		case isWithin(stallTimeout, s.Busy, now):
			return ""
		case s.Every == 0, !s.Busy.IsZero(), isWithin(every, newest.Time, now), isWithin(retry, s.Tried, now):
			// The node has no schedule, is stalled, is not due, or has tried recently.
		case next == "" || cmp.Or(s.Tried.Compare(nodes[next].Tried), cmp.Compare(id, next)) < 0:
			next = id
		}
	}
	return next
}
