package migrate

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/store/storetest/memdir"
)

func mustWindow(t *testing.T, text string) Window {
	t.Helper()
	w, err := ParseWindow(text)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// A time window includes its start and excludes its end. It may span midnight.
func TestWindow(t *testing.T) {
	day := func(clock string) time.Time {
		at, err := time.ParseInLocation("2006-01-02 15:04:05", "2026-11-28 "+clock, time.Local)
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	// Each case has a window, the current time, and the expected result of NextOpen. That result equals the current
	// time if the window is already open.
	for _, c := range []struct{ window, at, opens string }{
		{"22:00-06:00", "21:59:59", "22:00:00"}, {"22:00-06:00", "22:00:00", "22:00:00"}, {"22:00-06:00", "05:59:59", "05:59:59"},
		{"22:00-06:00", "06:00:00", "22:00:00"}, {"08:30-17:00", "08:29:59", "08:30:00"}, {"08:30-17:00", "16:59:59", "16:59:59"},
		{"00:00-00:01", "00:00:59", "00:00:59"}, {"23:59-00:00", "23:59:59", "23:59:59"},
	} {
		w := mustWindow(t, c.window)
		if got := w.NextOpen(day(c.at)); !got.Equal(day(c.opens)) || w.Contains(day(c.at)) != (c.at == c.opens) {
			t.Errorf("%s opens at %v from %s on, want %s", c.window, got, c.at, c.opens)
		}
	}
	if got := mustWindow(t, "08:30-17:00").NextOpen(day("17:00:00")); !got.Equal(day("08:30:00").AddDate(0, 0, 1)) {
		t.Errorf("after closing, the window opens at %v, want 08:30 on the next day", got)
	}
	for _, bad := range []string{"", "22:00", "22:00-", "22-06", "24:00-06:00", "22:60-06:00", "22:00-22:00", "2:00-06:00", "22:00-06:00-07:00", "-1:00-06:00"} {
		if w, err := ParseWindow(bad); err == nil {
			t.Errorf("%q is %+v; want an error", bad, w)
		}
	}
}

// If daylight saving time skips a window's start, the window still opens that night.
func TestWindowOpensWhenDaylightSavingSkipsItsStart(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	w := mustWindow(t, "02:30-05:00")
	before := time.Date(2026, 3, 29, 1, 59, 0, 0, berlin)
	opens := w.NextOpen(before)
	if wait := opens.Sub(before); wait < 0 || wait > time.Hour || !w.Contains(opens) {
		t.Errorf("the window opens at %v, after %v; want it open within an hour", opens, opens.Sub(before))
	}
}

// sleepUntil sleeps until an hour of the next day, local time.
func sleepUntil(hour int) {
	now := time.Now()
	time.Sleep(time.Until(time.Date(now.Year(), now.Month(), now.Day()+1, hour, 0, 0, 0, time.Local)))
}

// A run starts at midnight with 600 batches of one minute each, and a time window of 22:00-06:00. It must work for six
// hours, pause until 22:00, and finish at about 02:00.
func TestRunInAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := mustWindow(t, "22:00-06:00")
		waits := 0
		var outside []time.Time
		method := &migratetest.Mirror{Size: 1, Before: func(int64) error {
			if !w.Contains(time.Now()) {
				outside = append(outside, time.Now())
			}
			time.Sleep(time.Minute)
			return nil
		}}
		sleepUntil(0)
		started := time.Now()
		cfg := testConfig(t, memdir.New(t), testInput(600), method)
		cfg.Parallel, cfg.CheckpointInterval = 1, time.Second
		cfg.BeforeBatch = func(ctx context.Context) error {
			return w.Wait(ctx, func(until time.Time) {
				waits++
				if until.Hour() != 22 {
					t.Errorf("the run waits until %v, want 22:00", until)
				}
			})
		}
		var checkpoints []journal.Checkpoint
		cfg.Progress = func(c journal.Checkpoint) { checkpoints = append(checkpoints, c) }
		last, err := Run(t.Context(), cfg)
		if err != nil || !last.Done || last.Rows != 600 {
			t.Fatalf("Run returned %+v, %v; want Done = true, Rows = 600 and no error", last, err)
		}
		if took := time.Since(started); waits != 1 || took < 24*time.Hour || took > 26*time.Hour {
			t.Errorf("the run paused %d times and took %v; want one pause, and 24 to 26 hours", waits, took)
		}
		for _, at := range outside {
			if at.Sub(started) > 6*time.Hour+2*time.Minute { // batches that were already queued may finish
				t.Errorf("a batch began at %v", at)
			}
		}
		if len(checkpoints) < 3 {
			t.Errorf("got %d checkpoints; want at least 3", len(checkpoints))
		}
	})
}

// Cancellation stops a run immediately, even while it waits for its time window.
func TestWaitingRunStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sleepUntil(12)
		w := mustWindow(t, "22:00-06:00")
		ctx, cancel := context.WithCancel(t.Context())
		cfg := testConfig(t, memdir.New(t), testInput(10), &migratetest.Mirror{Size: 1})
		cfg.BeforeBatch = func(ctx context.Context) error {
			return w.Wait(ctx, func(time.Time) { time.AfterFunc(time.Hour, cancel) })
		}
		started := time.Now()
		last, err := Run(ctx, cfg)
		if !errors.Is(err, ErrStopped) || last.Rows != 0 || time.Since(started) != time.Hour {
			t.Errorf("Run returned %+v, %v after %v; want no rows and ErrStopped after 1h", last, err, time.Since(started))
		}
	})
}
