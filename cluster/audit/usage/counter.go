package usage

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
)

const (
	// Days is the number of days before today for which uses are kept by principal.
	Days = 30
	// SaveInterval is the time between saves, and so the most that a crash loses.
	SaveInterval = time.Minute
	// MaxUnsaved is the maximum number of counters that wait for a save. Reaching half of it triggers an early save.
	MaxUnsaved = 100_000
)

// State gives read access to the region's replicated state.
type State interface {
	ReadWith(ctx context.Context, o node.ReadOptions, f func(v *store.View) error) error
}

// Config configures a [Counter].
type Config struct {
	Path    string // the file; if empty, counts are kept only in memory
	Process uint64 // sequence number of this start of the node
	First   bool   // the node has never served before, so no uses are missing
	State   State
	Now     func() time.Time
	Logger  *slog.Logger
}

// counterKey identifies one counter: the uses of a key version by a principal on a day.
type counterKey struct {
	key     crypto.KeyID
	version crypto.VersionID
	who     string
	day     uint32
}

// useStats is a number of calls and the time of the last one, in Unix seconds.
type useStats struct {
	calls uint64
	last  int64
}

// plus adds the calls and keeps the later time.
func (t useStats) plus(u useStats) useStats { return useStats{t.calls + u.calls, max(t.last, u.last)} }

type statsByCounter map[counterKey]useStats

// add adds t to a counter. It returns false if the counter is new and MaxUnsaved is reached.
func (c statsByCounter) add(s counterKey, t useStats) bool {
	previous, known := c[s]
	if !known && len(c) >= MaxUnsaved {
		return false
	}
	c[s] = previous.plus(t)
	return true
}

func dayOf(t time.Time) uint32 { return uint32(max(t.Unix(), 0) / (24 * 60 * 60)) }

// oldestKeptDay returns the oldest day whose uses are still kept.
func oldestKeptDay(now time.Time) uint32 { return max(dayOf(now), Days) - Days }

// Counter counts the uses of keys on one node. It is safe for concurrent use.
type Counter struct {
	cfg Config

	mu      sync.Mutex     // guards active and dropped; the only lock that requests take
	active  statsByCounter // receives new counts
	dropped bool           // a count was lost because active was full

	semaphore   chan struct{}  // held by runExclusive; guards the fields below and the file
	spare       statsByCounter // an empty map to swap with active
	unsaved     statsByCounter
	meta        metadata
	savedMeta   *metadata // the metadata in the file; nil if there is no file
	lastCommit  int       // the latest transaction that the file is known to have
	failedStep  *saveStep // see resolveFailedStep
	sweepCursor []byte    // the version at which the search for destroyed versions continues

	saveEarly chan struct{}
	stop      func()
}

// Open loads the file, if it is usable, and starts verifying and saving it in the background. A corrupt file is
// deleted, and errors are only logged. If cfg.Path is empty, nothing is loaded or saved.
// The caller must call Close.
func Open(cfg Config) *Counter {
	c := &Counter{
		cfg:       cfg,
		active:    statsByCounter{},
		spare:     statsByCounter{},
		unsaved:   statsByCounter{},
		semaphore: make(chan struct{}, 1),
		saveEarly: make(chan struct{}, 1),
		stop:      func() {},
	}
	if cfg.Path != "" {
		c.logError(c.load())
	}
	isFirstStart := cfg.First && c.savedMeta == nil
	closedByPreviousProcess := c.meta.closedBy != 0 && c.meta.closedBy+1 == cfg.Process
	if !isFirstStart && !closedByPreviousProcess {
		c.markGap()
	}
	c.meta.closedBy = 0
	if cfg.Path != "" {
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		if c.savedMeta != nil {
			running.Go(func() { c.logError(c.verify(ctx)) })
		}
		running.Go(func() {
			for wait.Sleep(ctx, SaveInterval, c.saveEarly) == nil {
				c.logError(c.maintain(ctx))
			}
		})
		c.stop = sync.OnceFunc(func() {
			cancel()
			running.Wait()
			c.logError(c.runExclusive(context.Background(), func() error {
				c.meta.closedBy = cfg.Process
				return c.save()
			}))
		})
	}
	return c
}

// Close saves the counts and marks the file as cleanly closed, which tells the next process that no use is missing.
func (c *Counter) Close() { c.stop() }

// Count records successful calls, or successful rows of a batch. It retains who, so that string must not alias a
// request's buffer. If MaxUnsaved counters are already waiting, a new one is dropped, and later reports show a gap.
func (c *Counter) Count(key crypto.KeyID, version crypto.VersionID, who string, calls int, at time.Time) {
	s := counterKey{key, version, who, dayOf(at)}
	c.mu.Lock()
	c.dropped = !c.active.add(s, useStats{uint64(calls), at.Unix()}) || c.dropped
	halfFull := len(c.active) == MaxUnsaved/2
	c.mu.Unlock()
	if halfFull {
		wait.Signal(c.saveEarly)
	}
}

// runExclusive runs f with exclusive access to the file and the unsaved counts. It first moves the active counts to
// unsaved, so that f sees everything counted so far.
func (c *Counter) runExclusive(ctx context.Context, f func() error) error {
	select {
	case c.semaphore <- struct{}{}:
		defer func() { <-c.semaphore }()
	case <-ctx.Done():
		return ctx.Err()
	}
	c.mu.Lock()
	c.active, c.spare = c.spare, c.active
	dropped := c.dropped
	c.dropped = false
	c.mu.Unlock()
	for s, t := range c.spare {
		dropped = !c.unsaved.add(s, t) || dropped
	}
	clear(c.spare)
	if dropped {
		c.markGap()
	}
	return f()
}

// markGap records that uses before now may be missing.
func (c *Counter) markGap() { c.meta.since = max(c.meta.since, c.cfg.Now().UnixMilli()) }

// logError warns that usage statistics may be lost, unless err is nil.
func (c *Counter) logError(err error) {
	if err != nil {
		c.cfg.Logger.Warn("Key usage statistics may be lost.",
			"event", "usage_not_kept", "error", err.Error())
	}
}

// maintain deletes the expired entries of one sweepBatch and saves the counts. If the node has no lease, it cannot read
// the state, and only saves.
func (c *Counter) maintain(ctx context.Context) error {
	var expired expiredEntries
	err := c.runExclusive(ctx, func() error {
		var removed uint64
		batch, err := c.nextSweepBatch()
		readErr := c.cfg.State.ReadWith(ctx, node.ReadOptions{AtOnce: true}, func(v *store.View) (err error) {
			expired, err = batch.findExpired(v, c.cfg.Now())
			if err == nil {
				removed, err = countRemovedNodes(v)
			}
			return err
		})
		if readErr == nil {
			c.observeRemovedNodes(removed)
			err = errors.Join(err, c.deleteVersions(expired.versions))
		}
		return errors.Join(err, c.save())
	})
	if expired.day == nil {
		return err
	}
	return errors.Join(err, c.deleteDay(ctx, expired.day))
}

// observeRemovedNodes notes the current time if the number of removed nodes has changed. A removed node takes its
// counts with it, and the stored membership does not say when it was removed.
func (c *Counter) observeRemovedNodes(n uint64) {
	if n != c.meta.removedNodes {
		c.meta.removedNodes = n
		c.meta.removedAt = c.cfg.Now().UnixMilli()
	}
}
