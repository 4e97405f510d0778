package replicate

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// plaintextRecorder is a Region that keeps every buffer in which it has seen a plaintext secret. It runs each read
// twice, as Region allows.
type plaintextRecorder struct {
	Region
	errSelfCheck error

	mu         sync.Mutex
	plaintexts [][]byte
}

func (r *plaintextRecorder) keep(plaintext []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(plaintext) > 0 {
		r.plaintexts = append(r.plaintexts, plaintext)
	}
}

func (r *plaintextRecorder) Wrap(b crypto.Binding, material []byte) ([]byte, error) {
	r.keep(material)
	return r.Region.Wrap(b, material)
}

func (r *plaintextRecorder) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	plaintext, err := r.Region.Unwrap(b, wrapped)
	r.keep(plaintext)
	return plaintext, err
}

func (r *plaintextRecorder) SelfCheck(b crypto.Binding, wrapped []byte) error {
	return errors.Join(r.errSelfCheck, r.Region.SelfCheck(b, wrapped))
}

func (r *plaintextRecorder) Read(ctx context.Context, f func(*store.View) error) error {
	_ = r.Region.Read(ctx, f)
	return r.Region.Read(ctx, f)
}

// Both ends of a transfer hold key material in plaintext. They must wipe it, also if the receiver cannot use it.
func TestTransferWipesKeyMaterialAtBothEnds(t *testing.T) {
	tier.Slow(t)
	for outcome, errSelfCheck := range map[string]error{"accepted": nil, "rejected": crypto.ErrSelfCheck} {
		wantWipedAfter := func(w *world, a, b *region, transfer func()) {
			sender := &plaintextRecorder{Region: a}
			receiver := &plaintextRecorder{Region: b, errSelfCheck: errSelfCheck}
			a.cfg.Region = sender
			b.cfg.Region = receiver
			transfer()
			for name, end := range map[string]*plaintextRecorder{"sender": sender, "receiver": receiver} {
				w.require(len(end.plaintexts) > 0, "the %s has handled no secret, so the test proves nothing", name)
				for _, plaintext := range end.plaintexts {
					w.require(slices.Max(plaintext) == 0, "the %s leaves a secret in memory: wipe it on every path", name)
				}
			}
		}
		t.Run("replica, "+outcome, func(t *testing.T) {
			withLinkedRegions(t, func(w *world, a, b *region) {
				request := AddRequest{Key: a.newKey(symmetric), Region: b.name}
				wantWipedAfter(w, a, b, func() { _ = a.add(request) })
			})
		})
		t.Run("partner, "+outcome, func(t *testing.T) {
			withPair(t, func(w *world, a, b *region) {
				a.newKey(symmetric)
				wantWipedAfter(w, a, b, func() { _, _, _ = a.flush(a.ctx, true, nil) })
			})
		})
	}
}
