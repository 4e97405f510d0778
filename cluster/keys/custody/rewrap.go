package custody

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const (
	// RewrapBatch is the number of secrets in one command. The last record of a batch may add a few.
	RewrapBatch = 64
	// rewrapBatchBytes ends a batch of large private keys early, well below the limit on the size of a command.
	rewrapBatchBytes = 128 << 10
	// scanBurst is the number of secrets that are read between two pauses.
	scanBurst = 1024
	// maxDamagedNames limits the damaged secrets that the status names.
	maxDamagedNames = 10
)

// rewrapper moves all secrets of the state to the current KEK of one keyring.
type rewrapper struct {
	*Custody
	ring            keys.Ring
	oldest, current uint32 // the epochs of the ring's KEKs
	progress        protocol.RewrapProgress
}

func newRewrapper(c *Custody, d *draft) *rewrapper {
	r := &rewrapper{Custody: c, ring: d.Keyring}
	r.oldest, r.current = d.Epochs()
	return r
}

func (r *rewrapper) publishProgress() {
	progress := r.progress
	progress.Total = max(progress.Total, progress.Done)
	progress.Names = slices.Clone(progress.Names)
	r.Custody.progress.Store(&progress)
}

// pauseAfter sleeps for as long as the work since start has taken, which leaves the CPU and the disk to requests.
func pauseAfter(ctx context.Context, start time.Time) error {
	return wait.Sleep(ctx, min(time.Since(start), time.Second), nil)
}

// rewrapAll makes one pass over the state. It returns false if another KEK has become current. The key of a
// node that is removed meanwhile does not wait for the end of the pass.
func (r *rewrapper) rewrapAll(ctx context.Context) (done bool, err error) {
	for cursor := new(store.SecretCursor); cursor != nil; {
		start := time.Now()
		var batch []*storepb.Rewrap
		if batch, cursor, err = r.nextBatch(*cursor); err != nil {
			return false, err
		}
		if len(batch) > 0 {
			body := &storepb.RewrapSecrets{Secrets: batch}
			command := &storepb.Command{Body: &storepb.Command_RewrapSecrets{RewrapSecrets: body}}
			result, err := r.cfg.Propose(ctx, command)
			switch {
			case err != nil || result.Code == storepb.Code_OLD_KEK:
				return false, err
			case result.Code != storepb.Code_OK:
				return false, fmt.Errorf("rewrapping secrets: %s %s", result.Code, result.What)
			}
		}
		r.publishProgress()
		if err := pauseAfter(ctx, start); err != nil {
			return false, err
		}
		select {
		case <-r.membersChanged:
			if err := r.edit(ctx, false, (*draft).dropRemovedNodes); err != nil {
				return false, err
			}
		default:
		}
	}
	return true, nil
}

// nextBatch rewraps the next secrets from a cursor on. It skips those that do not unwrap, which verify reports.
func (r *rewrapper) nextBatch(from store.SecretCursor) (batch []*storepb.Rewrap, next *store.SecretCursor, err error) {
	var errRing error
	visited := 0
	size := 0
	next, err = store.FromView(r.cfg.State(), func(v *store.View) (*store.SecretCursor, error) {
		r.progress.Total = v.Totals().Versions
		return v.Secrets(from, func(s store.StoredSecret) bool {
			visited++
			if epoch := s.Epoch(); epoch >= r.oldest && epoch < r.current {
				wrapped, err := keys.Rewrap(r.ring, s.WrappedSecret)
				if err == nil {
					batch = append(batch, s.Rewrap(wrapped))
					size += len(wrapped)
				} else if !errors.Is(err, crypto.ErrUnwrap) {
					errRing = err
				}
			}
			return len(batch) < RewrapBatch && size < rewrapBatchBytes && visited < scanBurst
		})
	})
	r.progress.Done += uint64(visited)
	return batch, next, errors.Join(err, errRing)
}

// verify unwraps every secret, notes those that are damaged, and returns how many of the others still need an old KEK.
// It uses a single view, because deleting and undeleting a key moves its records. Secrets that an earlier rotation has
// given up do not count.
func (r *rewrapper) verify(ctx context.Context) (left int, err error) {
	visited := 0
	start := time.Now()
	var errScan error
	check := func(s store.StoredSecret) bool {
		if s.Epoch() >= r.oldest {
			plaintext, err := r.ring.Unwrap(s.Binding, *s.Wrapped)
			plaintext.Wipe()
			if err != nil {
				r.noteDamaged(s)
			} else if s.Epoch() != r.current {
				left++
			}
		}
		visited++
		if visited%scanBurst == 0 {
			errScan = pauseAfter(ctx, start)
			start = time.Now()
		}
		return errScan == nil
	}
	_, err = store.FromView(r.cfg.State(), func(v *store.View) (*store.SecretCursor, error) {
		region, _ := v.Region() // a region that rotates its keyring exists
		if region.Keyring.Epoch != r.current {
			left = 1 // the pass must be repeated for the new KEK
			return nil, nil
		}
		return v.Secrets(store.SecretCursor{}, check)
	})
	r.publishProgress()
	return left, errors.Join(err, errScan)
}

func (r *rewrapper) noteDamaged(s store.StoredSecret) {
	r.progress.Damaged++
	if len(r.progress.Names) < maxDamagedNames {
		r.progress.Names = append(r.progress.Names, s.String())
	}
}
