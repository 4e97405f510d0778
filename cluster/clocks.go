package cluster

import (
	"context"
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
	node    *Node
	term    *openTerm
	alarmed bool
}

// agreedTime returns the time if a quorum of the voters, asked now, agrees on it.
func (w *clockWatch) agreedTime() (time.Time, bool) {
	n := w.node
	t := w.term
	agreed, err := n.agreeOnTime(t)
	switch {
	case t.ctx.Err() != nil:
		return time.Time{}, false
	case err != nil:
		n.metrics.clockAlarm(true)
		if !w.alarmed {
			n.log.Error("no quorum of the voters has a clock close to the leader's: no key is rotated or destroyed and no material expires until one has", "limit", clockTolerance, "error", err)
		}
		w.alarmed = true
		return time.Time{}, false
	}
	n.metrics.clockAlarm(false)
	if w.alarmed {
		n.log.Info("a quorum of the voters has a clock close to the leader's again")
	}
	w.alarmed = false
	return agreed, true
}

// mayBeginWait refuses to schedule a deletion by a clock that no quorum agrees with: one that is behind would shorten the wait.
func (n *Node) mayBeginWait(t *openTerm) error {
	on, err := n.guarded()
	if on {
		_, err = n.agreeOnTime(t)
	}
	return err
}

// agreeOnTime asks the voters, and has the stamps follow a time that a quorum agrees on.
func (n *Node) agreeOnTime(t *openTerm) (time.Time, error) {
	ctx, cancel := context.WithTimeout(t.ctx, 4*n.cfg.Timing.Heartbeat)
	defer cancel()
	// Without the monotonic clock, which hides a wall clock that is set.
	before := n.cfg.Now().Round(0)
	if err := t.confirm.clocksAgree(ctx, t.ctx, clockTolerance); err != nil {
		return time.Time{}, err
	}
	after := n.cfg.Now().Round(0)
	// The clock may have been set while the voters were asked: what was due on
	// one side of it only is left for the next look.
	agreed := before
	if after.Before(before) {
		agreed = after
	}
	n.writer.stamps.follow(agreed)
	n.horizon.confirmed.raise(agreed.Add(clockTolerance).UnixMilli()) // less than each has just promised; so no write has to ask
	return agreed, nil
}
