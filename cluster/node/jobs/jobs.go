// Package jobs runs the periodic jobs of a region's leader. They delete and purge keys whose waiting period has passed,
// remove expired key material, rotate keys, finish abandoned rotations, and create the first key and transport key.
//
// Nothing irreversible is done on the word of this node's clock alone, and no key is destroyed while the disk is nearly
// full. A command that turns out to be too early or already done is not an error, because the next pass rereads the
// state. A corrupt key is an error, but does not hold up the other keys.
//
// The package may import keys, store, protocol and nodeerr. It knows nothing about Raft or other nodes.
package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// BatchSize bounds the keys that one job handles in one pass.
const BatchSize = 64

// Keyring is the part of keys.Material that the jobs use.
type Keyring interface {
	Sealed() bool
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	SelfCheck(b crypto.Binding, wrapped []byte) error
	NewTransportKey(expected uint32) (*storepb.AddTransportKey, error)
}

// Config connects the jobs to the leader's node.
type Config struct {
	Region       string
	Account      string
	KeyVersions  int           // the maximum number of key versions in the region; 0 for no limit
	KeyLimit     int           // the maximum number of keys in the region; 0 for no limit
	WriteTimeout time.Duration // how long a write may be pending before its caller gives up
	BootTime     func() time.Duration
	Logger       *slog.Logger
	Metrics      *Metrics
	Store        *store.Store
	Keys         Keyring
	Propose      func(context.Context, *storepb.Command) (*storepb.Result, error)
	// WaitReleased waits until no node can serve a state older than index, which this node has applied.
	WaitReleased func(ctx context.Context, index uint64) error
	// DiskLow reports whether this node's disk is nearly full.
	DiskLow func() bool
	// ConfirmPurges asks the region's partner, and returns those of the soft-deleted keys that may be purged now.
	ConfirmPurges func(context.Context, []*store.Key) ([]crypto.KeyID, error)
}

// Jobs holds the state of the jobs during one term of leadership.
type Jobs struct {
	Config
	ctx              context.Context                      // cancelled when the term ends
	rotationsBlocked bool                                 // due rotations are blocked by the limit on key versions
	seen             map[crypto.VersionID]*pendingVersion // the pending versions of the previous pass
	duePurges        []crypto.KeyID                       // the due keys that PurgeDue has yet to examine
	unfinished       unfinishedCount

	expiryOffset, rotationOffset, deletionOffset dueOffset
}

// New returns the jobs for one term. ctx must be cancelled when the term ends.
func New(ctx context.Context, cfg Config) *Jobs { return &Jobs{Config: cfg, ctx: ctx} }

// RunDue runs one pass of all jobs. timeConfirmed says whether a quorum of voters has just agreed with now. If not, the
// jobs that depend on the time are skipped, so that a clock jump cannot destroy a key or expire its material. While the
// disk is nearly full, RunDue only expires key material. It must not be called concurrently.
//
// hasMore means that a job has made progress and has more keys, so the caller should soon run another pass.
func (j *Jobs) RunDue(now time.Time, timeConfirmed bool) (hasMore bool, err error) {
	var errs []error
	runBatch := func(job func(now time.Time) (hasMore bool, err error)) {
		jobHasMore, err := job(now)
		hasMore = hasMore || jobHasMore
		errs = append(errs, err)
	}
	if timeConfirmed {
		runBatch(j.expireDue)
	}
	if j.DiskLow() {
		// Rotations would be rejected, and no key is permanently destroyed while the region is unhealthy.
		return hasMore, errors.Join(errs...)
	}
	errs = append(errs, j.EnsureTransportKey(), j.finishAbandonedRotations())
	if timeConfirmed {
		runBatch(j.rotateDue)
		runBatch(j.deleteDue)
		runBatch(j.PurgeDue)
		errs = append(errs, j.refreshTimestamp(now))
	}
	return hasMore, errors.Join(errs...)
}
