package program

import (
	"sync"
	"time"

	"meridian/cluster/migrate/remote"
)

// Stall describes a program that has not acknowledged a row for some time.
type Stall struct {
	Program string // the command line and its argument
	Row     int64
	Waited  time.Duration
}

// stallWatch reports a program that is slow to acknowledge a row: first after delay, then at most once a minute.
type stallWatch struct {
	program string
	report  func(Stall) // may be nil
	delay   time.Duration

	mu         sync.Mutex
	timer      *time.Timer // nil while no acknowledgement is awaited
	row        int64
	since      time.Time
	lastReport time.Time
}

// waitFor starts timing the acknowledgement of a row, replacing the previous row. It does not block, and does nothing
// if report is nil.
func (w *stallWatch) waitFor(row int64) {
	if w.report == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.row = row
	w.since = time.Now()
	if w.timer == nil {
		w.timer = time.AfterFunc(w.delay, w.check)
	}
}

// stop stops timing.
func (w *stallWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}

// check runs when the timer fires. It reports a stall if one is due, and rearms the timer. It calls report with mu
// held.
func (w *stallWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil { // the timer fired just as it was stopped
		return
	}
	now := time.Now()
	waited := now.Sub(w.since)
	again := max(w.delay-waited, w.lastReport.Add(remote.WarningInterval).Sub(now))
	if again <= 0 {
		w.lastReport = now
		again = remote.WarningInterval
		w.report(Stall{w.program, w.row, waited})
	}
	w.timer.Reset(again)
}
