package clockguard

import (
	"context"
	"log/slog"
	"time"

	"meridian/cluster/internal/quorum"
)

// clockTolerance: no key is destroyed or rotated, and no material expires, unless a quorum of the
// voters has a wall clock this close to the leader's.
const Tolerance = 5 * time.Minute

// clockWatch compares the leader's clock with the other voters' and raises an
// alarm when no quorum of them is close to it.
//
// Stamps are given all the same: a leader whose clock is wrong keeps stamping
// writes, within the horizon, until somebody sees to the alarm.
type Monitor struct {
	cfg     MonitorConfig
	alarmed bool
}

// Config holds the settings and dependencies of a Monitor.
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

func NewMonitor(cfg MonitorConfig) *Monitor {
	return &Monitor{cfg: cfg}
}

// AgreedTime returns the time if a quorum of the voters, asked now, agrees on it.
func (w *Monitor) AgreedTime() (time.Time, bool) {
	agreed, err := w.agreeOnTime()
	switch {
	case w.cfg.Term.Err() != nil:
		return time.Time{}, false
	case err != nil:
		w.cfg.SetAlarm(true)
		if !w.alarmed {
			w.cfg.Logger.Error("no quorum of the voters has a clock close to the leader's: no key is rotated or destroyed and no material expires until one has", "limit", Tolerance, "error", err)
		}
		w.alarmed = true
		return time.Time{}, false
	}
	w.cfg.SetAlarm(false)
	if w.alarmed {
		w.cfg.Logger.Info("a quorum of the voters has a clock close to the leader's again")
	}
	w.alarmed = false
	return agreed, true
}

// CheckBeforeDeletion refuses to schedule a deletion by a clock that no quorum agrees with: one that is behind would shorten the wait.
func (w *Monitor) CheckBeforeDeletion() error {
	on, err := Enabled(w.cfg.Guard.cfg.Store)
	if on {
		_, err = w.agreeOnTime()
	}
	return err
}

// agreeOnTime asks the voters, and has the stamps follow a time that a quorum agrees on.
func (w *Monitor) agreeOnTime() (time.Time, error) {
	ctx, cancel := context.WithTimeout(w.cfg.Term, 4*w.cfg.Heartbeat)
	defer cancel()
	// Without the monotonic clock, which hides a wall clock that is set.
	before := w.cfg.Now().Round(0)
	if err := w.cfg.Confirmer.ConfirmClocks(ctx, w.cfg.Term, Tolerance); err != nil {
		return time.Time{}, err
	}
	after := w.cfg.Now().Round(0)
	// The clock may have been set while the voters were asked: what was due on
	// one side of it only is left for the next look.
	agreed := before
	if after.Before(before) {
		agreed = after
	}
	w.cfg.Clock.anchor(agreed)
	w.cfg.Guard.confirmed.raise(agreed.Add(Tolerance).UnixMilli()) // less than each has just promised; so no write has to ask
	return agreed, nil
}
