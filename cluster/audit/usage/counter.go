package usage

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"meridian/cluster"
	"meridian/cluster/wait"
	"meridian/crypto"
	"meridian/store"
)

const (
	// Days is for how many days before the present one it is known who has used a key.
	Days = 30
	// SaveInterval is the most that a kill loses.
	SaveInterval = time.Minute
	// MaxUnsaved bounds the counts that wait for a save. Half of it brings the save forward.
	MaxUnsaved = 100_000
)

// State is the region's, as a node sees it.
type State interface {
	ReadWith(ctx context.Context, o cluster.ReadOptions, f func(v *store.View) error) error
}

// Config says where a node keeps its counts.
type Config struct {
	Path    string // empty: they are forgotten at a stop
	Process uint64 // counts the processes of the node
	First   bool   // it has never served before
	State   State
	Now     func() time.Time
	Logger  *slog.Logger
}

// slot is what is counted apart.
type slot struct {
	key     crypto.KeyID
	version crypto.VersionID
	who     string
	day     uint32
}

// tally is how often something was used, and when last, in Unix seconds.
type tally struct {
	calls uint64
	last  int64
}

func (t tally) plus(u tally) tally { return tally{t.calls + u.calls, max(t.last, u.last)} }

type counts map[slot]tally

// add is false if there is no room.
func (c counts) add(s slot, t tally) bool {
	had, known := c[s]
	if !known && len(c) >= MaxUnsaved {
		return false
	}
	c[s] = had.plus(t)
	return true
}

func dayOf(t time.Time) uint32 { return uint32(max(t.Unix(), 0) / (24 * 60 * 60)) }

// firstDay is the oldest that is kept.
func firstDay(now time.Time) uint32 { return max(dayOf(now), Days) - Days }

// Counter counts the uses of keys on one node.
type Counter struct {
	cfg Config

	mu      sync.Mutex // all that a request waits for
	fresh   counts
	dropped bool

	turn    chan struct{} // who has put something in owns what follows, and the file
	spare   counts        // empty, to take the place of fresh
	unsaved counts
	head    head
	onDisk  *head  // nil: there is no file yet
	swept   []byte // where the search for destroyed versions goes on

	crowded chan struct{}
	stop    func()
}

// Open goes on from the file, or without it. Close ends it.
func Open(cfg Config) *Counter {
	c := &Counter{cfg: cfg, fresh: counts{}, spare: counts{}, unsaved: counts{}, turn: make(chan struct{}, 1), crowded: make(chan struct{}, 1), stop: func() {}}
	if cfg.Path != "" {
		c.complain(c.load())
	}
	if first := cfg.First && c.onDisk == nil; !first && (c.head.closedBy == 0 || c.head.closedBy+1 != cfg.Process) {
		c.noteGap()
	}
	c.head.closedBy = 0
	if cfg.Path != "" {
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			for wait.Sleep(ctx, SaveInterval, c.crowded) == nil {
				c.complain(c.tend(ctx))
			}
		})
		c.stop = sync.OnceFunc(func() {
			cancel()
			running.Wait()
			c.complain(c.inTurn(context.Background(), func() error { c.head.closedBy = cfg.Process; return c.save() }))
		})
	}
	return c
}

// Close saves, and so tells the next process that nothing is missing.
func (c *Counter) Close() { c.stop() }

// Count notes calls, or rows of a batch, that have succeeded. It keeps who.
func (c *Counter) Count(key crypto.KeyID, version crypto.VersionID, who string, calls int, at time.Time) {
	s := slot{key, version, who, dayOf(at)}
	c.mu.Lock()
	c.dropped = !c.fresh.add(s, tally{uint64(calls), at.Unix()}) || c.dropped
	crowded := len(c.fresh) == MaxUnsaved/2
	c.mu.Unlock()
	if crowded {
		wait.Signal(c.crowded)
	}
}

// inTurn runs f when all that was counted is in unsaved, or in the file.
func (c *Counter) inTurn(ctx context.Context, f func() error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	c.mu.Lock()
	c.fresh, c.spare = c.spare, c.fresh
	dropped := c.dropped
	c.dropped = false
	c.mu.Unlock()
	for s, t := range c.spare {
		dropped = !c.unsaved.add(s, t) || dropped
	}
	clear(c.spare)
	if dropped {
		c.noteGap()
	}
	return f()
}

func (c *Counter) noteGap() { c.head.since = max(c.head.since, c.cfg.Now().UnixMilli()) }

func (c *Counter) complain(err error) {
	if err != nil {
		c.cfg.Logger.Warn("Who has used which key may be forgotten.", "event", "usage_not_kept", "error", err.Error())
	}
}

// tend is the work of each minute. What needs the state is left to the next time if the node has no lease.
func (c *Counter) tend(ctx context.Context) error {
	return c.inTurn(ctx, func() error {
		var old outdated
		var removed uint64
		some, err := c.nextSample()
		unread := c.cfg.State.ReadWith(ctx, cluster.ReadOptions{AtOnce: true}, func(v *store.View) (err error) {
			old, err = some.outdated(v, c.cfg.Now())
			if err == nil {
				removed, err = countRemoved(v)
			}
			return err
		})
		if unread == nil {
			c.noteRemoved(removed)
			err = errors.Join(err, c.forget(old))
		}
		return errors.Join(err, c.save())
	})
}

// noteRemoved keeps a time by which the removed nodes had left with their counts: the roster has none.
func (c *Counter) noteRemoved(n uint64) {
	if n != c.head.removed {
		c.head.removed, c.head.left = n, c.cfg.Now().UnixMilli()
	}
}
