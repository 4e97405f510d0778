package node_test

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// Imported material expires only when the clocks of the Raft voters agree that its time is up. Every node then drops it
// from memory.
func TestImportedMaterialExpires(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		clocks := make([]shiftedClock, 3)
		r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) { c.Now = clocks[i].now }})
		ctx := within(t, time.Minute)
		key, err := clustertest.ImportKey(ctx, r.Node(0), regionName, time.Now().Add(week))
		must.OK(t, err)
		lasting, err := clustertest.ImportKey(ctx, r.Node(0), regionName, time.Time{})
		must.OK(t, err)
		s, _, err := sealOn(ctx, r.Node(0), key)
		must.OK(t, err)
		for i := range r.Len() {
			must.OK(t, openOn(ctx, r.Node(i), key, s))
			if !r.Node(i).IsReady(key) {
				t.Fatalf("node %d did not cache the material that it used", i)
			}
		}

		// The material expires after a week. At first only the leader's clock jumps past that time.
		const jump = int64(week + time.Hour)
		leader := r.Leader()
		clocks[leader].offset.Store(jump)
		for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
			if state, err := stateOf(ctx, r, leader, key); err != nil || state != store.Enabled {
				t.Fatalf("after only the leader's clock jumped, the key is %v, %v; want Enabled", state, err)
			}
		}

		// Now all clocks jump past the expiry. IsReady reports whether a node still has the material in memory.
		for i := range clocks {
			clocks[i].offset.Store(jump)
		}
		for i := range r.Len() {
			waitFor(t, func() bool {
				state, err := stateOf(ctx, r, i, key)
				return err == nil && state == store.PendingImport && !r.Node(i).IsReady(key)
			})
			if err := openOn(ctx, r.Node(i), key, s); !errors.Is(err, store.ErrVersionNotFound) {
				t.Errorf("node %d: decrypting with expired material returned %v; want ErrVersionNotFound", i, err)
			}
			if state, err := stateOf(ctx, r, i, lasting); err != nil || state != store.Enabled {
				t.Errorf("material without an expiry: %v, %v; want Enabled and no error", state, err)
			}
		}
	})
}

// Once imported material is deleted, no node decrypts with it or keeps it in memory.
func TestDeletedMaterialLeavesMemory(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, time.Minute)
		key, err := clustertest.ImportKey(ctx, r.Node(0), regionName, time.Time{})
		must.OK(t, err)
		s, _, err := sealOn(ctx, r.Node(0), key)
		must.OK(t, err)
		for i := range r.Len() {
			must.OK(t, openOn(ctx, r.Node(i), key, s))
		}
		must.OK(t, clustertest.ResultError(r.Node(1).Propose(ctx, clustertest.DeleteMaterial(key))))
		for i := range r.Len() {
			if err := openOn(ctx, r.Node(i), key, s); !errors.Is(err, store.ErrVersionNotFound) {
				t.Errorf("node %d: decrypting with deleted material returned %v; want ErrVersionNotFound", i, err)
			}
			waitFor(t, func() bool { return !r.Node(i).IsReady(key) })
		}
	})
}

// Every node can load and cache a private key that one node generated. No node mixes up key pairs and symmetric keys.
func TestPrivateKeyOnEveryNode(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, time.Minute)
		pair, err := clustertest.CreateKeyWith(ctx, r.Node(0), regionName, &storepb.CreateKey{
			Spec: "EC_P256", Usage: "SIGN/VERIFY", Algorithm: uint32(crypto.AlgorithmECP256),
		})
		must.OK(t, err)
		symmetric, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		use := func(i int, key crypto.KeyID, f func(v *store.View, k *store.Key) error) {
			t.Helper()
			must.OK(t, r.Node(i).Read(ctx, func(v *store.View) error {
				k, err := v.Key(key)
				if err != nil {
					return err
				}
				return f(v, k)
			}))
		}
		digest := make([]byte, crypto.DigestBytes)
		var signature []byte
		use(0, pair, func(v *store.View, k *store.Key) error {
			private, err := r.Node(0).PrivateKey(v, k, k.PrimaryVersion)
			if err != nil {
				return err
			}
			signature, err = private.Sign(crypto.ECDSASHA256, digest)
			return err
		})
		for i := range r.Len() {
			n := r.Node(i)
			use(i, pair, func(v *store.View, k *store.Key) error {
				private, err := n.PrivateKey(v, k, k.PrimaryVersion)
				if err != nil {
					return err
				}
				if ok, err := private.Public().Verify(crypto.ECDSASHA256, digest, signature); err != nil || !ok {
					t.Errorf("node %d: Verify returned %v, %v; want true and no error", i, ok, err)
				}
				if again, err := n.PrivateKey(v, k, k.PrimaryVersion); err != nil || again != private {
					t.Errorf("node %d did not return the cached private key (error %v)", i, err)
				}
				if _, err := n.PrivateKey(v, k, crypto.NewVersionID()); !errors.Is(err, store.ErrVersionNotFound) {
					t.Errorf("unknown version: %v; want ErrVersionNotFound", err)
				}
				if _, err := n.Cipher(v, k, k.PrimaryVersion); err == nil {
					t.Error("Cipher accepted a key pair")
				}
				return nil
			})
			use(i, symmetric, func(v *store.View, k *store.Key) error {
				if _, err := n.PrivateKey(v, k, k.PrimaryVersion); err == nil {
					t.Error("PrivateKey accepted a symmetric key")
				}
				return nil
			})
		}
	})
}

// Wrapped material unwraps only for the purpose for which it was wrapped, and every node recognizes its fingerprint.
func TestWrapUnwrapAndFingerprintOfMaterial(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		n := r.Node(0)
		waitFor(t, func() bool { return !n.Status().Sealed })
		place := crypto.MaterialBinding(regionName, crypto.NewKeyID(), crypto.NewVersionID(), crypto.AlgorithmXSM4GCM)
		material := crypto.NewMaterial(place.Algorithm)
		wrapped, err := n.Wrap(place, material)
		must.OK(t, err)
		token := place
		token.Purpose = crypto.PurposeImport
		if got, err := n.Unwrap(place, wrapped); err != nil || !got.Equal(material) {
			t.Errorf("Unwrap returned the error %v or other material; want %v", err, material)
		}
		if _, err := n.Unwrap(token, wrapped); !errors.Is(err, crypto.ErrUnwrap) {
			t.Errorf("Unwrap for another purpose returned %v; want ErrUnwrap", err)
		}
		must.OK(t, n.SelfCheck(place, wrapped))
		if err := n.SelfCheck(token, wrapped); !errors.Is(err, crypto.ErrUnwrap) {
			t.Errorf("SelfCheck for another purpose returned %v; want ErrUnwrap", err)
		}
		fingerprint, err := n.Fingerprint(place, material)
		must.OK(t, err)
		for i := range r.Len() {
			waitFor(t, func() bool { return !r.Node(i).Status().Sealed })
			if same, err := r.Node(i).SameMaterial(place, fingerprint, material); err != nil || !same {
				t.Errorf("node %d: the fingerprint does not match its own material (error %v)", i, err)
			}
			if same, err := r.Node(i).SameMaterial(place, fingerprint, crypto.NewMaterial(place.Algorithm)); err != nil || same {
				t.Errorf("node %d: the fingerprint matches other material, or the comparison failed (error %v)", i, err)
			}
		}
	})
}
