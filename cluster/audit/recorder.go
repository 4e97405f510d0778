package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
)

const (
	// DefaultInterval is the time between checkpoints while new records are being written.
	DefaultInterval = 5 * time.Second
	// retryInterval is the time between attempts to write to a failing disk.
	retryInterval = 250 * time.Millisecond
)

// Node is the part of *node.Node that a [Recorder] uses.
type Node interface {
	Incarnation() []byte
	MemberIDs() []string
	HandlePeerQuery(node.Topic, node.PeerQueryHandler)
	QueryPeer(ctx context.Context, id string, topic node.Topic, question []byte) ([]byte, error)
	ReadWith(ctx context.Context, o node.ReadOptions, f func(v *store.View) error) error
	Derive(crypto.Purpose) (crypto.Secret, error)
	// WithWatchdog runs a storage operation, and terminates the process if it hangs.
	WithWatchdog(name string, call func() error) error
}

// Config configures a [Recorder]. Start fills in the fields of the embedded Config that come from the node:
// Incarnation, Members, Watchdog and Key.
type Config struct {
	auditlog.Config
	Region  string
	Metrics prometheus.Registerer // nil disables metrics

	// The remaining fields are overridden only by tests.
	Interval  time.Duration // default: DefaultInterval
	Sample    *rate.Limiter // limits the records of unauthenticated requests
	UserBurst int           // default: SampleBurst
}

// Recorder writes a node's audit log, maintains it in the background, and serves searches. It is safe for concurrent
// use. The methods that record requests do nothing on a nil Recorder.
type Recorder struct {
	cfg        Config
	node       Node
	log        *auditlog.Log
	isOpen     atomic.Bool // log is set
	cachedKeys atomic.Pointer[derivedKeys]
	sampler    *sampler
	inDoubt    inDoubtWrites
	peers      peerState
	logLimiter rate.Sometimes // for logError
	diskWaits  chan struct{}  // a semaphore for awaitDisk

	stop      context.CancelFunc
	running   sync.WaitGroup
	closeOnce sync.Once
}

// derivedKeys are the audit keys that are derived from the region's keyring.
type derivedKeys struct {
	signing *auditlog.SigningKey
	digests digestKey
}

// New returns a Recorder that is not started yet. The node starts it by calling Open.
func New(cfg Config) *Recorder {
	cfg.Interval = cmp.Or(cfg.Interval, DefaultInterval)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Recorder{
		cfg:        cfg,
		diskWaits:  make(chan struct{}, maxDiskWaits),
		logLimiter: rate.Sometimes{Interval: time.Minute},
		peers:      peerState{sent: map[string]string{}},
		sampler: newSampler(
			cmp.Or(cfg.Sample, rate.NewLimiter(SampleRate, SampleBurst)),
			cmp.Or(cfg.UserBurst, SampleBurst),
		),
	}
}

// Open implements [node.Recorder].
func (r *Recorder) Open(n *node.Node) error { return r.Start(n) }

// Start opens the audit log, registers the handlers for other members, and starts the background goroutines. Only Close
// may be called before Start.
func (r *Recorder) Start(n Node) (err error) {
	cfg := r.cfg.Config
	r.node = n
	cfg.Incarnation = n.Incarnation()
	cfg.Members = n.MemberIDs
	cfg.Watchdog = n.WithWatchdog
	cfg.Key = r.signingKey
	r.log, err = auditlog.Open(cfg)
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	unresolved, err := findUnfinished(cfg.Dir)
	if err == nil && r.cfg.Metrics != nil {
		err = r.cfg.Metrics.Register(collector{r})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("audit log: %w", err), r.log.Abort())
	}
	r.isOpen.Store(true)
	r.logError(r.log.Maintain())
	r.handlePeerQuery(topicCheckpoints, r.handleCheckpoints)
	r.registerReadHandlers()
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	r.running.Go(func() { r.log.Watch(ctx) })
	r.running.Go(func() { r.checkpointLoop(ctx) })
	r.running.Go(func() { r.maintenanceLoop(ctx) })
	r.running.Go(func() {
		r.recoverUnfinished(ctx, unresolved)
		for wait.Sleep(ctx, r.cfg.Interval, nil) == nil {
			r.resolveInDoubt(ctx)
		}
	})
	return nil
}

func (r *Recorder) now() time.Time { return r.cfg.Now() }

// keys returns the audit keys, deriving them on first use. It returns nil until the node has been unsealed.
func (r *Recorder) keys() *derivedKeys {
	if k := r.cachedKeys.Load(); k != nil {
		return k
	}
	seed, errSeed := r.node.Derive(crypto.PurposeCheckpoint)
	defer seed.Wipe()
	digests, errDigests := r.node.Derive(crypto.PurposeDigest)
	if errSeed != nil || errDigests != nil {
		return nil
	}
	signing, err := auditlog.NewSigningKey(r.cfg.Region, seed)
	r.logError(err)
	if err == nil {
		r.cachedKeys.CompareAndSwap(nil, &derivedKeys{signing, digestKey(digests)})
	}
	return r.cachedKeys.Load()
}

// signingKey returns the signing key, or nil while the recorder has no keys.
func (r *Recorder) signingKey() *auditlog.SigningKey {
	if k := r.keys(); k != nil {
		return k.signing
	}
	return nil
}

// digestKey returns the key for digests, or nil while the recorder has no keys.
func (r *Recorder) digestKey() *digestKey {
	if k := r.keys(); k != nil {
		return &k.digests
	}
	return nil
}

// logError logs an error that has no caller to return to, at most once per minute. It ignores nil and ErrClosed.
func (r *Recorder) logError(err error) {
	if err != nil && !errors.Is(err, auditlog.ErrClosed) {
		r.logLimiter.Do(func() {
			r.cfg.Logger.Warn("Audit log maintenance failed.",
				"event", "audit_upkeep_failed", "error", err.Error())
		})
	}
}

// checkpointLoop publishes a checkpoint at every interval until ctx is done. It waits for the node to be unsealed, and
// then contacts the other members before it signs, because their checkpoints reveal whether this disk was rolled back.
func (r *Recorder) checkpointLoop(ctx context.Context) {
	backoff := wait.Backoff{Min: r.cfg.Interval / 100, Max: r.cfg.Interval}
	for r.keys() == nil && backoff.Wait(ctx) {
		r.logError(r.checkpoint()) // without a key, this only syncs
	}
	r.exchangeCheckpoints(ctx)
	for ctx.Err() == nil {
		r.Publish(ctx)
		_ = wait.Sleep(ctx, r.cfg.Interval, nil) // the loop condition checks ctx
	}
}

// checkpoint writes the counts of the requests that got no record, and then syncs and signs the log.
func (r *Recorder) checkpoint() error { return errors.Join(r.writeSampledCounts(), r.log.Checkpoint()) }

// maintenanceLoop maintains and trims the log until ctx is done. It has its own goroutine, so that compression and
// checkpoints do not delay each other.
func (r *Recorder) maintenanceLoop(ctx context.Context) {
	var lastTrim time.Time
	for pause := r.cfg.Interval; wait.Sleep(ctx, pause, r.log.MaintenanceDue()) == nil; {
		r.logError(r.log.Maintain())
		pause = r.cfg.Interval
		if r.log.Stats(auditlog.Uses).Failing || r.log.Stats(auditlog.Changes).Failing {
			pause = min(pause, retryInterval)
		}
		if time.Since(lastTrim) >= r.cfg.Interval && r.keys() != nil {
			r.logError(r.log.Trim(r.retentionTime(ctx)))
			lastTrim = time.Now()
		}
	}
}

// retentionTime returns the time against which retention is measured: the earlier of the local clock and the timestamp
// of the region's last write. This keeps one clock that jumps ahead from deleting years of changes. It returns the zero
// time if the node has no lease.
func (r *Recorder) retentionTime(ctx context.Context) (agreed time.Time) {
	// If the node has no lease, the time stays zero, and nothing expires.
	_ = r.node.ReadWith(ctx, node.ReadOptions{AtOnce: true}, func(v *store.View) error {
		agreed = v.LastTimestamp()
		return nil
	})
	if now := r.now(); now.Before(agreed) {
		return now
	}
	return agreed
}

// Err returns the audit log failure because of which requests must be rejected, or nil.
func (r *Recorder) Err() error {
	if r == nil {
		return nil
	}
	return r.log.Err()
}

// Publish signs checkpoints for the new records and sends them to the other members, waiting up to peerTimeout for
// them. While the node is sealed, it only syncs. Errors are only logged.
func (r *Recorder) Publish(ctx context.Context) {
	if r != nil {
		r.logError(r.checkpoint())
		r.exchangeCheckpoints(ctx)
	}
}

// Close stops the background work, and signs and closes the log. Call it after the node has stopped proposing commands.
func (r *Recorder) Close() error {
	return r.shutdown(func() error { return errors.Join(r.writeSampledCounts(), r.log.Close()) })
}

// Abort stops the background work and closes the log as a crash would.
func (r *Recorder) Abort() error { return r.shutdown(func() error { return r.log.Abort() }) }

// shutdown stops the goroutines and then calls closeLog, only once. It does nothing if the Recorder was not started.
func (r *Recorder) shutdown(closeLog func() error) (err error) {
	if r == nil || r.stop == nil {
		return nil
	}
	r.closeOnce.Do(func() {
		r.stop()
		r.running.Wait()
		err = closeLog()
	})
	return err
}
