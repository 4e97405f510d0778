package custody

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

func TestRewrapFailsIfTheStoreRejectsABatch(t *testing.T) {
	r := newRegion(t)
	secret := must.Get(r.cfg.Keys.NewTransportKey(0))
	r.mustApply(t, &storepb.Command{Body: &storepb.Command_AddTransportKey{AddTransportKey: secret}})
	r.mustEdit(t, (*draft).addKEK)
	rewrapAll := func() (done bool, err error) {
		return newRewrapper(r.Custody, r.currentDraft(t)).rewrapAll(t.Context())
	}

	propose := r.cfg.Propose
	r.cfg.Propose = func(context.Context, *storepb.Command) (*storepb.Result, error) {
		return &storepb.Result{Code: storepb.Code_INVALID, What: "a malformed secret"}, nil
	}
	const want = "rewrapping secrets: INVALID a malformed secret"
	if done, err := rewrapAll(); done || fmt.Sprint(err) != want {
		t.Errorf("got %t, %v; want false, %s", done, err, want)
	}
	if progress := r.progress.Load(); progress != nil {
		t.Errorf("the status shows the progress %+v, want none", progress)
	}

	r.cfg.Propose = propose
	if done, err := rewrapAll(); !done || err != nil {
		t.Errorf("once the store accepts the batch, got %t, %v; want true, nil", done, err)
	}
}

// The leader's term ends while it verifies the secrets. It has not seen all of them, so it must return the error
// instead of a count that would let it retire the old KEKs.
func TestInterruptedVerificationFails(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	for range scanBurst + 1 {
		r.addKey(t, "r1")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if left, err := newRewrapper(r.Custody, r.currentDraft(t)).verify(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %d secrets left and the error %v, want context.Canceled", left, err)
	}
}

func TestVerificationCountsTheSecretsThatNeedAnOldKEK(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	r.addKey(t, "r1")
	r.addKey(t, "r1")
	r.mustEdit(t, (*draft).addKEK)
	r.addKey(t, "r1")
	rewrapper := newRewrapper(r.Custody, r.currentDraft(t))
	if left := must.Get(rewrapper.verify(t.Context())); left != 2 {
		t.Errorf("before the rewrap, %d secrets are left, want 2", left)
	}
	must.Get(rewrapper.rewrapAll(t.Context()))
	if diff := cmp.Diff(&protocol.RewrapProgress{Done: 3, Total: 3}, r.progress.Load()); diff != "" {
		t.Errorf("the progress differs (-want +got):\n%s", diff)
	}
	if left := must.Get(rewrapper.verify(t.Context())); left != 0 {
		t.Errorf("after the rewrap, %d secrets are left, want none", left)
	}
	r.mustEdit(t, (*draft).addKEK)
	if left := must.Get(rewrapper.verify(t.Context())); left == 0 {
		t.Error("after a further KEK was added, no secret is left; want another pass")
	}
}

// A rewrap skips a corrupt secret. A failure of the keyring itself is not corruption, and must stop the pass.
func TestRewrapFailsIfItsKeyringIsClosed(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	r.addKey(t, "r1")
	r.mustEdit(t, (*draft).addKEK)
	d := r.currentDraft(t)
	rewrapper := newRewrapper(r.Custody, d)
	d.Close()
	if done, err := rewrapper.rewrapAll(t.Context()); done || !errors.Is(err, crypto.ErrKeyringClosed) {
		t.Errorf("got %t, %v; want false and ErrKeyringClosed", done, err)
	}
}

// Large secrets must end a batch early, because the store rejects a command that is too large.
func TestBatchOfLargeSecretsEndsEarly(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	for range RewrapBatch {
		r.addKeyWithMaterial(t, "r1", make([]byte, 2*rewrapBatchBytes/RewrapBatch))
	}
	r.mustEdit(t, (*draft).addKEK)
	rewrapper := newRewrapper(r.Custody, r.currentDraft(t))
	batch, _, err := rewrapper.nextBatch(store.SecretCursor{})
	if len(batch) != RewrapBatch/2 || err != nil {
		t.Errorf("got %d secrets and the error %v, want %d secrets", len(batch), err, RewrapBatch/2)
	}
	rewrapper.publishProgress()
	if got := r.progress.Load().Total; got != RewrapBatch {
		t.Errorf("the progress has a total of %d secrets, want %d", got, RewrapBatch)
	}
}
