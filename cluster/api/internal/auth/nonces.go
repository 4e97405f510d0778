package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/store/durable"
)

// Nonces is a node's replay cache. It remembers the nonces that each access key has used until their requests'
// timestamps leave NonceWindow. It never evicts a nonce early: when it is nearly full, it throttles the owners that
// hold the most. It is safe for concurrent use.
//
// A nonce is stored as a keyed 64-bit hash that does not depend on the request's timestamp. With n live nonces, a new
// one is mistaken for a replay with probability n/2^64. The hashes are spread over many small tables, so that no
// request waits for a large table to be rebuilt.
//
// Nonces can still be lost, through a crash or a clock change. Requests that may be affected are rejected by their
// timestamp: see floor.
type Nonces struct {
	NonceConfig
	hashKey [16]byte

	// elapsed returns the time since OpenNonces, unaffected by changes of the wall clock.
	elapsed func(now time.Time) time.Duration

	mu            sync.Mutex
	closed        bool
	lost          bool  // the previous process's nonces are unknown
	droppedBefore int64 // nonces of requests dated before this Unix second may have been dropped
	tables        [1 << nonceTableBits]nonceTable
	total         nonceCount
	byOwner       map[string]*nonceCount // counts only the nonces recorded by this process
}

const (
	nonceTableBits = 12
	windowSeconds  = int64(NonceWindow / time.Second)
)

// NonceConfig says how many nonces a node keeps, and where it saves them.
type NonceConfig struct {
	Path          string    // the file that holds the nonces from a clean shutdown to the next start; optional
	Process       uint64    // the sequence number of this process among the node's starts
	First         bool      // the node has never served a request, so a missing file loses nothing
	Restored      time.Time // when a restore lost the nonces of the region's latest writes, or zero
	PerKey, Total int       // limits on live nonces, for each owner of access keys and for the node
	Now           func() time.Time
	Logger        *slog.Logger
}

func newNonces(cfg *NonceConfig) *Nonces {
	opened := cfg.Now()
	g := &Nonces{
		NonceConfig: *cfg, byOwner: make(map[string]*nonceCount),
		elapsed: func(now time.Time) time.Duration { return now.Sub(opened) }, // uses the monotonic clock
	}
	_, _ = rand.Read(g.hashKey[:]) // never fails
	return g
}

// OpenNonces returns a replay cache with the nonces that the previous process saved at a clean shutdown. It removes the
// file before any request is served, so that no later process can load an outdated one. A missing or corrupt file is
// not an error: unless cfg.First is set, it raises the floor to the start of this process. Without cfg.Path the cache
// starts empty, and does not protect against replays from before the start.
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
		g = newNonces(&cfg) // discard a partially loaded state
		g.lost = !cfg.First
		if g.lost {
			cfg.Logger.Warn(
				"the previous process saved no nonces: read and crypto requests dated before this start are rejected",
				slog.String("event", "api.nonces_lost"), slog.String("error", err.Error()))
		}
	}
	leftover := filepath.Join(filepath.Dir(cfg.Path), "nonces") // the file of 0.1.0, in a format of its own
	if err := removeDurably(cfg.Path, leftover); err != nil {
		return nil, fmt.Errorf("api: nonces of the previous process: %w", err)
	}
	return g, nil
}

// nonceResult is the outcome of recording a nonce.
type nonceResult uint8

const (
	nonceFresh       nonceResult = iota // not seen before, and now recorded
	nonceUsed                           // a replay
	nonceBeforeFloor                    // dated before the floor, so possibly a replay
	nonceOwnerFull                      // the owner has reached the limit PerKey
	nonceNodeFull                       // the node is nearly full, and the owner already has its share
	nonceClosed                         // the node is shutting down
)

// record checks a request's nonce and stores it if it is fresh. Writes are exempt from floor, because their nonces are
// also in the replicated state, which survives restarts. restoreFloor applies to all requests.
func (g *Nonces) record(owner, accessKeyID, nonce string, timestamp, now time.Time, write bool) nonceResult {
	hash := g.hash(accessKeyID, nonce)
	requestSeconds := timestamp.Unix()
	nowSeconds := now.Unix()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clampFloor(nowSeconds)
	table := &g.tables[hash>>(64-nonceTableBits)]
	switch {
	case g.closed:
		return nonceClosed
	case table.has(hash, nowSeconds):
		return nonceUsed
	case !write && requestSeconds < g.floor(now), requestSeconds < g.restoreFloor(now):
		return nonceBeforeFloor
	}
	ownerCount := g.countFor(owner)
	if result := g.checkLimits(ownerCount, nowSeconds); result != nonceFresh {
		return result
	}
	if table.isFull() && table.rebuild(nowSeconds) {
		g.droppedBefore = max(g.droppedBefore, nowSeconds-windowSeconds)
	}
	expiry := requestSeconds + windowSeconds
	table.add(newNonceSlot(hash, expiry))
	ownerCount.add(expiry)
	// Once per epoch, drop the counters of owners that have no live nonces.
	if g.total.add(expiry) {
		maps.DeleteFunc(g.byOwner, func(_ string, k *nonceCount) bool { return k.live(nowSeconds) == 0 })
	}
	return nonceFresh
}

// floor returns the request timestamp, in Unix seconds, before which this process may not know all used nonces. g.mu
// must be held.
//
// The floor covers nonces that were dropped as expired, which must not become valid again if the clock is set back.
// After an unclean shutdown, it is also at least the second after this process started, because timestamps have no
// fractions. That start time is computed from the current clock, which may have been set since.
func (g *Nonces) floor(now time.Time) int64 {
	if !g.lost {
		return g.droppedBefore
	}
	return max(g.droppedBefore, now.Add(-g.elapsed(now)).Unix()+1)
}

// restoreFloor returns the second after the region was restored, or zero. It applies to writes too. The restore
// happened before this process started, so a later recorded time came from a wrong clock and is capped.
func (g *Nonces) restoreFloor(now time.Time) int64 {
	if g.Restored.IsZero() {
		return 0
	}
	return min(g.Restored.Unix(), now.Add(-g.elapsed(now)).Unix()) + 1
}

// clampFloor lowers a floor that is later than any timestamp the node could accept now. Such a floor was set while the
// clock was wrong, possibly by a year. The new floor rejects only the timestamps that are acceptable at this moment, so
// service resumes within 15 minutes. g.mu must be held.
func (g *Nonces) clampFloor(now int64) {
	if limit := now + windowSeconds + 1; g.droppedBefore > limit {
		g.droppedBefore = limit
		g.Logger.Error("the clock jumped far back and nonces may be lost: read and crypto requests dated before the "+
			"floor time are rejected",
			slog.String("event", "api.nonces_clock"), slog.Time("floor", time.Unix(limit, 0).UTC()))
	}
}

// Since returns the earliest timestamp with which a read or cryptographic request is not rejected as a possible replay.
// A write may be dated earlier. Without a floor, the result is the Unix epoch, not the zero time.
func (g *Nonces) Since(now time.Time) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clampFloor(now.Unix())
	return time.Unix(max(g.floor(now), g.restoreFloor(now)), 0).UTC()
}

// countFor returns the nonce counter of an owner, creating it if necessary. g.mu must be held.
func (g *Nonces) countFor(owner string) *nonceCount {
	k, ok := g.byOwner[owner]
	if !ok {
		k = new(nonceCount)
		g.byOwner[strings.Clone(owner)] = k
	}
	return k
}

// hash returns the 64-bit hash of an access key's nonce. It is keyed, so that a client cannot choose nonces that
// collide in one table.
func (g *Nonces) hash(accessKeyID, nonce string) uint64 {
	var buf [16 + 1 + 128 + wire.MaxNonceBytes]byte
	text := append(buf[:0], g.hashKey[:]...)
	text = append(text, byte(len(accessKeyID)))
	text = append(text, accessKeyID...)
	text = append(text, nonce...)
	sum := sha256.Sum256(text)
	return binary.LittleEndian.Uint64(sum[:])
}

// Live returns the approximate number of unexpired nonces.
func (g *Nonces) Live(now time.Time) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.total.live(now.Unix())
}

// Close makes Use fail from now on and saves the nonces for the next process. A failure to save is only logged: the
// next process then rejects more requests, but is equally safe.
func (g *Nonces) Close(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	g.closed = true
	g.clampFloor(now.Unix())
	if g.Path == "" {
		return
	}
	err := durable.StreamSecret(g.Path, func(w io.Writer) error { return g.encode(w, now) })
	if err != nil {
		g.Logger.Warn("cannot save nonces: after the next start, read and crypto requests dated before that start will be rejected",
			slog.String("event", "api.nonces_unsaved"), slog.String("error", err.Error()))
	}
}
