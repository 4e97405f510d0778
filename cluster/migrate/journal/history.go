package journal

import (
	"cmp"
	"time"
)

// History is the state of a run as recorded in its journal.
type History struct {
	Begun       bool             // the run has a journal
	Checkpoints []Checkpoint     // in order, thinned out if there are very many; a finished run's last is Done
	Failures    []Failure        // the first MaxListed failures that the last checkpoint covers
	Codes       map[string]int64 // number of failures by error code
	Starts      []Start          // in order
	Exposures   Exposures        // verifications that had data keys in plaintext
	Groups      []GroupCount     // sorted; counts all rows that the last checkpoint covers

	groups GroupCounter
	names  groupIndex
}

// Last returns the latest checkpoint, or the zero value if there is none.
func (h History) Last() Checkpoint {
	if len(h.Checkpoints) == 0 {
		return Checkpoint{}
	}
	return h.Checkpoints[len(h.Checkpoints)-1]
}

// lastCheckpointTime returns the time of the latest checkpoint, or the zero time if there is none.
func (h History) lastCheckpointTime() (last time.Time) {
	for _, s := range h.Starts {
		if !s.Last.IsZero() {
			last = s.Last
		}
	}
	return last
}

// Traffic returns the calls to each region, summed over all starts. Regions are in order of first appearance.
func (h History) Traffic() (sum []Traffic) {
	for _, start := range h.Starts {
	next:
		for _, t := range start.Traffic {
			for i := range sum {
				if sum[i].Region == t.Region {
					sum[i].add(t)
					continue next
				}
			}
			sum = append(sum, t)
		}
	}
	return sum
}

// add merges the delta of a checkpoint into the history. The delta's traffic is cumulative, so it replaces that of the
// latest start. Groups is not updated; parse fills it in at the end.
func (h *History) add(delta Delta) {
	h.Failures = append(h.Failures, delta.Failures[:min(len(delta.Failures), MaxListed-len(h.Failures))]...)
	for _, f := range delta.Failures {
		if h.Codes == nil {
			h.Codes = map[string]int64{}
		}
		h.Codes[f.Code]++
	}
	for _, g := range delta.Groups {
		h.groups.add(groupKey{g.Source, g.Target}, g.Counts)
	}
	if n := len(h.Starts); n > 0 {
		h.Starts[n-1].Last = delta.At
		h.Starts[n-1].Traffic = delta.Traffic
	}
}

// Traffic counts the calls that one process has made to a region.
type Traffic struct {
	Region string `json:"region"`
	Calls  int64  `json:"calls"` // responses of any kind
	// throttled calls, and calls that found the region unavailable (503)
	Throttled int64  `json:"throttled,omitempty"`
	Unreached int64  `json:"unreached,omitempty"` // attempts that got no response
	First     string `json:"first,omitempty"`     // request id of the first response
	Last      string `json:"last,omitempty"`
}

// add adds the traffic of a later process.
func (t *Traffic) add(later Traffic) {
	t.Calls += later.Calls
	t.Throttled += later.Throttled
	t.Unreached += later.Unreached
	t.First = cmp.Or(t.First, later.First)
	t.Last = cmp.Or(later.Last, t.Last)
}
