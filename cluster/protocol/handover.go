package protocol

import "time"

// HandoverPhase is how far a region is with a handover.
type HandoverPhase string

// The phases. The giver is the region that is the home before the handover, and the taker is the other one.
const (
	HandoverExpecting HandoverPhase = "expecting" // the taker waits for the giver
	HandoverGiving    HandoverPhase = "giving"
	HandoverGiven     HandoverPhase = "given" // the giver waits for the taker
	HandoverTaking    HandoverPhase = "taking"
	HandoverDone      HandoverPhase = "done"
	HandoverCancelled HandoverPhase = "cancelled"
)

// HandoverStuckAfter is how long a handover may make no progress before it counts as stuck.
const HandoverStuckAfter = 30 * time.Second

// HandoverHasBegun explains why a cancellation is too late.
const HandoverHasBegun = "the homes have begun to move, so the handover cannot be cancelled: let it finish and hand " +
	"back or, if a region is lost, run meridian region takeover"

// Handover describes one region's part in moving the homes of a pair. The zero value stands for none.
type Handover struct {
	ID    int64         `json:"id"`
	To    string        `json:"to"`
	Phase HandoverPhase `json:"phase"`
	Moved int           `json:"moved"` // counts keys, users and policies
	// Duration is the time from the region's first step to its latest one.
	Duration time.Duration `json:"duration_ns"`
	// Idle is the time since the end or, before that, since either region's last progress.
	// Only a region's own part has it.
	Idle time.Duration `json:"idle_ns,omitempty"`
}

// IsRunning reports whether the handover has neither finished nor been cancelled.
func (h Handover) IsRunning() bool {
	return h.ID != 0 && h.Phase != HandoverDone && h.Phase != HandoverCancelled
}

// PausesChanges reports whether the region accepts no change of a paired object except a revocation.
func (h Handover) PausesChanges() bool { return h.IsRunning() && h.Phase != HandoverExpecting }

// CanCancel reports whether the handover is running, and no object has moved.
func (h Handover) CanCancel() bool {
	return h.Phase == HandoverExpecting || h.Phase == HandoverGiving && h.Moved == 0
}

// IsStuck reports whether a running handover has stopped making progress.
func (h Handover) IsStuck() bool { return h.IsRunning() && h.Idle >= HandoverStuckAfter }

// RunningHandover returns the handover that is running in either region, or the zero value.
func (s *PairStatus) RunningHandover() Handover {
	switch {
	case s.Handover.PausesChanges():
		return s.Handover
	case !s.Handover.IsRunning() && s.PartnerHandover.ID <= s.Handover.ID: // the partner only has to learn of the end
	case s.PartnerHandover.IsRunning():
		return s.PartnerHandover
	case s.Handover.IsRunning():
		return s.Handover
	}
	return Handover{}
}

// PairHomes counts the paired objects by their home.
type PairHomes struct {
	Here    PairCounts `json:"here"`
	Partner PairCounts `json:"partner"`
}
