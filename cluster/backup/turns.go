package backup

import (
	"cmp"
	"time"

	"meridian/cluster/api/protocol"
)

const (
	// retryAfter is how long a node waits at most after a failure.
	retryAfter = time.Minute
	// materialPause is the least time between two backups for new key material.
	materialPause = 30 * time.Second
	// stalledAfter is when the others go on beside a node whose folder hangs.
	stalledAfter = time.Minute
	// clocksDiffer is by how much a time may lie ahead. One beyond it is of a clock that was wrong, and holds nobody up.
	clocksDiffer = time.Minute
)

// within reports whether less than d has passed since a time.
func within(d time.Duration, since, now time.Time) bool {
	return now.Sub(since) < d && since.Sub(now) < clocksDiffer
}

// Newest returns the newest backup that any node knows of, the zero one if there is none.
func Newest(nodes map[string]protocol.BackupStatus, now time.Time) (newest protocol.BackupInfo) {
	for _, s := range nodes {
		if s.Newest.Time.After(newest.Time) && s.Newest.Time.Sub(now) < clocksDiffer {
			newest = s.Newest
		}
	}
	return newest
}

// whoseTurn returns the node that is to make a backup now, if any is: the one that has not tried for longest. One is due early when the
// members have changed, at an index: a restore looks for the region where the backup says that it is. One is also due early for new
// key material.
func whoseTurn(nodes map[string]protocol.BackupStatus, reconfigured uint64, now time.Time) (next string) {
	newest := Newest(nodes, now)
	if newest.Index < reconfigured {
		newest = protocol.BackupInfo{}
	}
	for id, s := range nodes {
		every := s.Every
		retry := min(s.Every, retryAfter)
		if s.Unbacked > 0 {
			every = min(every, materialPause)
		}
		if s.Unbacked > 0 && s.Error == "" {
			retry = every
		}
		switch {
		case within(stalledAfter, s.Busy, now):
			return ""
		case s.Every == 0, !s.Busy.IsZero(), within(every, newest.Time, now), within(retry, s.Tried, now):
		case next == "" || cmp.Or(s.Tried.Compare(nodes[next].Tried), cmp.Compare(id, next)) < 0:
			next = id
		}
	}
	return next
}
