package migrate

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Window is the daily period, in local time, during which a run may work. It may span midnight.
type Window struct{ from, to int } // minutes since midnight; from is inclusive, to exclusive

// ParseWindow reads a window of the form HH:MM-HH:MM.
func ParseWindow(text string) (w Window, err error) {
	from, to, ok := strings.Cut(text, "-")
	if ok {
		w.from, ok = parseMinutes(from)
	}
	if ok {
		w.to, ok = parseMinutes(to)
	}
	switch {
	case !ok:
		return Window{}, fmt.Errorf("%q: use HH:MM-HH:MM, such as 22:00-06:00", text)
	case w.from == w.to:
		return Window{}, fmt.Errorf("%q: the window is empty; omit it to run at any time", text)
	}
	return w, nil
}

// parseMinutes parses HH:MM as minutes since midnight.
func parseMinutes(text string) (int, bool) {
	if len(text) != len("15:04") {
		return 0, false
	}
	t, err := time.Parse("15:04", text)
	return t.Hour()*60 + t.Minute(), err == nil
}

// Contains reports whether t is inside the window, by the wall clock of t's own location.
func (w Window) Contains(t time.Time) bool {
	at := t.Hour()*60 + t.Minute()
	if w.from < w.to {
		return w.from <= at && at < w.to
	}
	return w.from <= at || at < w.to
}

// NextOpen returns the first time at or after t that is inside the window, by the wall clock. If a daylight saving
// change skips the opening hour, the window opens in the following hour.
func (w Window) NextOpen(t time.Time) time.Time {
	if w.Contains(t) {
		return t
	}
	at := time.Date(t.Year(), t.Month(), t.Day(), 0, w.from, 0, 0, t.Location())
	if !at.After(t) {
		at = time.Date(t.Year(), t.Month(), t.Day()+1, 0, w.from, 0, 0, t.Location())
	}
	return at
}

// maxSleep limits the time between two readings of the clock, which may be adjusted during a wait.
const maxSleep = time.Minute

// Wait blocks until the window is open or ctx is done, and returns ctx's error, if any, in both cases. If it has to
// wait, it first calls onWait once, which must not be nil.
func (w Window) Wait(ctx context.Context, onWait func(until time.Time)) error {
	for notified := false; ; notified = true {
		now := time.Now()
		opens := w.NextOpen(now)
		if !opens.After(now) {
			return ctx.Err()
		}
		if !notified {
			onWait(opens)
		}
		timer := time.NewTimer(min(opens.Sub(now), maxSleep))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
	}
}
