package cluster

import (
	"context"
	"log/slog"
	"time"
)

// clockTolerance: no key is destroyed or rotated, and no material expires, unless a quorum of the
// voters has a wall clock this close to the leader's.
const clockTolerance = 5 * time.Minute

// clockWatch compares the leader's clock with the other voters' and raises an
// alarm when no quorum of them is close to it.
//
// Stamps are given all the same: a leader whose clock is wrong keeps stamping
// writes, within the horizon, until somebody sees to the alarm.
type clockWatch struct {
	cfg     clockWatchConfig
	alarmed bool
}

// Config holds the settings and dependencies of a Monitor.
type clockWatchConfig struct {
	Term      context.Context // done when the leader's term closes
	Confirmer *confirmer
	Clock     *stamps
	Guard     *horizon
	Heartbeat time.Duration // the voters have four of these to respond
	SetAlarm  func(on bool)
	Now       func() time.Time
	Logger    *slog.Logger
}

func newClockWatch(cfg clockWatchConfig) *clockWatch {
	return &clockWatch{cfg: cfg}
}

// agreedTime returns the time if a quorum of the voters, asked now, agrees on it.
func (w *clockWatch) agreedTime() (time.Time, bool) {
	agreed, err := w.agreeOnTime()
	switch {
	case w.cfg.Term.Err() != nil:
		return time.Time{}, false
	case err != nil:
		w.cfg.SetAlarm(true)
		if !w.alarmed {
			w.cfg.Logger.Error("no quorum of the voters has a clock close to the leader's: no key is rotated or destroyed and no material expires until one has", "limit", clockTolerance, "error", err)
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

// mayBeginWait refuses to schedule a deletion by a clock that no quorum agrees with: one that is behind would shorten the wait.
func (w *clockWatch) mayBeginWait() error {
	on, err := guarded(w.cfg.Guard.cfg.Store)
	if on {
		_, err = w.agreeOnTime()
	}
	return err
}

// agreeOnTime asks the voters, and has the stamps follow a time that a quorum agrees on.
func (w *clockWatch) agreeOnTime() (time.Time, error) {
	ctx, cancel := context.WithTimeout(w.cfg.Term, 4*w.cfg.Heartbeat)
	defer cancel()
	// Without the monotonic clock, which hides a wall clock that is set.
	before := w.cfg.Now().Round(0)
	if err := w.cfg.Confirmer.clocksAgree(ctx, w.cfg.Term, clockTolerance); err != nil {
		return time.Time{}, err
	}
	after := w.cfg.Now().Round(0)
	// The clock may have been set while the voters were asked: what was due on
	// one side of it only is left for the next look.
	agreed := before
	if after.Before(before) {
		agreed = after
	}
	w.cfg.Clock.follow(agreed)
	w.cfg.Guard.confirmed.raise(agreed.Add(clockTolerance).UnixMilli()) // less than each has just promised; so no write has to ask
	return agreed, nil
}
