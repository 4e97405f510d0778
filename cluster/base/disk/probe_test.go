package disk

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/durable"
	"meridian/store/storetest/memdir"
)

func openDir(t *testing.T, path string, onStall func(error)) (*Dir, error) {
	limits := Limits{Reserve: 1, MinFree: 4}
	limits.SetDefaults()
	return Open(t.Context(), path, limits, slog.New(slog.DiscardHandler), onStall)
}

func failSyncs(t *testing.T, err error) {
	original := durable.Sync
	t.Cleanup(func() { durable.Sync = original })
	durable.Sync = func(*os.File) error { return err }
}

func TestOpenRejectsAFailingDisk(t *testing.T) {
	failSyncs(t, syscall.EROFS)
	if _, err := openDir(t, t.TempDir(), nil); !errors.Is(err, ErrNoWrites) || !errors.Is(err, syscall.EROFS) {
		t.Errorf("Open returned %v; want ErrNoWrites with its cause", err)
	}
}

// The disk's health check syncs a file. Each case gives the error of that sync, and the problem that must be reported.
// A full disk is not reported as a problem. Instead, the node deletes its preallocated reserve file to free space.
func TestOnlyAnErrorOtherThanAFullDiskIsAProblem(t *testing.T) {
	d, err := openDir(t, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ sync, want error }{
		{syscall.EIO, syscall.EIO}, {nil, nil}, {syscall.EROFS, syscall.EROFS}, {syscall.ENOSPC, nil}, {syscall.EDQUOT, nil},
	} {
		failSyncs(t, test.sync)
		if err := d.updateHealth(); !errors.Is(err, test.want) || !errors.Is(d.Problem(), test.want) {
			t.Errorf("after %v: the probe returned %v, and Problem %v; want %v", test.sync, err, d.Problem(), test.want)
		}
		_, err := os.Stat(d.reservePath())
		if released := errors.Is(err, fs.ErrNotExist); released != IsFull(test.sync) {
			t.Errorf("after %v: the reserve is released: %v; want that only on a full disk", test.sync, released)
		}
	}
}

// A hung disk must be reported as a problem after five seconds, and a nine-minute stall must clear without an exit. A
// stall of eleven minutes exceeds the default limit, and is fatal.
func TestStallIsReportedAtOnceAndFatalAtTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fatal := make(chan error, 1)
		d, err := openDir(t, t.TempDir(), func(err error) { fatal <- err })
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { d.Run(ctx) })

		release := hangAllCalls(d)
		time.Sleep(5*time.Second + time.Millisecond)
		if err := d.Problem(); err == nil || !strings.Contains(err.Error(), "stalled") {
			t.Errorf("Problem returned %v after five seconds; want a stall", err)
		}
		time.Sleep(9 * time.Minute)
		release()
		time.Sleep(time.Millisecond)
		if d.Problem() != nil || d.SyncTime() != 0 || len(fatal) > 0 {
			t.Errorf("after the stall: problem %v, sync time %v, %d exits; want none", d.Problem(), d.SyncTime(), len(fatal))
		}

		defer hangAllCalls(d)()
		time.Sleep(11 * time.Minute)
		if len(fatal) == 0 {
			t.Error("the watchdog ignored a simulated stall beyond the limit")
		}
	})
}

// hangAllCalls blocks every storage call, until the returned function is called.
func hangAllCalls(d *Dir) (release func()) {
	return d.Delay(map[string]time.Duration{"": 1000 * time.Hour})
}

// Open knows the free space at once, so that a node on a full disk accepts no write. Run keeps that up to date.
func TestFreeSpaceIsKnownFromTheStartAndKeptUpToDate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		limits := Limits{Reserve: -1, Free: func(string) (uint64, error) { return free.Load(), nil }}
		limits.SetDefaults()
		d, err := Open(t.Context(), memdir.New(t), limits, slog.New(slog.DiscardHandler), nil)
		if err != nil {
			t.Fatal(err)
		}
		if !d.Low() {
			t.Error("a full disk is not low after Open")
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { d.Run(t.Context()) })
		free.Store(limits.MinFree)
		time.Sleep(spaceCheckInterval)
		synctest.Wait()
		if d.Low() {
			t.Error("the disk is still low after space was freed")
		}
	})
}

// A start on a disk with enough space keeps the part of the reserve that is meant for a start on a full one.
func TestStartWithEnoughSpaceKeepsTheReserveForTheNextStart(t *testing.T) {
	kept := filepath.Join(memdir.New(t), startReserveName)
	limits := Limits{Free: func(string) (uint64, error) { return startReserveBytes, nil }}
	limits.SetDefaults()
	if err := os.WriteFile(kept, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), filepath.Dir(kept), limits, slog.New(slog.DiscardHandler), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(kept); err != nil {
		t.Errorf("after a start, Stat returned %v; want the part of the reserve kept", err)
	}
}

func TestSyncTimeRisesOnlyAfterTwoSlowProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := openDir(t, memdir.New(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Delay(map[string]time.Duration{probeName: time.Second})()
		for i, want := range []time.Duration{0, time.Second} {
			if err := d.updateHealth(); err != nil || d.SyncTime() != want {
				t.Errorf("after slow probe %d: got %v, %v; want %v", i+1, d.SyncTime(), err, want)
			}
		}
	})
}

// Probes of a hung disk time out, and only one of them may wait for the disk. Once it responds, probes pass again.
func TestProbesOfAHungDiskDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := openDir(t, memdir.New(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		release := hangAllCalls(d)
		for range 3 {
			if d.ProbeSync(t.Context(), time.Second) == nil {
				t.Error("a probe of the hung disk has passed")
			}
		}
		synctest.Wait()
		if got := len(d.calls); got != 1 {
			t.Errorf("%d probes wait for the disk, want 1", got)
		}
		release()
		if err := d.ProbeSync(t.Context(), time.Second); err != nil {
			t.Errorf("after the stall: %v", err)
		}
	})
}
