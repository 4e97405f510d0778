package backup

import (
	"cmp"
	"time"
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

// Status is what a node says about its scheduled backups. The nodes take turns by it, so that it takes no write, and a folder that
// fails on one host holds up no other.
type Status struct {
	Every  time.Duration `json:"every_ns,omitempty"` // 0: it makes none
	Newest Made          `json:"newest,omitzero"`    // of the region, as far as it knows
	Tried  time.Time     `json:"tried,omitzero"`     // when its last turn began
	Busy   time.Time     `json:"busy,omitzero"`      // while it works in its folder: when it last got on
	Error  string        `json:"error,omitempty"`

	// Unbacked counts the key versions that Newest does not have.
	Unbacked int `json:"unbacked_versions,omitempty"`
	// Conflict says that the list in the node's directory is of a second region of this name, or shows a rollback.
	Conflict bool `json:"conflict,omitempty"`
}

// within reports whether less than d has passed since a time.
func within(d time.Duration, since, now time.Time) bool {
	return now.Sub(since) < d && since.Sub(now) < clocksDiffer
}

// Newest returns the newest backup that any node knows of, the zero one if there is none.
func Newest(nodes map[string]Status, now time.Time) (newest Made) {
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
func whoseTurn(nodes map[string]Status, reconfigured uint64, now time.Time) (next string) {
	newest := Newest(nodes, now)
	if newest.Index < reconfigured {
		newest = Made{}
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
