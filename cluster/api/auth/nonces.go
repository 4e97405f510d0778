package auth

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

	"meridian/cluster/api/wire"
	"meridian/cluster/share"
)

// Nonces remembers which nonces each access key has used, until the requests that carried them are out of the time
// window. It never forgets one early: when it is nearly full, who holds most is refused.
//
// A nonce is looked up by a keyed 64-bit hash, whatever the time of its request: two different ones are taken for one
// with a chance of n/2^64 for n live ones. The hashes are spread over many small tables, so that no request waits for a
// large one to be made anew.
//
// What it may have forgotten nevertheless, it refuses by the date of the request: see floor.
type Nonces struct {
	NonceConfig
	hashKey [16]byte

	// elapsed is how long ago the guard was opened. The clock may have been set since.
	elapsed func(now time.Time) time.Duration

	mu      sync.Mutex
	closed  bool
	lost    bool  // nonces from before the guard was opened are not known
	dropped int64 // Unix seconds: nonces of requests dated before are dropped
	tables  [1 << nonceTableBits]nonceTable
	all     nonceCount
	keys    map[string]*nonceCount // Since the start of the process
}

const (
	nonceTableBits = 12
	windowSeconds  = int64(NonceWindow / time.Second)
)

// NonceConfig says how many nonces a node keeps, and where.
type NonceConfig struct {
	Path          string // where nonces are kept between a clean stop and the next start; empty: nowhere
	Process       uint64 // counts the processes of the node
	First         bool   // the node never served before
	Restored      time.Time
	PerKey, Total int
	Now           func() time.Time
	Logger        *slog.Logger
}

func newNonces(cfg *NonceConfig) *Nonces {
	opened := cfg.Now()
	g := &Nonces{
		NonceConfig: *cfg, keys: make(map[string]*nonceCount),
		elapsed: func(now time.Time) time.Duration { return now.Sub(opened) }, // by the monotonic clock
	}
	_, _ = rand.Read(g.hashKey[:]) // never fails
	return g
}

// OpenNonces takes over what a process that stopped cleanly has left. Its file is gone before the first request: nobody
// can find it once it is out of date.
func OpenNonces(cfg NonceConfig) (*Nonces, error) {
	g := newNonces(&cfg)
	if cfg.Path == "" {
		return g, nil
	}
	data, err := os.ReadFile(cfg.Path)
	if err == nil {
		err = g.decode(data)
	}
	if err != nil {
		g = newNonces(&cfg) // without what was read until then
		g.lost = !cfg.First
		if g.lost {
			cfg.Logger.Warn("the last process left no nonces: reads and crypto requests dated before this start are refused",
				slog.String("event", "api.nonces_lost"), slog.String("error", err.Error()))
		}
	}
	if err := removeDurably(cfg.Path, g.olderPath()); err != nil {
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
	nonceFull                          // the node has too few left for one that has so many
	nonceClosed                        // the node is stopping
)

// use judges the nonce of a request dated stamp, and takes it if it is fresh. The floor is not for writes: their nonces
// are in the state of the region too, which outlives every process.
func (g *Nonces) use(owner, accessKeyID, nonce string, stamp, now time.Time, write bool) nonceVerdict {
	hash := g.hash(accessKeyID, nonce)
	date := stamp.Unix()
	at := now.Unix()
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
	}
	key := g.key(owner)
	switch held := key.live(at); {
	case !share.Admits(g.Total, g.all.live(at), held, 1):
		return nonceFull
	case held >= g.PerKey:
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
func (g *Nonces) floor(now time.Time) int64 {
	if !g.lost {
		return g.dropped
	}
	return max(g.dropped, now.Add(-g.elapsed(now)).Unix()+1)
}

// regionFloor is the floor of writes too: the second after a restore. That was before this start, whatever its clock said.
func (g *Nonces) regionFloor(now time.Time) int64 {
	if g.Restored.IsZero() {
		return 0
	}
	return min(g.Restored.Unix(), now.Add(-g.elapsed(now)).Unix()) + 1
}

// followClock takes back a floor that is beyond every request which can come now. It is of a clock that was wrong, maybe by a
// year: then only what can have been taken until now is refused, which is over in a quarter of an hour.
func (g *Nonces) followClock(now int64) {
	if limit := now + windowSeconds + 1; g.dropped > limit {
		g.dropped = limit
		g.Logger.Error("the clock went far back, and nonces may be lost: reads and crypto requests dated before the floor are refused",
			slog.String("event", "api.nonces_clock"), slog.Time("floor", time.Unix(limit, 0).UTC()))
	}
}

// Since returns the date from which on requests are not refused as forgotten.
func (g *Nonces) Since(now time.Time) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.followClock(now.Unix())
	return time.Unix(max(g.floor(now), g.regionFloor(now)), 0).UTC()
}

// key returns the counts of an access key.
func (g *Nonces) key(accessKeyID string) *nonceCount {
	k, ok := g.keys[accessKeyID]
	if !ok {
		k = new(nonceCount)
		g.keys[strings.Clone(accessKeyID)] = k
	}
	return k
}

// hash is keyed, so that nobody can choose nonces that crowd one place.
func (g *Nonces) hash(accessKeyID, nonce string) uint64 {
	var room [16 + 1 + 128 + wire.MaxNonceBytes]byte
	text := append(room[:0], g.hashKey[:]...)
	text = append(text, byte(len(accessKeyID)))
	text = append(text, accessKeyID...)
	text = append(text, nonce...)
	sum := sha256.Sum256(text)
	return binary.LittleEndian.Uint64(sum[:])
}

// Live counts the nonces in memory that are not over.
func (g *Nonces) Live(now time.Time) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.all.live(now.Unix())
}

// Close ends the granting of nonces and writes them down for the next process. Without them that refuses more, and is
// as safe. With older it may be one of the first release, which gets a file of its own kind beside them.
func (g *Nonces) Close(now time.Time, older bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.closed = true
	g.followClock(now.Unix())
	if g.Path == "" {
		return
	}
	err := replaceDurably(g.Path, func(file *os.File) error { return g.encode(file, now) })
	if older {
		err = errors.Join(err, g.saveForOlder(now))
	}
	if err != nil {
		g.Logger.Warn("nonces cannot be written: the next start will refuse reads and crypto requests dated before it",
			slog.String("event", "api.nonces_unsaved"), slog.String("error", err.Error()))
	}
}
