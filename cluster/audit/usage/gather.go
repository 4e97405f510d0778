package usage

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"meridian/cluster"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Region is all nodes, as one of them reaches them.
type Region interface {
	State
	Recall(ctx context.Context, topic cluster.Topic, question []byte) []cluster.Recalled
}

// Report is what the nodes know together.
type Report struct {
	Uses      []Use // the latest first
	Truncated bool  // there are more of those, or they have more calls
	Last      time.Time
	// Since is from when on no use is missing but those on the Silent nodes.
	Since  time.Time
	Silent []string

	versions rows
	removed  uint64 // nodes that Since allows for
}

// LastUse is zero for a version of which none is known.
func (r *Report) LastUse(version crypto.VersionID) time.Time {
	if t, known := r.versions[string(version[:])]; known {
		return time.Unix(t.last, 0)
	}
	return time.Time{}
}

// Whole reports whether all nodes have counted all the time since something was made.
func (r *Report) Whole(made time.Time) bool { return len(r.Silent) == 0 && !r.Since.After(made) }

// Gather asks all nodes.
func Gather(ctx context.Context, region Region, q Question) (*Report, error) {
	question, _ := json.Marshal(q) // texts can't fail
	recalled := region.Recall(ctx, Topic, question)
	r := merge(recalled)
	// Afterwards, for a node may have left meanwhile.
	return r, region.ReadWith(ctx, cluster.ReadOptions{}, func(v *store.View) error {
		if removed, err := countRemoved(v); err != nil {
			return err
		} else if removed > r.removed && v.LastStamp().After(r.Since) {
			r.Since = v.LastStamp()
		}
		roster, err := v.Roster()
		for _, s := range roster.GetSeats() {
			asked := slices.ContainsFunc(recalled, func(a cluster.Recalled) bool { return a.Node == s.Id })
			if s.Role == storepb.Seat_LEAVING && !asked && !slices.Contains(r.Silent, s.Id) {
				r.Silent = append(r.Silent, s.Id)
			}
		}
		if about, _ := v.Region(); about.Restored.After(r.Since) {
			r.Since = about.Restored
		}
		return err
	})
}

func merge(recalled []cluster.Recalled) *Report {
	r := new(Report)
	s := newSums()
	var since, left int64
	for _, said := range recalled {
		var a answer
		if said.Err != nil || json.Unmarshal(said.Answer, &a) != nil {
			r.Silent = append(r.Silent, said.Node)
			continue
		}
		// A node that was away, or joined later, has noticed a removal late: the first to notice the last one counts.
		if a.Removed > r.removed || a.Removed == r.removed && a.Left < left {
			r.removed = a.Removed
			left = a.Left
		}
		since = max(since, a.Since)
		s.truncated = s.truncated || a.Truncated
		for _, u := range a.Uses {
			s.add(pair{u.Who, u.Key}, tally{u.Calls, u.Last})
		}
		for _, v := range a.Versions {
			s.versions.add(string(v.Version), tally{last: v.Last})
			if at := time.Unix(v.Last, 0); at.After(r.Last) {
				r.Last = at
			}
		}
	}
	r.Uses = s.uses()[:min(len(s.pairs), MaxRows)]
	r.Truncated = s.truncated || len(s.pairs) > MaxRows
	r.versions = s.versions
	if max(since, left) > 0 {
		r.Since = time.UnixMilli(max(since, left))
	}
	return r
}

func countRemoved(v *store.View) (n uint64, _ error) {
	roster, err := v.Roster()
	for _, s := range roster.GetSeats() {
		if s.Role == storepb.Seat_REMOVED {
			n++
		}
	}
	return n, err
}
