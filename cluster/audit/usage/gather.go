package usage

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Region gives access to the replicated state, and queries all members.
type Region interface {
	State
	QueryPeers(ctx context.Context, topic node.Topic, question []byte) []node.PeerResponse
}

// Report is the merged usage counts of all nodes.
type Report struct {
	Uses      []KeyUsage // most recently used first
	Truncated bool       // Uses omits some pairs, or undercounts their calls
	Last      time.Time  // last use of any version of the queried key
	// Since is the time from which no use is missing, except for those on the Unreachable nodes.
	Since       time.Time
	Unreachable []string // nodes whose counts are missing

	versions     statsRows
	lastUses     map[crypto.KeyID]int64
	days         callsByDay
	removedNodes uint64 // number of node removals that Since accounts for
}

// LastUse returns when a version was last used, or the zero time if no use is known.
func (r *Report) LastUse(version crypto.VersionID) time.Time {
	if t, known := r.versions[string(version[:])]; known {
		return time.Unix(t.last, 0)
	}
	return time.Time{}
}

// LastUseOfKey returns when one of Query.Keys was last used, or the zero time if no use is known.
func (r *Report) LastUseOfKey(key crypto.KeyID) time.Time {
	if last := r.lastUses[key]; last != 0 {
		return time.Unix(last, 0)
	}
	return time.Time{}
}

// IsCompleteSince reports whether the counts of every node cover all the time since created. It ignores Truncated, so
// Uses may still omit some pairs.
func (r *Report) IsCompleteSince(created time.Time) bool {
	return len(r.Unreachable) == 0 && !r.Since.After(created)
}

// Gather queries all members and merges their counts. A member that does not respond, or whose response is invalid, is
// listed in Unreachable, and is not an error. Gather fails only if it cannot read the local state.
func Gather(ctx context.Context, region Region, q Query) (*Report, error) {
	request, _ := json.Marshal(q) // cannot fail for this type
	replies := region.QueryPeers(ctx, Topic, request)
	r := mergeResponses(q, replies)
	// Read the membership after the responses, because a node may have been removed in the meantime.
	return r, region.ReadWith(ctx, node.ReadOptions{}, func(v *store.View) error {
		removed, err := countRemovedNodes(v)
		if err != nil {
			return err
		}
		// A removed node takes its counts with it. If no response has accounted for the last removal, its time is
		// unknown, so the counts are complete only from now on.
		if removed > r.removedNodes {
			r.markIncompleteBefore(v.LastTimestamp())
		}
		membership, err := v.DesiredMembership()
		for _, s := range membership.GetSeats() {
			// A node that is leaving may no longer be queried, although its removal is not counted yet.
			queried := slices.ContainsFunc(replies, func(a node.PeerResponse) bool { return a.Node == s.Id })
			if s.Role == storepb.Seat_LEAVING && !queried && !slices.Contains(r.Unreachable, s.Id) {
				r.Unreachable = append(r.Unreachable, s.Id)
			}
		}
		// A restore or recovery loses the counts of the old nodes.
		info, _ := v.Region()
		r.markIncompleteBefore(info.Restored)
		return err
	})
}

// markIncompleteBefore records that uses before t may be missing. It never moves Since back.
func (r *Report) markIncompleteBefore(t time.Time) {
	if t.After(r.Since) {
		r.Since = t
	}
}

// mergeResponses adds up the nodes' responses. A node without a valid response counts as unreachable.
func mergeResponses(q Query, replies []node.PeerResponse) *Report {
	r := new(Report)
	s := newAggregator(q)
	var since, removedAt int64
	for _, reply := range replies {
		var resp queryResponse
		if reply.Err != nil || json.Unmarshal(reply.Answer, &resp) != nil || !resp.isValidFor(q) {
			r.Unreachable = append(r.Unreachable, reply.Node)
			continue
		}
		// A node that was down, or joined later, noticed a removal late. Use the earliest time at which any node
		// noticed the last removal.
		if resp.Removed > r.removedNodes || resp.Removed == r.removedNodes && resp.Left < removedAt {
			r.removedNodes = resp.Removed
			removedAt = resp.Left
		}
		since = max(since, resp.Since)
		s.truncated = s.truncated || resp.Truncated
		for _, u := range resp.Uses {
			s.add(principalKey{u.Who, u.Key}, useStats{u.Calls, u.Last})
		}
		for i, key := range q.Keys {
			s.addLastUse(key, resp.LastUses[i])
		}
		if q.WithDays {
			s.days.addTable(resp.ByDay, resp.Uses)
		}
		for _, v := range resp.Versions {
			s.versions.add(string(v.Version), useStats{last: v.Last})
			if at := time.Unix(v.Last, 0); at.After(r.Last) {
				r.Last = at
			}
		}
	}
	r.Uses = s.sortedUses()[:min(len(s.pairs), MaxRows)]
	r.Truncated = s.truncated || len(s.pairs) > MaxRows
	r.versions = s.versions
	r.lastUses = s.lastUses
	r.days = s.days
	if max(since, removedAt) > 0 {
		r.Since = time.UnixMilli(max(since, removedAt))
	}
	return r
}

func countRemovedNodes(v *store.View) (n uint64, _ error) {
	membership, err := v.DesiredMembership()
	for _, s := range membership.GetSeats() {
		if s.Role == storepb.Seat_REMOVED {
			n++
		}
	}
	return n, err
}
