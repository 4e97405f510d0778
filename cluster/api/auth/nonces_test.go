package auth

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/wire"
	"meridian/store/storetest/tier"
)

var nonceStart = time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)

func testNonceConfig(path string, now time.Time) NonceConfig {
	return NonceConfig{
		Path: path, First: true, PerKey: 1 << 20, Total: 1 << 20,
		Now: func() time.Time { return now }, Logger: slog.New(slog.DiscardHandler),
	}
}

func mustOpenNonces(t testing.TB, cfg NonceConfig) *Nonces {
	t.Helper()
	g, err := OpenNonces(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// wantNonce records the nonce of a read request and checks the result.
func wantNonce(t testing.TB, g *Nonces, want nonceResult, nonce string, stamp, now time.Time) {
	t.Helper()
	if got := g.record("key", "key", nonce, stamp, now, false); got != want {
		t.Errorf("nonce %s dated %v at %v: %d, want %d", nonce, stamp, now, got, want)
	}
}

// fillNonces records enough nonces to make every table rebuild.
func fillNonces(t testing.TB, g *Nonces, now time.Time) {
	t.Helper()
	for i := range 50 * len(g.tables) {
		if got := g.record("key", "key", now.String()+strconv.Itoa(i), now, now, true); got != nonceFresh {
			t.Fatalf("nonce %d: record() returned %d; want %d", i, got, nonceFresh)
		}
	}
}

// TestNoncesAgainstModel plays random requests, dated anywhere in the window, over eight hours and some clean stops, and
// compares every verdict with a map that forgets nothing.
func TestNoncesAgainstModel(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	g := mustOpenNonces(t, settings)
	random := rand.New(rand.NewPCG(1, 2))
	ends := make(map[string]time.Time)
	now := nonceStart
	for i := range 120_000 {
		now = now.Add(time.Duration(random.IntN(480)) * time.Millisecond)
		if i%20_000 == 19_999 {
			g.Close(now, false)
			settings.Process++
			g = mustOpenNonces(t, settings)
		}
		key, nonce := "key"+strconv.Itoa(random.IntN(3)), strconv.Itoa(random.IntN(8000))
		stamp := now.Truncate(time.Second).Add(time.Duration(random.IntN(1799)-899) * time.Second)
		want := nonceFresh
		if end, ok := ends[key+" "+nonce]; ok && !now.Truncate(time.Second).After(end) {
			want = nonceUsed
		}
		got := g.record(key, key, nonce, stamp, now, false)
		if got != want {
			t.Fatalf("step %d, %s %s at %v dated %v: %d, want %d", i, key, nonce, now, stamp, got, want)
		}
		if got == nonceFresh {
			ends[key+" "+nonce] = stamp.Add(NonceWindow)
		}
	}
}

// TestNonceIsKeptByItsTime dates a request 15 minutes ahead: its nonce is still taken half an hour later.
func TestNonceIsKeptByItsTime(t *testing.T) {
	g := mustOpenNonces(t, testNonceConfig("", nonceStart))
	stamp := nonceStart.Add(NonceWindow)
	wantNonce(t, g, nonceFresh, "a", stamp, nonceStart)
	for _, after := range []time.Duration{time.Second, 2*NonceWindow - time.Second, 2 * NonceWindow} {
		wantNonce(t, g, nonceUsed, "a", stamp, nonceStart.Add(after))
		wantNonce(t, g, nonceUsed, "a", nonceStart.Add(after), nonceStart.Add(after)) // dated anew
	}
	later := nonceStart.Add(2*NonceWindow + time.Second)
	wantNonce(t, g, nonceFresh, "a", later, later)
}

// TestNonceCaps fills the share of a key, then the node's: nothing is evicted, and time makes room.
func TestNonceCaps(t *testing.T) {
	settings := testNonceConfig("", nonceStart)
	settings.PerKey, settings.Total = 100, 150
	g := mustOpenNonces(t, settings)
	use := func(want nonceResult, key string, i int, now time.Time) {
		t.Helper()
		if got := g.record(key, key, strconv.Itoa(i), now, now, false); got != want {
			t.Fatalf("%s %d: %d, want %d", key, i, got, want)
		}
	}
	for i := range settings.PerKey {
		use(nonceFresh, "a", i, nonceStart)
	}
	use(nonceOwnerFull, "a", settings.PerKey, nonceStart)
	// Up to seven eighths anybody gets one; then each who comes gets half of what is left.
	for key, gets := range []int{32, 9, 5, 2, 1, 1, 0} {
		for i := range gets {
			use(nonceFresh, strconv.Itoa(key), i, nonceStart)
		}
		use(nonceNodeFull, strconv.Itoa(key), gets, nonceStart)
	}
	for i := range settings.PerKey {
		use(nonceUsed, "a", i, nonceStart)
	}
	if n := g.Live(nonceStart); n != settings.Total {
		t.Errorf("%d live, want %d", n, settings.Total)
	}
	later := nonceStart.Add(NonceWindow + epochSeconds*time.Second)
	use(nonceFresh, "a", settings.PerKey, later)
	if n := g.Live(later); n != 1 || len(g.byOwner) != 1 {
		t.Errorf("%d live of %d keys after the window, want one", n, len(g.byOwner))
	}
}

// TestNonceTables finds every nonce of tables that were made anew many times, and what is over takes no room.
func TestNonceTables(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	g := mustOpenNonces(t, testNonceConfig("", nonceStart))
	const n = 300_000
	for i := range n {
		wantNonce(t, g, nonceFresh, strconv.Itoa(i), nonceStart, nonceStart)
	}
	last := nonceStart.Add(NonceWindow)
	for i := range n {
		wantNonce(t, g, nonceUsed, strconv.Itoa(i), last, last)
	}
	size := func() (slots int) {
		for i := range g.tables {
			slots += len(g.tables[i].slots)
		}
		return slots
	}
	full := size()
	if full > 3*n {
		t.Errorf("%d slots for %d nonces; want full <= %d", full, n, 3*n)
	}
	fillNonces(t, g, last.Add(time.Second))
	if now := size(); now > full {
		t.Errorf("%d slots after the first nonces were over, %d before", now, full)
	}
}

// TestNonceFloor opens the guard of a node that served before and has no nonces of then. Requests dated in the second of
// the start may have been answered before it; those of the next second are good.
func TestNonceFloor(t *testing.T) {
	opened := nonceStart.Add(300 * time.Millisecond)
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), opened)
	g := mustOpenNonces(t, settings) // the first start needs no floor
	wantNonce(t, g, nonceFresh, "old", nonceStart.Add(-NonceWindow+time.Second), opened)

	var log bytes.Buffer
	settings.First, settings.Logger = false, slog.New(slog.NewTextHandler(&log, nil))
	g = mustOpenNonces(t, settings)
	next := nonceStart.Add(time.Second)
	wantNonce(t, g, nonceBeforeFloor, "a", nonceStart, opened)
	wantNonce(t, g, nonceBeforeFloor, "a", nonceStart, next)
	wantNonce(t, g, nonceFresh, "a", next, next) // refusing it did not take it
	if got := g.record("key", "key", "write", nonceStart, opened, true); got != nonceFresh {
		t.Errorf("a write, whose nonce is in the state: %d; want %d", got, nonceFresh)
	}
	if !strings.Contains(log.String(), "api.nonces_lost") {
		t.Errorf(`the log says %q; want it to contain "api.nonces_lost"`, log.String())
	}

	g.Close(next, false) // the floor outlives a clean stop
	settings.Process++
	g = mustOpenNonces(t, settings)
	wantNonce(t, g, nonceBeforeFloor, "b", nonceStart, next)
	wantNonce(t, g, nonceFresh, "b", next, next)
}

// TestNonceFloorFollowsClock sets the clock of a host after the node has started without its nonces: the floor is the
// start by the clock as it is now.
func TestNonceFloorFollowsClock(t *testing.T) {
	for _, set := range []time.Duration{-8 * time.Hour, -time.Minute, time.Minute, 8 * time.Hour} {
		settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
		settings.First = false
		g := mustOpenNonces(t, settings)
		g.elapsed = func(time.Time) time.Duration { return 10 * time.Second }
		now := nonceStart.Add(10*time.Second + set)
		wantNonce(t, g, nonceBeforeFloor, "a", now.Add(-10*time.Second), now)
		wantNonce(t, g, nonceFresh, "a", now.Add(-9*time.Second), now)
	}
}

// TestNonceClockBack sets the clock back after a nonce was dropped as over: its request is not good again.
func TestNonceClockBack(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	g := mustOpenNonces(t, testNonceConfig("", nonceStart))
	wantNonce(t, g, nonceFresh, "a", nonceStart, nonceStart)
	later := nonceStart.Add(NonceWindow + time.Minute)
	fillNonces(t, g, later)
	wantNonce(t, g, nonceBeforeFloor, "a", nonceStart, nonceStart.Add(time.Second))
	minute := nonceStart.Add(time.Minute)
	wantNonce(t, g, nonceBeforeFloor, "b", minute.Add(-time.Second), minute)
	wantNonce(t, g, nonceFresh, "b", minute, minute)
}

// TestNonceFloorsAddUp sets the clock back after nonces were dropped as over, and then lets more happen that has a floor of its
// own, which is lower: the requests stay refused.
func TestNonceFloorsAddUp(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	later := nonceStart.Add(NonceWindow + 10*time.Minute) // when nonces of up to ten minutes after the start are dropped
	old, back := nonceStart.Add(9*time.Minute), nonceStart.Add(10*time.Minute)
	t.Run("dropped again", func(t *testing.T) {
		settings := testNonceConfig("", nonceStart)
		settings.Total, settings.PerKey = 200<<nonceTableBits, 200<<nonceTableBits
		g := mustOpenNonces(t, settings)
		wantNonce(t, g, nonceFresh, "a", old, old)
		fillNonces(t, g, later)
		fillNonces(t, g, back)
		wantNonce(t, g, nonceBeforeFloor, "a", old, back)
	})
	t.Run("a clean stop", func(t *testing.T) {
		settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
		g := mustOpenNonces(t, settings)
		wantNonce(t, g, nonceFresh, "a", old, old)
		g.Close(later, false)
		settings.Process++
		wantNonce(t, mustOpenNonces(t, settings), nonceBeforeFloor, "a", old, back)
	})
	t.Run("after a kill", func(t *testing.T) {
		settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
		settings.First = false
		g := mustOpenNonces(t, settings)
		g.elapsed = func(time.Time) time.Duration { return later.Sub(nonceStart) }
		wantNonce(t, g, nonceFresh, "a", old, old)
		fillNonces(t, g, later)
		wantNonce(t, g, nonceBeforeFloor, "a", old, back)
	})
}

// TestNonceClockFarAhead lets the clock run a year ahead for a while. If nothing was dropped meanwhile, all goes on as
// before; else what can have been used is refused for a quarter of an hour.
func TestNonceClockFarAhead(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	year := nonceStart.AddDate(1, 0, 0)
	soon := nonceStart.Add(time.Second)
	t.Run("idle", func(t *testing.T) {
		g := mustOpenNonces(t, testNonceConfig("", nonceStart))
		wantNonce(t, g, nonceFresh, "a", nonceStart, nonceStart)
		wantNonce(t, g, nonceFresh, "b", year, year)
		wantNonce(t, g, nonceUsed, "a", nonceStart, soon)
		wantNonce(t, g, nonceFresh, "c", soon, soon)
	})
	t.Run("busy", func(t *testing.T) {
		settings := testNonceConfig("", nonceStart)
		settings.PerKey = 50 * 1 << nonceTableBits // as many as the clock's error leaves: they must not fill the node
		settings.Total = settings.PerKey/7*8 + 1
		var log bytes.Buffer
		settings.Logger = slog.New(slog.NewTextHandler(&log, nil))
		g := mustOpenNonces(t, settings)
		ahead := nonceStart.Add(NonceWindow) // as far as a request may be
		wantNonce(t, g, nonceFresh, "a", ahead, nonceStart)
		fillNonces(t, g, year)
		wantNonce(t, g, nonceBeforeFloor, "a", ahead, nonceStart)
		if got := g.record("key", "key", "write", soon, soon, true); got != nonceFresh {
			t.Errorf("a write: %d; want %d", got, nonceFresh)
		}
		good := ahead.Add(time.Second)
		if since := g.Since(soon); !since.Equal(good) {
			t.Errorf("refused before %v, want %v", since, good)
		}
		wantNonce(t, g, nonceFresh, "b", good, good)
		if n := strings.Count(log.String(), "api.nonces_clock"); n != 1 {
			t.Errorf("%d lines:\n%s\nwant 1", n, log.String())
		}
	})
}

// TestNoncesConcurrently lets many use the same nonces while the guard is closed: each is granted once, by it or by the
// next.
func TestNoncesConcurrently(t *testing.T) {
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	const n = 20_000
	var granted atomic.Int64
	use := func(g *Nonces, reached func(i int)) {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for i := range n {
					reached(i)
					if g.record("key", "key", strconv.Itoa(i), nonceStart, nonceStart, false) == nonceFresh {
						granted.Add(1)
					}
				}
			})
		}
		wg.Wait()
	}
	first := mustOpenNonces(t, settings)
	use(first, func(i int) {
		if i == n/2 {
			first.Close(nonceStart, false)
		}
	})
	if granted.Load() != n/2 {
		t.Errorf("%d granted before the end, want %d", granted.Load(), n/2)
	}
	settings.First, settings.Process = false, settings.Process+1
	use(mustOpenNonces(t, settings), func(int) {})
	if granted.Load() != n {
		t.Errorf("%d granted, want %d", granted.Load(), n)
	}
}

func BenchmarkNonce(b *testing.B) {
	settings := testNonceConfig("", nonceStart)
	settings.PerKey, settings.Total = 20_000_000, 24_000_000
	g := mustOpenNonces(b, settings)
	b.ReportAllocs()
	nonce := make([]byte, 0, 32)
	for i := 0; b.Loop(); i++ {
		nonce = strconv.AppendInt(nonce[:0], int64(i), 10)
		now := nonceStart.Add(time.Duration(i) * 50 * time.Microsecond)
		if got := g.record("key", "key", wire.UnsafeString(nonce), now, now, false); got != nonceFresh {
			b.Fatalf("record() returned %+v; want %+v", got, nonceFresh)
		}
	}
}

// The nonces of the last writes before a restore are lost with them, also on a node that joins afterwards.
func TestWritesFromBeforeARestoreAreRefused(t *testing.T) {
	for name, test := range map[string]struct{ restored, floor time.Duration }{
		"a minute before the start": {-time.Minute, -59 * time.Second},
		"by a clock that was ahead": {365 * 24 * time.Hour, time.Second},
	} {
		settings := testNonceConfig("", nonceStart)
		settings.Restored = nonceStart.Add(test.restored)
		g, floor, now := mustOpenNonces(t, settings), nonceStart.Add(test.floor), nonceStart.Add(time.Minute)
		before, at := g.record("key", "key", "a", floor.Add(-time.Second), now, true), g.record("key", "key", "b", floor, now, true)
		if before != nonceBeforeFloor || at != nonceFresh || !g.Since(now).Equal(floor) {
			t.Errorf("%s: %d before the floor, %d at it, which is %v", name, before, at, g.Since(now))
		}
	}
}
