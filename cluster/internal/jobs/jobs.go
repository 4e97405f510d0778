// Package jobs does what the leader of a region does by the clock: it destroys keys whose waiting time is over, takes out material
// that expired, rotates keys, finishes rotations that were left behind, and makes the first transport key.
//
// The rule: nothing that cannot be taken back is done by this node's clock alone, nor on a disk that is nearly full. What applying
// a command finds to be too early, or done already, is no error: the next look sees how things are.
//
// It may import keys and store, and knows neither Raft nor other nodes.
package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Batch bounds what one look takes on.
const Batch = 64

// Config is what the jobs need of the node that leads.
type Config struct {
	Region      string
	KeyVersions int           // that the region may have; 0: no bound
	KeyLimit    int           // keys that the region may have; 0: no bound
	Hold        time.Duration // of a write: whoever began something has given up after that
	BootTime    func() time.Duration
	Logger      *slog.Logger
	Metrics     *Metrics
	Store       *store.Store
	Keys        *keys.Material
	Propose     func(context.Context, *storepb.Command) (*storepb.Result, error)
	// Released waits until no node can answer from before an index that this one has applied.
	Released func(ctx context.Context, index uint64) error
	// DiskLow says that this node's disk is nearly full.
	DiskLow func() bool
}

// Jobs are those of one term.
type Jobs struct {
	Config
	ctx  context.Context // the term's
	held bool            // the region has no room for versions that are due
	seen map[crypto.VersionID]*waitingVersion
}

// New begins the jobs of a term, which ends with ctx.
func New(ctx context.Context, cfg Config) *Jobs { return &Jobs{Config: cfg, ctx: ctx} }

// Do does what is due, at a time that a quorum of the voters has just agreed on, or without one. A clock that jumped must not
// destroy anything, or have it expire.
func (j *Jobs) Do(now time.Time, agreed bool) error {
	var errs []error
	if agreed {
		errs = append(errs, j.expireDue(now))
	}
	if j.DiskLow() {
		// Rotations would be refused, and nothing is destroyed for good in a
		// region that is in trouble.
		return errors.Join(errs...)
	}
	errs = append(errs, j.EnsureTransportKey(), j.finishSwitches())
	if agreed {
		errs = append(errs, j.rotateDue(now), j.destroyDue(now), j.purgeDue(now), j.keepTime(now))
	}
	return errors.Join(errs...)
}
