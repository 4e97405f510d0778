package api

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"
	"sync"
	"time"
)

// nonceGuard remembers which nonces each access key has used, until the requests that carried them are out of the time
// window. It never forgets one early: when it is full, requests are refused.
//
// A nonce is looked up by a keyed 64-bit hash, whatever the time of its request: two different ones are taken for one
// with a chance of n/2^64 for n live ones. The hashes are spread over many small tables, so that no request waits for a
// large one to be made anew.
//
// What it may have forgotten nevertheless, it refuses by the date of the request: see floor.
type nonceGuard struct {
	nonceConfig
	hashKey [16]byte

	// elapsed is how long ago the guard was opened. The clock may have been set since.
	elapsed func(now time.Time) time.Duration

	mu      sync.Mutex
	closed  bool
	lost    bool  // nonces from before the guard was opened are not known
	dropped int64 // Unix seconds: nonces of requests dated before are dropped
	tables  [1 << nonceTableBits]nonceTable
	all     nonceCount
	keys    map[string]*nonceCount // since the start of the process
}

const (
	nonceTableBits = 12
	windowSeconds  = int64(NonceWindow / time.Second)
)

type nonceConfig struct {
	path          string // where nonces are kept between a clean stop and the next start; empty: nowhere
	process       uint64 // counts the processes of the node
	first         bool   // the node never served before
	restored      time.Time
	perKey, total int
	now           func() time.Time
	logger        *slog.Logger
}

func newNonceGuard(cfg *nonceConfig) *nonceGuard {
	opened := cfg.now()
	g := &nonceGuard{
		nonceConfig: *cfg, keys: make(map[string]*nonceCount),
		elapsed: func(now time.Time) time.Duration { return now.Sub(opened) }, // by the monotonic clock
	}
	_, _ = rand.Read(g.hashKey[:]) // never fails
	return g
}

// openNonces takes over what a process that stopped cleanly has left. Its file is gone before the first request: nobody
// can find it once it is out of date.
func openNonces(cfg nonceConfig) (*nonceGuard, error) {
	g := newNonceGuard(&cfg)
	if cfg.path == "" {
		return g, nil
	}
	data, err := os.ReadFile(cfg.path)
	if err == nil {
		err = g.decode(data)
	}
	if err != nil {
		g = newNonceGuard(&cfg) // without what was read until then
		if g.lost = !cfg.first; g.lost {
			cfg.logger.Warn("the last process left no nonces: reads and crypto requests dated before this start are refused",
				slog.String("event", "api.nonces_lost"), slog.String("error", err.Error()))
		}
	}
	if err := removeDurably(cfg.path, g.olderPath()); err != nil {
		return nil, fmt.Errorf("api: nonces of the last process: %w", err)
	}
	return g, nil
}

// nonceVerdict is what the guard says to a nonce.
type nonceVerdict uint8

const (
	nonceFresh     nonceVerdict = iota // not seen before, and taken now
	nonceUsed                          // seen before
	nonceForgotten                     // dated before the floor: it may have been seen
	nonceKeyFull                       // the access key has as many as it may
	nonceFull                          // the node has
	nonceClosed                        // the node is stopping
)

// use judges the nonce of a request dated stamp, and takes it if it is fresh. The floor is not for writes: their nonces
// are in the state of the region too, which outlives every process.
func (g *nonceGuard) use(accessKeyID, nonce string, stamp, now time.Time, write bool) nonceVerdict {
	hash := g.hash(accessKeyID, nonce)
	date, at := stamp.Unix(), now.Unix()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.followClock(at)
	table := &g.tables[hash>>(64-nonceTableBits)]
	switch {
	case g.closed:
		return nonceClosed
	case table.has(hash, at):
		return nonceUsed
	case !write && date < g.floor(now), date < g.regionFloor(now):
		return nonceForgotten
	case g.all.live(at) >= g.total:
		return nonceFull
	}
	key := g.key(accessKeyID)
	if key.live(at) >= g.perKey {
		return nonceKeyFull
	}
	if table.full() && table.renew(at) {
		g.dropped = max(g.dropped, at-windowSeconds)
	}
	end := date + windowSeconds
	table.add(newNonceSlot(hash, end))
	key.add(end)
	if g.all.add(end) {
		maps.DeleteFunc(g.keys, func(_ string, k *nonceCount) bool { return k.live(at) == 0 })
	}
	return nonceFresh
}

// floor is the date, in Unix seconds, before which nonces may be forgotten.
//
// After a stop that was not clean it is the second after the start, for a date has no fractions: by the present clock,
// which may have been set since. And what was dropped as over must not be good again when the clock goes back.
func (g *nonceGuard) floor(now time.Time) int64 {
	if !g.lost {
		return g.dropped
	}
	return max(g.dropped, now.Add(-g.elapsed(now)).Unix()+1)
}

// regionFloor is the floor of writes too: the second after a restore. That was before this start, whatever its clock said.
func (g *nonceGuard) regionFloor(now time.Time) int64 {
	if g.restored.IsZero() {
		return 0
	}
	return min(g.restored.Unix(), now.Add(-g.elapsed(now)).Unix()) + 1
}

// followClock takes back a floor that is beyond every request which can come now. It is of a clock that was wrong, maybe by a
// year: then only what can have been taken until now is refused, which is over in a quarter of an hour.
func (g *nonceGuard) followClock(now int64) {
	if limit := now + windowSeconds + 1; g.dropped > limit {
		g.dropped = limit
		g.logger.Error("the clock went far back, and nonces may be lost: reads and crypto requests dated before the floor are refused",
			slog.String("event", "api.nonces_clock"), slog.Time("floor", time.Unix(limit, 0).UTC()))
	}
}

// since returns the date from which on requests are not refused as forgotten.
func (g *nonceGuard) since(now time.Time) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.followClock(now.Unix())
	return time.Unix(max(g.floor(now), g.regionFloor(now)), 0).UTC()
}

// key returns the counts of an access key.
func (g *nonceGuard) key(accessKeyID string) *nonceCount {
	k, ok := g.keys[accessKeyID]
	if !ok {
		k = new(nonceCount)
		g.keys[strings.Clone(accessKeyID)] = k
	}
	return k
}

// hash is keyed, so that nobody can choose nonces that crowd one place.
func (g *nonceGuard) hash(accessKeyID, nonce string) uint64 {
	var room [16 + 1 + 128 + maxNonceBytes]byte
	text := append(room[:0], g.hashKey[:]...)
	text = append(text, byte(len(accessKeyID)))
	text = append(text, accessKeyID...)
	text = append(text, nonce...)
	sum := sha256.Sum256(text)
	return binary.LittleEndian.Uint64(sum[:])
}

// live counts the nonces in memory that are not over.
func (g *nonceGuard) live(now time.Time) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.all.live(now.Unix())
}

// close ends the granting of nonces and writes them down for the next process. Without them that refuses more, and is
// as safe. With older it may be one of the first release, which gets a file of its own kind beside them.
func (g *nonceGuard) close(now time.Time, older bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.closed = true
	g.followClock(now.Unix())
	if g.path == "" {
		return
	}
	err := replaceDurably(g.path, func(file *os.File) error { return g.encode(file, now) })
	if older {
		err = errors.Join(err, g.saveForOlder(now))
	}
	if err != nil {
		g.logger.Warn("nonces cannot be written: the next start will refuse reads and crypto requests dated before it",
			slog.String("event", "api.nonces_unsaved"), slog.String("error", err.Error()))
	}
}
