package clockguard

import (
	"context"
	"log/slog"
	"time"

	"meridian/cluster/node/internal/quorum"
)

// Tolerance is the allowed clock skew. No key is destroyed or rotated, and no material expires, unless a quorum of the
// voters has a wall clock this close to the leader's.
const Tolerance = 5 * time.Minute

// Monitor compares the leader's clock with those of the other voters during one term, and raises an alarm when no
// quorum is close to it.
//
// Writes continue during the alarm: a leader with a wrong clock keeps assigning timestamps, within the limits of the
// Guard, until an operator fixes the clock.
type Monitor struct {
	cfg     MonitorConfig
	alarmed bool // used only by AgreedTime
}

// MonitorConfig holds the settings and dependencies of a Monitor.
type MonitorConfig struct {
	Term      context.Context // done when the leader's term closes
	Confirmer *quorum.Confirmer
	Clock     *Clock
	Guard     *Guard
	Heartbeat time.Duration // the voters have four of these to respond
	SetAlarm  func(on bool)
	Now       func() time.Time
	Logger    *slog.Logger
}

// NewMonitor returns the Monitor for one term.
func NewMonitor(cfg MonitorConfig) *Monitor {
	return &Monitor{cfg: cfg}
}

// AgreedTime asks the voters for their clocks and returns the current time if a quorum agrees on it. It raises or
// clears the alarm accordingly. It must not be called concurrently.
func (m *Monitor) AgreedTime() (time.Time, bool) {
	agreed, err := m.agreeOnTime()
	switch {
	case m.cfg.Term.Err() != nil:
		return time.Time{}, false
	case err != nil:
		m.cfg.SetAlarm(true)
		if !m.alarmed {
			m.cfg.Logger.Error(
				"no quorum of voters has a clock close to the leader's: key rotation, key destruction and key material "+
					"expiry are paused until the clocks agree",
				"limit", Tolerance, "error", err,
			)
		}
		m.alarmed = true
		return time.Time{}, false
	}
	m.cfg.SetAlarm(false)
	if m.alarmed {
		m.cfg.Logger.Info("a quorum of voters has a clock close to the leader's again")
	}
	m.alarmed = false
	return agreed, true
}

// CheckBeforeDeletion returns an error unless a quorum agrees with the leader's clock. It guards the scheduling of a
// key deletion, whose waiting period a slow clock would shorten. Below store.GuardLevel it checks nothing.
func (m *Monitor) CheckBeforeDeletion() error {
	on, err := Enabled(m.cfg.Guard.cfg.Store)
	if on {
		_, err = m.agreeOnTime()
	}
	return err
}

// agreeOnTime asks the voters for their clocks. If a quorum agrees with this node's, it makes Clock and Guard trust
// that time and returns it.
func (m *Monitor) agreeOnTime() (time.Time, error) {
	ctx, cancel := context.WithTimeout(m.cfg.Term, 4*m.cfg.Heartbeat)
	defer cancel()
	// Round(0) strips the monotonic reading, which would hide a change of the wall clock.
	before := m.cfg.Now().Round(0)
	if err := m.cfg.Confirmer.ConfirmClocks(ctx, m.cfg.Term, Tolerance); err != nil {
		return time.Time{}, err
	}
	after := m.cfg.Now().Round(0)
	// The clock may have been set while the voters were asked. Using the earlier reading leaves work that is due by
	// only one of them for the next check.
	agreed := before
	if after.Before(before) {
		agreed = after
	}
	m.cfg.Clock.anchor(agreed)
	// This is below the limit that each agreeing voter has just promised, and it saves writes from asking again.
	m.cfg.Guard.confirmed.raise(agreed.Add(Tolerance).UnixMilli())
	return agreed, nil
}
