package custody

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// wantRejectedEdit checks that an operation is rejected with the given text, and proposes no Raft command.
func (r *testRegion) wantRejectedEdit(t *testing.T, want string, operation func() error) {
	t.Helper()
	before := r.index
	wantRejected(t, operation(), want)
	if r.index != before {
		t.Errorf("the operation has proposed %d commands, want none", r.index-before)
	}
}

// The keyring can list the keys that may decrypt it (its "holders"). The first entry is the root key, which is read
// from the file at seal.path. If that file was replaced since the node started, the new key must be rejected.
func TestOnlyTheRegionsOwnRootKeyBecomesItsFirstHolder(t *testing.T) {
	r := newSealedRegion(t)
	r.cfg.Keys.Refresh(t.Context())
	d := r.currentDraft(t)
	want := fmt.Sprintf("the file at seal.path is not the region's root key %s: put that key back", r.root.ID())
	wantRejected(t, d.adoptRootKey(newKey(t)), want)
	if n := len(d.Content.Holders); n != 0 {
		t.Errorf("the keyring has %d holders, want none", n)
	}
	if err := d.adoptRootKey(r.root); err != nil {
		t.Errorf("the region's own root key: %v", err)
	}
}

func TestOnlyAMemberGetsANodeKey(t *testing.T) {
	r := newRegion(t)
	key := newHolder(t)
	r.wantRejectedEdit(t, "n2 is not a member of the region", func() error {
		return r.AddNodeKey(t.Context(), "n2", key)
	})
	if err := r.AddNodeKey(t.Context(), "n1", key); err != nil {
		t.Errorf("the same key for a member: %v", err)
	}
}

func TestKindOfAHolderCannotChange(t *testing.T) {
	r := newRegion(t)
	root := must.Get(r.root.Holder())
	addRootAs := func(kind protocol.HolderKind) error {
		_, err := r.Add(t.Context(), must.Get(NewAddRequest("r1", RootHolder, kind, root, root)), false)
		return err
	}
	r.wantRejectedEdit(t, "the holder root is a shared key, and its kind cannot change", func() error {
		return addRootAs(protocol.HolderRecovery)
	})
	if err := addRootAs(protocol.HolderShared); err != nil {
		t.Errorf("adding the holder again with its own kind: %v", err)
	}
}

// An operator can add two kinds of key that decrypt the keyring: a key that all nodes share, and a recovery key. The
// third kind, a node's own key, can be added only by that node.
func TestOperatorAddsOnlySharedAndRecoveryKeys(t *testing.T) {
	r := newRegion(t)
	key := newHolder(t)
	addAs := func(kind protocol.HolderKind) error {
		_, err := r.Add(t.Context(), must.Get(NewAddRequest("r1", "spare", kind, key, must.Get(r.root.Holder()))), false)
		return err
	}
	for _, kind := range []protocol.HolderKind{protocol.HolderNode, "unknown", ""} {
		r.wantRejectedEdit(t, "a holder that is added must be a shared key or a recovery key", func() error {
			return addAs(kind)
		})
	}
	if err := addAs(protocol.HolderRecovery); err != nil {
		t.Errorf("adding the same key as a recovery key: %v", err)
	}
}

// The request to add a key is correctly encrypted with the root key, but its plaintext is not JSON.
func TestRequestWithMalformedContentIsRejected(t *testing.T) {
	r := newRegion(t)
	root := must.Get(r.root.Holder())
	request := Request{KeyID: root.KeyID, Sealed: must.Get(root.SealRequest([]byte("not JSON"), []byte(purposeAdd+"r1")))}
	r.wantRejectedEdit(t, "the request was not made with the key of the holder root for r1", func() error {
		_, err := r.Add(t.Context(), request, false)
		return err
	})
}

func TestKeyThatIsNoHolderCannotBeRemoved(t *testing.T) {
	r := newRegion(t)
	r.cfg.Statuses = func(context.Context) ([]protocol.MemberStatus, error) { return nil, nil }
	key := newHolder(t)
	remove := func() error {
		_, err := r.Remove(t.Context(), must.Get(NewRemoveRequest("r1", key.KeyID, must.Get(r.root.Holder()))), false)
		return err
	}
	r.wantRejectedEdit(t, "the keyring has no such holder: see meridian seal status", remove)
	r.mustEdit(t, func(d *draft) error {
		_, err := d.add("spare", storepb.KeyHolder_RECOVERY, key)
		return err
	})
	if err := remove(); err != nil {
		t.Errorf("removing the key once it is a holder: %v", err)
	}
}

func TestHostIsAdmittedOnlyWithASharedKeyThatIsAHolder(t *testing.T) {
	r := newRegion(t)
	key := newHolder(t)
	admit := func() error { return r.AdmitWithSharedKey(t.Context(), "n2", key.KeyID) }
	r.mustEdit(t, func(d *draft) error {
		_, err := d.add("spare", storepb.KeyHolder_SHARED, key)
		return err
	})
	if err := admit(); err != nil {
		t.Errorf("while the key is a holder: %v", err)
	}
	r.mustEdit(t, func(d *draft) error {
		d.remove(findByName(d.Content.Holders, "spare"))
		return nil
	})
	r.wantRejectedEdit(t, fmt.Sprintf("the shared key %s has just been removed", key.KeyID), admit)
}

func TestRotationStartsOnlyIfEveryMemberCanFollowIt(t *testing.T) {
	for name, tc := range map[string]struct {
		problem string
		err     error
		want    string
	}{
		"a member cannot write its key": {
			problem: "the disk is full",
			want:    "n1 cannot replace its node key: the disk is full",
		},
		"a member is down": {
			err:  errors.New("connection refused"),
			want: "n1 does not respond: start it, or remove it from the region",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRegion(t)
			// Rotate pauses before it asks a member again. With synctest, that pause takes no real time.
			synctest.Test(t, func(t *testing.T) {
				r.cfg.Probe = func(context.Context, string) ([]byte, error) { return []byte(tc.problem), tc.err }
				r.wantRejectedEdit(t, tc.want, func() error {
					_, err := r.Rotate(t.Context(), false, false)
					return err
				})
			})
			r.cfg.Probe = func(context.Context, string) ([]byte, error) { return nil, nil }
			if started, err := r.Rotate(t.Context(), false, false); !started || err != nil {
				t.Errorf("with a healthy member, Rotate returned %t, %v; want true, nil", started, err)
			}
		})
	}
}

// KindOf returns the kind of a key that decrypts the keyring: a shared key, a recovery key or a node's own key. A
// keyring of format 1 does not record kinds, so KindOf returns the default, HolderShared. A sealed node cannot read its
// keyring, and must return ErrSealed instead of that default.
func TestSealedNodeDoesNotKnowTheKindOfAKey(t *testing.T) {
	r := newSealedRegion(t)
	if kind, err := r.KindOf(r.root.ID()); kind != "" || !errors.Is(err, keys.ErrSealed) {
		t.Errorf("sealed: got %q, %v; want only ErrSealed", kind, err)
	}
	r.cfg.Keys.Refresh(t.Context())
	if kind, err := r.KindOf(r.root.ID()); kind != protocol.HolderShared || err != nil {
		t.Errorf("unsealed: got %q, %v; want %q", kind, err, protocol.HolderShared)
	}
}

// A restore has left out a key, which could therefore be added again. After the operator has removed it, it cannot.
func TestRemovalOfALeftOutHolderIsPermanent(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	root := must.Get(r.root.Holder())
	key := newHolder(t)
	r.mustEdit(t, func(d *draft) error {
		d.addFormer(&storepb.KeyHolder{Name: "spare", KeyId: key.KeyID, LeftOut: true})
		d.note("leave out a holder")
		return nil
	})
	for _, want := range []Effect{EffectRemoved, EffectNone} {
		if got := must.Get(r.Remove(t.Context(), must.Get(NewRemoveRequest("r1", key.KeyID, root)), false)); got.Effect != want {
			t.Errorf("the removal has the effect %q, want %q", got.Effect, want)
		}
	}
	_, err := r.Add(t.Context(), must.Get(NewAddRequest("r1", "spare", protocol.HolderRecovery, key, root)), false)
	if !errors.As(err, new(*RejectedError)) {
		t.Errorf("adding the key again returned %v, want a rejection", err)
	}
}

// The request to remove a holder is made with a key that stays, and so proves that the operator still has that key.
func TestRemovalProvesTheKeyThatIsKept(t *testing.T) {
	tier.Slow(t)
	r, _ := newRegionWithNodeKey(t)
	root := must.Get(r.root.Holder())
	key := newHolder(t)
	must.Get(r.Add(t.Context(), must.Get(NewAddRequest("r1", "spare", protocol.HolderRecovery, key, root)), false))
	later := time.Now().Add(time.Hour).Truncate(time.Millisecond)
	r.cfg.Now = func() time.Time { return later }
	must.Get(r.Remove(t.Context(), must.Get(NewRemoveRequest("r1", root.KeyID, key)), false))
	if got := r.Status().RecoveryProved; !got.Equal(later) {
		t.Errorf("the recovery key was last proved at %v, want %v", got, later)
	}
}

// The admission of a host must write a new generation of the keyring. A concurrent removal of the host's shared key
// then has to start over, and notices the host.
func TestAdmissionWithASharedKeyWritesAGeneration(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	want := r.Status().Generation + 1
	must.Get(0, r.AdmitWithSharedKey(t.Context(), "n2", r.root.ID()))
	if got := r.Status().Generation; got != want {
		t.Errorf("the generation is %d, want %d", got, want)
	}
}
