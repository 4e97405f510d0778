package replicate

import (
	"errors"
	"testing"

	"meridian/crypto"
	"meridian/store/storetest/must"
)

// failingUnwrap is a Region that unwraps a secret only if the function in its field fault returns nil.
type failingUnwrap struct {
	Region
	fault func() error
}

func (r failingUnwrap) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	if err := r.fault(); err != nil {
		return nil, err
	}
	return r.Region.Unwrap(b, wrapped)
}

// A region sends a new key version in the background. Its steps are the reads of its state, the unwrapping of secrets,
// and the audit record. The first run fails the first step, the second run the second, and so on. No key material may
// leave the region unless the last of its preparations, the audit record, has succeeded.
func TestFailedStepOfATransferSendsNoKeyMaterial(t *testing.T) {
	t.Run("replica", func(t *testing.T) {
		withLinkedRegions(t, func(w *world, a, b *region) {
			k := a.createKey(symmetric)
			w.ok(a.addReplica(k, b))
			must.Get(a.startRotation(k))
			a.failEachStepOf(func() { _, _ = a.NewSyncer().Step(a.ctx) })
		})
	})
	t.Run("partner", func(t *testing.T) {
		withPair(t, func(_ *world, a, _ *region) {
			a.failEachStepOf(func() {
				a.newKey(symmetric) // a key that lacks material in the partner is sent again only much later
				_, _, _ = a.flush(a.ctx, true, nil)
			})
		})
	})
}

// failEachStepOf repeats a job until it sends key material, and fails a later step each time.
func (r *region) failEachStepOf(job func()) {
	for failing := 1; failing < 50; failing++ {
		steps := 0
		isRecorded := false
		step := func() error {
			steps++
			if steps == failing && !isRecorded {
				return errors.New("injected fault")
			}
			return nil
		}
		r.cfg.Region = failingUnwrap{flakyRegion{r, step}, step}
		r.cfg.RecordTransfer = func(peer string, versions []VersionRef) error {
			if err := step(); err != nil {
				return err
			}
			isRecorded = steps < failing
			return r.recordTransfer(peer, versions)
		}
		r.w.takeSent()
		job()
		for _, m := range r.w.takeSent() {
			if len(m.decoded().SealedMaterial) > 0 {
				r.w.require(isRecorded, "key material was sent although step %d failed, or without an audit record", failing)
				return
			}
		}
	}
	r.w.t.Error("the job never sent key material")
}
