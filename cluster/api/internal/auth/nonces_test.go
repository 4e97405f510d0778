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

	"meridian/cluster/api/internal/wire"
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

// wantNonce records the nonce of a read request and checks the result. The last two arguments are the timestamp in the
// request, and the time on the node's clock when the request arrives.
func wantNonce(t testing.TB, g *Nonces, want nonceResult, nonce string, timestamp, now time.Time) {
	t.Helper()
	if got := g.record("key", "key", nonce, timestamp, now, false); got != want {
		t.Errorf("nonce %s, dated %v and sent at %v: got result %d, want %d", nonce, timestamp, now, got, want)
	}
}

// fillNonces records so many nonces that each of the cache's hash tables is rebuilt, which drops its expired nonces.
func fillNonces(t testing.TB, g *Nonces, now time.Time) {
	t.Helper()
	for i := range 50 * len(g.tables) {
		if got := g.record("key", "key", now.String()+strconv.Itoa(i), now, now, true); got != nonceFresh {
			t.Fatalf("nonce %d: got result %d, want %d (fresh)", i, got, nonceFresh)
		}
	}
}

// The test sends random requests over eight hours, with several clean restarts. It compares each result with that of a
// map that never drops a nonce.
func TestNoncesAgainstModel(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	g := mustOpenNonces(t, settings)
	random := rand.New(rand.NewPCG(1, 2))
	expiries := make(map[string]time.Time)
	now := nonceStart
	for i := range 120_000 {
		now = now.Add(time.Duration(random.IntN(480)) * time.Millisecond)
		if i%20_000 == 19_999 {
			g.Close(now)
			settings.Process++
			g = mustOpenNonces(t, settings)
		}
		key, nonce := "key"+strconv.Itoa(random.IntN(3)), strconv.Itoa(random.IntN(8000))
		// The timestamp is within 15 minutes of the clock, as that of every accepted request is.
		timestamp := now.Truncate(time.Second).Add(time.Duration(random.IntN(1799)-899) * time.Second)
		want := nonceFresh
		if expiry, ok := expiries[key+" "+nonce]; ok && !now.Truncate(time.Second).After(expiry) {
			want = nonceUsed
		}
		got := g.record(key, key, nonce, timestamp, now, false)
		if got != want {
			t.Fatalf("step %d: %s %s, sent at %v and dated %v: got result %d, want %d", i, key, nonce, now, timestamp, got, want)
		}
		if got == nonceFresh {
			expiries[key+" "+nonce] = timestamp.Add(NonceWindow)
		}
	}
}

// A request that is dated 15 minutes ahead is valid for 30 minutes, so its nonce must be kept as long.
func TestNonceExpiresByItsRequestsTimestamp(t *testing.T) {
	g := mustOpenNonces(t, testNonceConfig("", nonceStart))
	timestamp := nonceStart.Add(NonceWindow)
	wantNonce(t, g, nonceFresh, "a", timestamp, nonceStart)
	for _, after := range []time.Duration{time.Second, 2*NonceWindow - time.Second, 2 * NonceWindow} {
		wantNonce(t, g, nonceUsed, "a", timestamp, nonceStart.Add(after))
		wantNonce(t, g, nonceUsed, "a", nonceStart.Add(after), nonceStart.Add(after)) // the same nonce with a new timestamp
	}
	later := nonceStart.Add(2*NonceWindow + time.Second)
	wantNonce(t, g, nonceFresh, "a", later, later)
}

// When an access key or the whole node reaches its limit, new nonces are rejected, and no old one is evicted. Only
// expiry frees space.
func TestFullNonceCacheRejectsInsteadOfEvicting(t *testing.T) {
	settings := testNonceConfig("", nonceStart)
	settings.PerKey = 100
	settings.Total = 150
	g := mustOpenNonces(t, settings)
	use := func(want nonceResult, key string, i int, now time.Time) {
		t.Helper()
		if got := g.record(key, key, strconv.Itoa(i), now, now, false); got != want {
			t.Fatalf("key %s, nonce %d: got result %d, want %d", key, i, got, want)
		}
	}
	for i := range settings.PerKey {
		use(nonceFresh, "a", i, nonceStart)
	}
	use(nonceOwnerFull, "a", settings.PerKey, nonceStart)
	// The first access key has added 100 nonces. Any access key can add more until the cache is seven eighths full (132
	// nonces), so the second one can add 32. After that, each new access key gets half of the remaining space, rounded
	// up.
	for key, share := range []int{32, 9, 5, 2, 1, 1, 0} {
		for i := range share {
			use(nonceFresh, strconv.Itoa(key), i, nonceStart)
		}
		use(nonceNodeFull, strconv.Itoa(key), share, nonceStart)
	}
	for i := range settings.PerKey {
		use(nonceUsed, "a", i, nonceStart)
	}
	if n := g.Live(nonceStart); n != settings.Total {
		t.Errorf("%d nonces are live, want %d", n, settings.Total)
	}
	later := nonceStart.Add(NonceWindow + epochSeconds*time.Second)
	use(nonceFresh, "a", settings.PerKey, later)
	if n := g.Live(later); n != 1 || len(g.byOwner) != 1 {
		t.Errorf("after the window, %d nonces of %d keys are live; want one of one", n, len(g.byOwner))
	}
}

// The hash tables are rebuilt many times as they grow. They lose no nonce, and reuse the slots of expired ones.
func TestNonceTablesGrowWithoutLossAndReuseSlots(t *testing.T) {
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
		t.Errorf("the tables have %d slots for %d nonces; want at most %d", full, n, 3*n)
	}
	fillNonces(t, g, last.Add(time.Second))
	if now := size(); now > full {
		t.Errorf("the tables have %d slots after the first nonces expired; want at most the earlier %d", now, full)
	}
}

// A crash loses the cache of nonces, so the node cannot tell whether a read request that is dated before the restart is
// a replay. It therefore rejects reads that are dated in or before the second in which it started. Writes are exempt,
// because their nonces are in the replicated state, which survives a crash.
func TestAfterACrashReadsFromBeforeTheStartAreRejected(t *testing.T) {
	opened := nonceStart.Add(300 * time.Millisecond)
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), opened)
	g := mustOpenNonces(t, settings) // On its very first start, a node has lost no nonces.
	wantNonce(t, g, nonceFresh, "old", nonceStart.Add(-NonceWindow+time.Second), opened)

	// Opening the cache again without closing it simulates the crash.
	var log bytes.Buffer
	settings.First = false
	settings.Logger = slog.New(slog.NewTextHandler(&log, nil))
	g = mustOpenNonces(t, settings)
	next := nonceStart.Add(time.Second)
	wantNonce(t, g, nonceBeforeFloor, "a", nonceStart, opened)
	wantNonce(t, g, nonceBeforeFloor, "a", nonceStart, next)
	wantNonce(t, g, nonceFresh, "a", next, next) // the rejections did not record the nonce
	if got := g.record("key", "key", "write", nonceStart, opened, true); got != nonceFresh {
		t.Errorf("a write got result %d; want %d (fresh), because its nonce is in the replicated state", got, nonceFresh)
	}
	if !strings.Contains(log.String(), "api.nonces_lost") {
		t.Errorf(`the log says %q; want it to contain "api.nonces_lost"`, log.String())
	}

	// Old timestamps must still be rejected after a later clean restart.
	g.Close(next)
	settings.Process++
	g = mustOpenNonces(t, settings)
	wantNonce(t, g, nonceBeforeFloor, "b", nonceStart, next)
	wantNonce(t, g, nonceFresh, "b", next, next)
}

// After a crash, a node rejects reads that are dated before its restart. That cut-off must move with the clock. Ten
// seconds after the restart, the host's clock is set forward or back. By the new clock, the node must reject a request
// that is ten seconds old, and accept one that is nine seconds old.
func TestNonceFloorFollowsClock(t *testing.T) {
	for _, step := range []time.Duration{-8 * time.Hour, -time.Minute, time.Minute, 8 * time.Hour} {
		settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
		settings.First = false
		g := mustOpenNonces(t, settings)
		g.elapsed = func(time.Time) time.Duration { return 10 * time.Second }
		now := nonceStart.Add(10*time.Second + step)
		wantNonce(t, g, nonceBeforeFloor, "a", now.Add(-10*time.Second), now)
		wantNonce(t, g, nonceFresh, "a", now.Add(-9*time.Second), now)
	}
}

// The cache drops an expired nonce, and the clock is then set back. The timestamp of that nonce's request is valid
// again, but a replay must still be rejected.
func TestClockSetBackAllowsNoReplay(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	g := mustOpenNonces(t, testNonceConfig("", nonceStart))
	wantNonce(t, g, nonceFresh, "a", nonceStart, nonceStart)
	later := nonceStart.Add(NonceWindow + time.Minute)
	fillNonces(t, g, later)
	wantNonce(t, g, nonceBeforeFloor, "a", nonceStart, nonceStart.Add(time.Second))
	// The cache may have dropped any nonce that is dated in the first minute, so it accepts only later timestamps.
	minute := nonceStart.Add(time.Minute)
	wantNonce(t, g, nonceBeforeFloor, "b", minute.Add(-time.Second), minute)
	wantNonce(t, g, nonceFresh, "b", minute, minute)
}

// Expired nonces are dropped, and the clock is then set back, so that their timestamps are valid again. The cache must
// keep rejecting those timestamps in three cases: after another cleanup, after a clean restart, and on a node that has
// started after a crash.
func TestNonceFloorIsNotLoweredByLaterEvents(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	// At the time in the variable "later", all nonces that are dated in the first ten minutes have expired.
	later := nonceStart.Add(NonceWindow + 10*time.Minute)
	old, back := nonceStart.Add(9*time.Minute), nonceStart.Add(10*time.Minute)
	t.Run("dropped again", func(t *testing.T) {
		settings := testNonceConfig("", nonceStart)
		settings.Total = 200 << nonceTableBits
		settings.PerKey = 200 << nonceTableBits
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
		g.Close(later)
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

// The clock jumps a year ahead and then back. An idle node has dropped no nonce, and continues as before. A busy node
// has dropped its nonces as expired, so it can no longer detect a replay of their requests. It must therefore reject
// reads, but only for the 15 minutes in which a replay is possible, and not for a year.
func TestNodeRecoversFromAClockThatWasAYearAhead(t *testing.T) {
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
		// Set the access key's limit to the number of nonces that fillNonces records. Those nonces, dated a year ahead,
		// must not block later requests.
		settings.PerKey = 50 * 1 << nonceTableBits
		settings.Total = settings.PerKey/7*8 + 1
		var log bytes.Buffer
		settings.Logger = slog.New(slog.NewTextHandler(&log, nil))
		g := mustOpenNonces(t, settings)
		ahead := nonceStart.Add(NonceWindow) // the latest timestamp that the node accepts
		wantNonce(t, g, nonceFresh, "a", ahead, nonceStart)
		fillNonces(t, g, year)
		wantNonce(t, g, nonceBeforeFloor, "a", ahead, nonceStart)
		if got := g.record("key", "key", "write", soon, soon, true); got != nonceFresh {
			t.Errorf("a write got result %d; want %d (fresh)", got, nonceFresh)
		}
		good := ahead.Add(time.Second)
		if since := g.Since(soon); !since.Equal(good) {
			t.Errorf("requests are accepted from %v, want %v", since, good)
		}
		wantNonce(t, g, nonceFresh, "b", good, good)
		if n := strings.Count(log.String(), "api.nonces_clock"); n != 1 {
			t.Errorf("the log reports the clock %d times, want once:\n%s", n, log.String())
		}
	})
}

// Eight goroutines send the same nonces, and the cache is closed halfway. Each nonce is accepted exactly once, either
// before or after the restart.
func TestConcurrentNoncesAreAcceptedOnceAcrossARestart(t *testing.T) {
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	const n = 20_000
	var accepted atomic.Int64
	use := func(g *Nonces, reached func(i int)) {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for i := range n {
					reached(i)
					if g.record("key", "key", strconv.Itoa(i), nonceStart, nonceStart, false) == nonceFresh {
						accepted.Add(1)
					}
				}
			})
		}
		wg.Wait()
	}
	first := mustOpenNonces(t, settings)
	use(first, func(i int) {
		if i == n/2 {
			first.Close(nonceStart)
		}
	})
	if accepted.Load() != n/2 {
		t.Errorf("%d nonces were accepted before the restart, want %d", accepted.Load(), n/2)
	}
	settings.First = false
	settings.Process++
	use(mustOpenNonces(t, settings), func(int) {})
	if accepted.Load() != n {
		t.Errorf("%d nonces were accepted in total, want %d", accepted.Load(), n)
	}
}

func BenchmarkNonce(b *testing.B) {
	settings := testNonceConfig("", nonceStart)
	settings.PerKey = 20_000_000
	settings.Total = 24_000_000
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

// A restore from a backup loses the last writes and their nonces, so those writes could be replayed. Every node, even
// one that joins later, therefore rejects writes that are dated in or before the second of the restore. If the recorded
// time of the restore is in the future, the node uses the time of its own start instead.
//
// Each case gives the time of the restore and the earliest accepted timestamp, both relative to the node's start.
func TestWritesFromBeforeARestoreAreRefused(t *testing.T) {
	for name, test := range map[string]struct{ restored, floor time.Duration }{
		"a minute before the start": {-time.Minute, -59 * time.Second},
		"by a clock that was ahead": {365 * 24 * time.Hour, time.Second},
	} {
		settings := testNonceConfig("", nonceStart)
		settings.Restored = nonceStart.Add(test.restored)
		g := mustOpenNonces(t, settings)
		floor := nonceStart.Add(test.floor)
		now := nonceStart.Add(time.Minute)
		if got := g.record("key", "key", "a", floor.Add(-time.Second), now, true); got != nonceBeforeFloor {
			t.Errorf("%s: a write before the floor got result %d, want %d (rejected)", name, got, nonceBeforeFloor)
		}
		if got := g.record("key", "key", "b", floor, now, true); got != nonceFresh {
			t.Errorf("%s: a write at the floor got result %d, want %d (fresh)", name, got, nonceFresh)
		}
		if got := g.Since(now); !got.Equal(floor) {
			t.Errorf("%s: requests are accepted from %v, want %v", name, got, floor)
		}
	}
}

// The access key id and the nonce are hashed together. Two requests are not replays of each other just because
// their ids and nonces concatenate to the same string.
func TestNonceBelongsToItsAccessKey(t *testing.T) {
	g := mustOpenNonces(t, testNonceConfig("", nonceStart))
	for _, parts := range [][2]string{{"ab", "c"}, {"a", "bc"}, {"ba", "c"}} {
		if got := g.record("owner", parts[0], parts[1], nonceStart, nonceStart, false); got != nonceFresh {
			t.Errorf("access key %s with nonce %s: got result %d, want %d (fresh)", parts[0], parts[1], got, nonceFresh)
		}
	}
}

// A client that could predict the hashes could fill one table, or make the nonce of another client look used.
func TestEachCacheHashesNoncesWithItsOwnKey(t *testing.T) {
	first := mustOpenNonces(t, testNonceConfig("", nonceStart))
	second := mustOpenNonces(t, testNonceConfig("", nonceStart))
	if first.hash("key", "nonce") == second.hash("key", "nonce") {
		t.Error("two new caches give a nonce the same hash, want different ones")
	}
}

// The nonces that a clean restart keeps still count against the node's limit.
func TestSavedNoncesAreCountedAfterARestart(t *testing.T) {
	settings := testNonceConfig("", nonceStart)
	settings.Process++
	g := newNonces(&settings)
	if err := g.decode(savedNonces(t)); err != nil {
		t.Fatal(err)
	}
	if got := g.Live(nonceStart); got != 3 {
		t.Errorf("%d nonces are counted, want 3", got)
	}
}

// The clock was a year ahead, and is corrected while no request arrives. The node must still lower its floor,
// because it reports the floor in its readiness check, and gets no requests until that check passes.
func TestFloorFromAWrongClockIsLoweredWithoutARequest(t *testing.T) {
	want := nonceStart.Add(NonceWindow + time.Second)
	afterWrongClock := func() *Nonces {
		g := mustOpenNonces(t, testNonceConfig("", nonceStart))
		g.droppedBefore = nonceStart.AddDate(1, 0, 0).Unix()
		return g
	}
	if got := afterWrongClock().Since(nonceStart); !got.Equal(want) {
		t.Errorf("the floor is %v, want %v", got, want)
	}

	// After a shutdown, the 15 minutes pass while the node is down.
	g := afterWrongClock()
	g.Path = filepath.Join(t.TempDir(), "nonces")
	g.Close(nonceStart)
	settings := testNonceConfig(g.Path, want)
	settings.Process++
	if got := mustOpenNonces(t, settings).Since(want); !got.Equal(want) {
		t.Errorf("after a restart, the floor is %v, want %v", got, want)
	}
}
