package disk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/durable"
	"meridian/store/durable/durabletest"
)

// newTestDir returns a Dir without a watchdog or background checks.
func newTestDir(path string, limits Limits) *Dir {
	return &Dir{path: path, limits: limits, log: slog.New(slog.DiscardHandler)}
}

// With a limit of ten seconds, the watchdog must ignore a storage call that ends after nine. It must report, by name, a
// call that still runs after eleven.
func TestWatchdogReportsAStalledCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 10 * time.Second
		onStall := make(chan error, 1)
		w := NewWatchdog(limit, func(err error) { onStall <- err })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.watchCalls(ctx)

		quick := w.Enter("quick")
		time.Sleep(limit - time.Second)
		w.Leave(quick)
		slow := w.Enter("raft log: append")
		time.Sleep(limit - time.Second)
		select {
		case err := <-onStall:
			t.Fatalf("the watchdog reported %v; want no report before the limit", err)
		default:
		}
		time.Sleep(2 * time.Second)
		select {
		case err := <-onStall:
			if !errors.Is(err, ErrNoWrites) || !strings.Contains(err.Error(), "raft log: append") {
				t.Errorf("error %v does not name the call", err)
			}
		default:
			t.Error("no report of a call over the limit")
		}
		w.Leave(slow)
	})
}

// The watchdog counts its own ticks instead of elapsed time. A process that was suspended gets no ticks, so its calls
// do not look stalled when it resumes.
func TestWatchdogDoesNotTakeAPauseForAStall(t *testing.T) {
	w := NewWatchdog(time.Second, func(error) { t.Error("reported") })
	call := w.Enter("append")
	// Deliver exactly as many ticks as the time limit allows. The watchdog cannot tell how much real time passes
	// between them, so a pause of the process would look the same.
	for range watchTicks {
		if name, over := w.advance(); over {
			t.Fatalf("%s over the limit after a pause", name)
		}
	}
	w.Leave(call)
	for range 2 * watchTicks {
		if _, over := w.advance(); over {
			t.Fatal("a finished call is over the limit")
		}
	}
}

// Disk space counts as low if less than MinFree bytes are free. Below a quarter of MinFree, a preallocated file (the
// reserve) is deleted to free its space. That file is created again only once space is no longer low.
func TestLowDiskIsReportedAndThenReleasesItsReserve(t *testing.T) {
	var free uint64 = 100 << 20
	f := newTestDir(t.TempDir(), Limits{MinFree: 40 << 20, Reserve: 1 << 20, Free: func(string) (uint64, error) { return free, nil }})
	reserve := func() bool { _, err := os.Stat(f.reservePath()); return err == nil }
	for _, step := range []struct {
		free         uint64
		low, reserve bool
	}{
		{100 << 20, false, true},  // The first check creates the reserve.
		{40 << 20, false, true},   // exactly MinFree
		{40<<20 - 1, true, true},  // one byte below
		{10<<20 - 1, true, false}, // one byte below a quarter of MinFree
		{30 << 20, true, false},   // The reserve is not recreated while space is low.
		{50 << 20, false, true},
	} {
		free = step.free
		f.CheckSpace()
		if f.Low() != step.low || reserve() != step.reserve {
			t.Errorf("%d bytes free: low %v, reserve %v; want %v, %v",
				step.free, f.Low(), reserve(), step.low, step.reserve)
		}
	}
	if info, err := os.Stat(f.reservePath()); err != nil || info.Size() != 1<<20 || info.Mode().Perm() != 0o600 {
		t.Errorf("the reserve file is %v, %v; want %v bytes with the mode 0600",
			info, err, 1<<20)
	}
}

// Files that the next start depends on are synced before the call returns: first the file, then its directory. Each
// case lists the expected syncs. "X with Y" means that X was synced while the directory contained the file Y, and "."
// is the directory itself.
func TestMarkersAndRenamesAreSynced(t *testing.T) {
	for _, test := range []struct {
		name   string
		before []string // the files that exist at the start
		do     func(f *Dir) error
		want   []string
	}{
		{"marker made", nil, func(f *Dir) error { return f.CreateMarker("m") }, []string{"m with m", ". with m"}},
		{"marker removed", []string{"m"}, func(f *Dir) error { return f.RemoveMarker("m") }, []string{". with "}},
		{"set aside", []string{"state.db"}, func(f *Dir) error {
			return f.Quarantine(filepath.Join(f.path, "state.db"), "state.db", "damaged", time.Unix(1_000_000_000, 0))
		}, []string{". with state.db.damaged-20010909T014640.000000"}},
		{"probe", nil, func(f *Dir) error { return writePage(filepath.Join(f.path, "probe")) }, []string{"probe with probe"}},
	} {
		dir := t.TempDir()
		for _, name := range test.before {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got := durabletest.Syncs(t, dir, func() error { return test.do(newTestDir(dir, Limits{})) })
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: synced %q, want %q", test.name, got, test.want)
		}
	}
}

func TestCreatingAMarkerTimesOutOnAHungDisk(t *testing.T) {
	really, hung, calls := durable.Sync, make(chan struct{}), make(chan string, 2)
	defer func() { durable.Sync = really }()
	durable.Sync = func(f *os.File) error { <-hung; calls <- f.Name(); return nil }
	d := newTestDir(t.TempDir(), Limits{StallLimit: 10 * time.Millisecond})
	if err := d.CreateMarkerWithTimeout("m"); !errors.Is(err, ErrNoWrites) {
		t.Errorf("CreateMarkerWithTimeout returned %v; want ErrNoWrites", err)
	}
	close(hung)
	<-calls // wait for the sync of the marker file
	<-calls // and for the last sync, that of its directory
}

// The reserve is a preallocated file whose space is released when the disk fills up. An eighth of it is held back, and
// released only by the next Open, so that the node has space to start.
func TestPartOfTheReserveIsKeptForTheNextStart(t *testing.T) {
	var free uint64 = 1 << 30
	limits := Limits{Reserve: 1 << 20, Free: func(string) (uint64, error) { return free, nil }}
	limits.SetDefaults()
	d := newTestDir(t.TempDir(), limits)
	d.CheckSpace()
	free = 0
	d.CheckSpace()
	d.CheckSpace()
	kept := filepath.Join(d.path, startReserveName)
	if info, err := os.Stat(kept); err != nil || info.Size() != limits.Reserve/8 {
		t.Errorf("on a full disk, the kept part is %v, %v; want an eighth of the reserve", info, err)
	}
	if _, err := Open(t.Context(), d.path, limits, d.log, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(kept); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after a start, Stat returned %v; want the kept part to be deleted", err)
	}
}

// Quarantine keeps one copy of each kind and reason. It deletes the earlier copy only once it has a new one.
func TestQuarantineReplacesOnlyTheEarlierCopyOfItsKind(t *testing.T) {
	d := newTestDir(t.TempDir(), Limits{})
	path := filepath.Join(d.path, "state")
	for i, step := range []struct {
		exists bool
		reason string
		want   []string // the contents of the copies, which are the numbers of their steps
	}{
		{true, "damaged", []string{"0"}},
		{true, "damaged", []string{"1"}}, // at the same time, and so with the same name
		{false, "damaged", []string{"1"}},
		{true, "stale", []string{"1", "3"}},
	} {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
		}
		if step.exists {
			check(os.WriteFile(path, fmt.Append(nil, i), 0o600))
		}
		check(d.Quarantine(path, "state", step.reason, time.Unix(0, 0)))
		entries, err := os.ReadDir(d.path)
		check(err)
		var got []string
		for _, e := range entries {
			content, err := os.ReadFile(filepath.Join(d.path, e.Name()))
			check(err)
			got = append(got, string(content))
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("step %d: the copies hold %q, want %q", i, got, step.want)
		}
	}
}

func TestSpaceStaysLowOnlyAfterTwoLowChecksInARow(t *testing.T) {
	var free uint64
	d := newTestDir(t.TempDir(), Limits{MinFree: 10, Free: func(string) (uint64, error) { return free, nil }})
	for i, step := range []struct {
		free uint64
		want bool
	}{{9, false}, {10, false}, {9, false}, {8, true}, {10, false}} {
		free = step.free
		d.CheckSpace()
		if got := d.StaysLow(); got != step.want {
			t.Errorf("check %d: StaysLow returned %t, want %t", i, got, step.want)
		}
		if got, _ := d.FreeSpace(); got != free {
			t.Errorf("check %d: %d bytes are free, want %d", i, got, free)
		}
	}
}

// A reserve of another size is replaced, and the part that a full disk has left for the next start is deleted.
func TestNewReserveReplacesEarlierOnes(t *testing.T) {
	d := newTestDir(t.TempDir(), Limits{Reserve: 4096, Free: func(string) (uint64, error) { return 1 << 30, nil }})
	kept := filepath.Join(d.path, startReserveName)
	for _, path := range []string{kept, d.reservePath()} {
		if err := os.WriteFile(path, make([]byte, 8192), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d.CheckSpace()
	if info, err := os.Stat(d.reservePath()); err != nil || info.Size() != 4096 {
		t.Errorf("the reserve is %v, %v; want 4096 bytes", info, err)
	}
	if _, err := os.Stat(kept); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat of the part for the next start returned %v, want it deleted", err)
	}
}

// The limit counts from the start of a call, however long the watchdog has been running.
func TestWatchdogGivesALateCallTheWholeLimit(t *testing.T) {
	w := NewWatchdog(time.Second, nil)
	for range 2 * watchTicks {
		w.advance()
	}
	defer w.Leave(w.Enter("append"))
	if name, over := w.advance(); over {
		t.Errorf("%s is over the limit after one tick", name)
	}
}

func TestSlowCallIsRememberedForSomeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWatchdog(time.Hour, nil)
		check := func(when string, want time.Duration) {
			t.Helper()
			if got := w.SlowestRecent(); got != want {
				t.Errorf("%s, the slowest call takes %v, want %v", when, got, want)
			}
		}
		call := w.Enter("slow")
		time.Sleep(time.Second)
		check("during the call", time.Second)
		w.Leave(call)
		w.Leave(w.Enter("quick"))
		time.Sleep(recentPeriod)
		check("at the end of the period", time.Second)
		time.Sleep(time.Millisecond)
		check("after the period", 0)
	})
}
