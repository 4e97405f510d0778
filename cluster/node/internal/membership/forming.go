package membership

import (
	"context"
	"slices"
	"strings"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/datadir"
	"meridian/store"
	"meridian/store/storepb"
)

// formingPollInterval is the time between two checks of whether the region has been formed.
const formingPollInterval = 100 * time.Millisecond

// WaitUntilFormed returns once the node may serve callers, or ctx is done. A founder of a region must wait until all
// the other founders have joined; any other node need not wait. onWait is called with each new reason for waiting.
func (m *Membership) WaitUntilFormed(ctx context.Context, onWait func(reason string)) error {
	for lastReason := ""; ; {
		reason, err := m.formingReason()
		if reason == "" || err != nil {
			return err
		}
		if reason != lastReason {
			lastReason = reason
			onWait(reason)
		}
		if err := wait.Sleep(ctx, formingPollInterval, nil); err != nil {
			return err
		}
	}
}

// formingReason says what a founder still waits for, according to its local state. It returns "" if the region has been
// formed, or if this node is not a founder.
func (m *Membership) formingReason() (string, error) {
	var founding *join.Founding
	if err := m.cfg.Identity.Stable.Load(datadir.KeyFounding, &founding); err != nil || founding == nil {
		return "", err
	}
	desired, err := store.FromView(m.cfg.Store, (*store.View).DesiredMembership)
	if err != nil {
		return "", err
	}
	// The first revision of the desired membership already lists the founders.
	if desired.Revision > 0 && len(desired.Founders) == 0 {
		return "", nil
	}
	missing := slices.DeleteFunc(slices.Clone(desired.Founders), func(address string) bool {
		return slices.ContainsFunc(desired.Seats, func(s *storepb.Seat) bool {
			return s.Address == address && s.ArriveByMs == 0
		})
	})
	if len(missing) == 0 {
		return "forming the region, which needs all of its first hosts to be up", nil
	}
	return "forming the region, which serves once " + strings.Join(missing, " and ") + " joined: if this lasts, see " +
		"the log there", nil
}

// finishForming creates the region's first key and lets its nodes serve.
func (r *Reconciler) finishForming(s *View) error {
	if err := r.leader.CreateFirstKey(); err != nil {
		return err
	}
	s.Founders = nil
	return r.membership.commit(r.leader.Term, s)
}

// isReadyToServe reports whether a region that is forming has all its founders, with the roles that they will have.
func (s *View) isReadyToServe() bool {
	step, _ := s.Next()
	return s.Forming() && step == roster.Wait && len(s.MissingFounders()) == 0
}
