package admission

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
)

// Keys in Raft's stable store.
const (
	keyStart   = "meridian.start" // counts this node's runs, including those of builds without the handshake
	keyHistory = "meridian.runs"  // this node's runHistory
	keyRunOf   = "meridian.run."  // followed by a member's id: the last run of that member
)

// maxRuns bounds the length of a runHistory.
const maxRuns = 64

// processRun identifies one start of a node's process.
type processRun struct {
	Start uint64 `json:"start"` // the run's number; 0 until the node is admitted
	Token []byte `json:"token"` // random
}

func runFromProto(r *clusterpb.Run) processRun { return processRun{r.GetStart(), r.GetToken()} }
func (r processRun) toProto() *clusterpb.Run   { return &clusterpb.Run{Start: r.Start, Token: r.Token} }

// equal compares only the tokens, because a run gets its number only when the node is admitted.
func (r processRun) equal(other processRun) bool { return bytes.Equal(r.Token, other.Token) }

// runHistory is a node's persistent record of its own runs.
type runHistory struct {
	Runs    []processRun `json:"runs"`    // oldest first; includes runs that only other members remembered
	Address string       `json:"address"` // the address of the last run
	// RequiredLog is set when the node was admitted without a leader although its disk was rolled back. The disk still
	// counts as rolled back on later starts until the log has reached this position.
	RequiredLog protocol.LogPosition `json:"owed,omitzero"`
}

// lacks reports whether the history is missing a run that another member remembers, which proves that the disk was
// rolled back. A run older than a full history proves nothing: the member has merely been down for a long time.
func (h *runHistory) lacks(r processRun) bool {
	if r.Start == 0 || len(h.Runs) == maxRuns && r.Start <= h.Runs[0].Start {
		return false
	}
	return !slices.ContainsFunc(h.Runs, r.equal)
}

// add inserts a run that the history lacks, and drops the oldest runs beyond maxRuns.
func (h *runHistory) add(r processRun) {
	if h.lacks(r) {
		h.Runs = append(h.Runs, r)
		slices.SortStableFunc(h.Runs, func(a, b processRun) int { return cmp.Compare(a.Start, b.Start) })
		h.Runs = h.Runs[max(0, len(h.Runs)-maxRuns):]
	}
}

// peerRuns is this node's record of the other members: the last run of each, on disk, and the index that each has
// applied in that run, in memory.
type peerRuns struct {
	values  raftlog.Values
	applied sync.Map // id -> uint64
}

// lookup returns the last run and the applied index recorded for a member, or zero values.
func (p *peerRuns) lookup(id string) (last processRun, applied uint64, err error) {
	if index, ok := p.applied.Load(id); ok {
		applied = index.(uint64)
	}
	err = p.values.Load(keyRunOf+id, &last)
	return last, applied, err
}

// record persists a member's new run and forgets the applied index of its previous run. A run that has not been
// admitted is ignored.
func (p *peerRuns) record(id string, r processRun) error {
	last, _, err := p.lookup(id)
	if err != nil || r.Start == 0 || r.equal(last) {
		return err
	}
	p.applied.Delete(id)
	return p.values.Save(keyRunOf+id, r)
}
