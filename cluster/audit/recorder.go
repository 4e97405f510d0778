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

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/wait"
	"meridian/crypto"
	"meridian/store"
)

const (
	// DefaultInterval is the time between two checkpoints while there are new lines.
	DefaultInterval = 5 * time.Second
	// retryInterval is how often a disk that fails is tried.
	retryInterval = 250 * time.Millisecond
)

// Node is what a recorder needs of its own. *cluster.Node is one.
type Node interface {
	Incarnation() []byte
	MemberIDs() []string
	SetMemory(cluster.Topic, cluster.Memory)
	RecallAt(ctx context.Context, id string, topic cluster.Topic, question []byte) ([]byte, error)
	ReadWith(ctx context.Context, o cluster.ReadOptions, f func(v *store.View) error) error
	Derive(crypto.Purpose) (crypto.Secret, error)
	// Watched ends the process if a call to storage hangs.
	Watched(name string, call func() error) error
}

// Config is that of the trail, without what the node knows.
type Config struct {
	auditlog.Config
	Region  string
	Metrics prometheus.Registerer // default: none

	// Seams for tests.
	Interval  time.Duration
	Sample    *rate.Limiter // of refusals before authentication
	UserBurst int           // default: SampleBurst
}

// Recorder writes the trail of a node. One that is nil writes nothing.
type Recorder struct {
	cfg     Config
	node    Node
	trail   *auditlog.Trail
	derived atomic.Pointer[derived]
	samples *samples
	doubts  doubts
	peers   peers
	calm    rate.Sometimes

	stop    context.CancelFunc
	running sync.WaitGroup
	closing sync.Once
}

// derived are the keys that follow from the region's keyring.
type derived struct {
	signing *auditlog.Key
	digests digestKey
}

// New makes a recorder that its node opens.
func New(cfg Config) *Recorder {
	cfg.Interval = cmp.Or(cfg.Interval, DefaultInterval)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Recorder{
		cfg: cfg, calm: rate.Sometimes{Interval: time.Minute}, peers: peers{told: map[string]string{}},
		samples: newSamples(cmp.Or(cfg.Sample, rate.NewLimiter(SampleRate, SampleBurst)), cmp.Or(cfg.UserBurst, SampleBurst)),
	}
}

// Open implements [cluster.Recorder].
func (r *Recorder) Open(n *cluster.Node) error { return r.Start(n) }

// Start opens the trail. Nothing but Close comes before it.
func (r *Recorder) Start(n Node) (err error) {
	cfg := r.cfg.Config
	r.node, cfg.Incarnation, cfg.Members, cfg.Watched, cfg.Key = n, n.Incarnation(), n.MemberIDs, n.Watched, r.signingKey
	r.trail, err = auditlog.Open(cfg)
	if err != nil {
		return fmt.Errorf("audit trail: %w", err)
	}
	open, err := findUnfinished(cfg.Dir)
	if err == nil && r.cfg.Metrics != nil {
		err = r.cfg.Metrics.Register(metrics{r})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("audit trail: %w", err), r.trail.Abort())
	}
	r.complain(r.trail.Tend())
	n.SetMemory(topicCheckpoints, r.answerPeer)
	r.answerReaders()
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	r.running.Go(func() { r.keepSigning(ctx) })
	r.running.Go(func() { r.keepTending(ctx) })
	r.running.Go(func() {
		for r.finish(ctx, open); wait.Sleep(ctx, r.cfg.Interval, nil) == nil; {
			r.settle(ctx)
		}
	})
	return nil
}

func (r *Recorder) now() time.Time { return r.cfg.Now() }

// keys is nil until the node was unsealed.
func (r *Recorder) keys() *derived {
	if k := r.derived.Load(); k != nil {
		return k
	}
	seed, errSeed := r.node.Derive(crypto.PurposeCheckpoint)
	defer seed.Wipe()
	digests, errDigests := r.node.Derive(crypto.PurposeDigest)
	if errSeed != nil || errDigests != nil {
		return nil
	}
	signing, err := auditlog.NewKey(r.cfg.Region, seed)
	r.complain(err)
	if err == nil {
		r.derived.CompareAndSwap(nil, &derived{signing, digestKey(digests)})
	}
	return r.derived.Load()
}

func (r *Recorder) signingKey() *auditlog.Key {
	if k := r.keys(); k != nil {
		return k.signing
	}
	return nil
}

func (r *Recorder) digestKey() *digestKey {
	if k := r.keys(); k != nil {
		return &k.digests
	}
	return nil
}

// complain logs what nobody waits for, and is tried again.
func (r *Recorder) complain(err error) {
	if err != nil && !errors.Is(err, auditlog.ErrClosed) {
		r.calm.Do(func() {
			r.cfg.Logger.Warn("The audit trail is not kept as it should be.", "event", "audit_upkeep_failed", "error", err.Error())
		})
	}
}

// keepSigning asks the others before it signs for the first time: the disk may have gone back.
func (r *Recorder) keepSigning(ctx context.Context) {
	for soon := (wait.Backoff{Least: r.cfg.Interval / 100, Most: r.cfg.Interval}); r.keys() == nil && soon.Wait(ctx); {
		r.complain(r.checkpoint()) // which syncs
	}
	r.exchange(ctx)
	for ; ctx.Err() == nil; _ = wait.Sleep(ctx, r.cfg.Interval, nil) {
		r.Publish(ctx)
	}
}

func (r *Recorder) checkpoint() error { return errors.Join(r.writeCounts(), r.trail.Checkpoint()) }

// keepTending does not wait for checkpoints, nor they for it.
func (r *Recorder) keepTending(ctx context.Context) {
	var trimmed time.Time
	for pause := r.cfg.Interval; wait.Sleep(ctx, pause, r.trail.Due()) == nil; {
		r.complain(r.trail.Tend())
		pause = r.cfg.Interval
		if r.trail.Stats(auditlog.Uses).Failing || r.trail.Stats(auditlog.Changes).Failing {
			pause = min(pause, retryInterval)
		}
		if time.Since(trimmed) >= r.cfg.Interval && r.keys() != nil {
			r.complain(r.trail.Trim(r.agreedTime(ctx)))
			trimmed = time.Now()
		}
	}
}

// agreedTime is not ahead of the region's last write: one clock that jumps must not remove the changes of years.
func (r *Recorder) agreedTime(ctx context.Context) (agreed time.Time) {
	// Without a fresh view nothing is old.
	_ = r.node.ReadWith(ctx, cluster.ReadOptions{AtOnce: true}, func(v *store.View) error {
		agreed = v.LastStamp()
		return nil
	})
	if now := r.now(); now.Before(agreed) {
		return now
	}
	return agreed
}

// Err returns why the trail refuses requests; nil if it does not.
func (r *Recorder) Err() error {
	if r == nil {
		return nil
	}
	return r.trail.Err()
}

// Publish signs what is new, and gives that to the other nodes.
func (r *Recorder) Publish(ctx context.Context) {
	if r != nil {
		r.complain(r.checkpoint())
		r.exchange(ctx)
	}
}

// Close ends the trail, once the node proposes nothing any more.
func (r *Recorder) Close() error {
	return r.end(func() error { return errors.Join(r.writeCounts(), r.trail.Close()) })
}

// Abort ends it as a kill would.
func (r *Recorder) Abort() error { return r.end(func() error { return r.trail.Abort() }) }

func (r *Recorder) end(how func() error) (err error) {
	if r == nil || r.stop == nil {
		return nil
	}
	r.closing.Do(func() {
		r.stop()
		r.running.Wait()
		err = how()
	})
	return err
}
