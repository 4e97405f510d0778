package members

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/raftlog"
)

// Keys beside Raft's log.
const (
	keyStart   = "meridian.start" // counts the runs, also those of builds that know no greetings
	keyHistory = "meridian.runs"
	keyRunOf   = "meridian.run." // and a member's id: its last run
)

// runsKept bounds a history.
const runsKept = 64

// run is one start of a node's process.
type run struct {
	Start uint64 `json:"start"` // 0: it has not been let in
	Token []byte `json:"token"` // random
}

func runOf(r *clusterpb.Run) run      { return run{r.GetStart(), r.GetToken()} }
func (r run) message() *clusterpb.Run { return &clusterpb.Run{Start: r.Start, Token: r.Token} }
func (r run) is(other run) bool       { return bytes.Equal(r.Token, other.Token) }

// history is what a data folder knows of its own runs.
type history struct {
	Runs    []run  `json:"runs"`    // the oldest first, with those that members have named
	Address string `json:"address"` // of the last one
	// Owed is how far the log has to be before an old disk, let in without a leader, counts as whole again.
	Owed protocol.LogPosition `json:"owed,omitzero"`
}

// lacks reports whether a run that a member remembers shows that the disk has gone back. One from before a full history does not:
// the member was away for long.
func (h *history) lacks(r run) bool {
	if r.Start == 0 || len(h.Runs) == runsKept && r.Start <= h.Runs[0].Start {
		return false
	}
	return !slices.ContainsFunc(h.Runs, r.is)
}

func (h *history) add(r run) {
	if h.lacks(r) {
		h.Runs = append(h.Runs, r)
		slices.SortStableFunc(h.Runs, func(a, b run) int { return cmp.Compare(a.Start, b.Start) })
		h.Runs = h.Runs[max(0, len(h.Runs)-runsKept):]
	}
}

// witness is what a node remembers of the others: the last run of each on disk, and in memory how far it has come in that run.
type witness struct {
	values  raftlog.Values
	applied sync.Map // id: index
}

// recall returns what is remembered of a member.
func (w *witness) recall(id string) (last run, applied uint64, err error) {
	if index, ok := w.applied.Load(id); ok {
		applied = index.(uint64)
	}
	err = w.values.Load(keyRunOf+id, &last)
	return last, applied, err
}

// note remembers a member's run, if it was let in.
func (w *witness) note(id string, r run) error {
	last, _, err := w.recall(id)
	if err != nil || r.Start == 0 || r.is(last) {
		return err
	}
	w.applied.Delete(id)
	return w.values.Save(keyRunOf+id, r)
}
