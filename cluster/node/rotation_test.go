package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

const week = 7 * 24 * time.Hour

// sealed is a ciphertext that a node produced with the primary version of a key.
type sealed struct {
	version crypto.VersionID
	data    []byte
}

var sealedText, sealedFor = []byte("text"), []byte("aad")

// sealOn encrypts on a node with the primary version, as a request would. It also returns how many versions the node's
// state has.
func sealOn(ctx context.Context, n *node.Node, key crypto.KeyID) (s sealed, versions int, err error) {
	err = n.Read(ctx, func(v *store.View) error {
		k, err := v.Key(key)
		if err != nil {
			return err
		}
		x, err := n.Cipher(v, k, k.PrimaryVersion)
		if err != nil {
			return err
		}
		s, versions = sealed{k.PrimaryVersion, x.Seal(nil, sealedText, sealedFor)}, k.Versions
		return nil
	})
	return s, versions, err
}

// openOn decrypts a ciphertext on a node.
func openOn(ctx context.Context, n *node.Node, key crypto.KeyID, s sealed) error {
	return n.Read(ctx, func(v *store.View) error {
		k, err := v.Key(key)
		if err != nil {
			return err
		}
		x, err := n.Cipher(v, k, s.version)
		if err != nil {
			return err
		}
		text, err := x.Open(nil, s.data, sealedFor)
		if err == nil && !bytes.Equal(text, sealedText) {
			return errors.New("the decrypted text differs from the plaintext")
		}
		return err
	})
}

// primaryOn returns the primary version of a key as a node has it.
func primaryOn(ctx context.Context, n *node.Node, key crypto.KeyID) (version crypto.VersionID, err error) {
	err = n.Read(ctx, func(v *store.View) error {
		k, err := v.Key(key)
		if err == nil {
			version = k.PrimaryVersion
		}
		return err
	})
	return version, err
}

// A rotation has two steps: it adds a version, and then makes it primary. While a lagging node lacks the version and
// still has a lease, no other node may encrypt with it, because the lagging node could not decrypt the result.
func TestLaggingNodeDecryptsEverythingDuringARotation(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			// Renew leases rarely, so that the lagging node keeps serving reads for a while before it learns that it is
			// behind.
			c.Timing.Lease, c.Timing.LeaseRenewal = 6*time.Second, 1400*time.Millisecond
		}})
		ctx := within(t, 2*time.Minute)
		key, err := clustertest.CreateKeyWith(ctx, r.Node(0), regionName, &storepb.CreateKey{
			Algorithm: uint32(crypto.AlgorithmXAES256GCM), RotationIntervalMs: (2 * time.Second).Milliseconds(),
		})
		must.OK(t, err)
		rotateBehind(ctx, t, r, key, func(*node.Node) {}) // The callback is empty: the leader rotates the key by itself.
	})
}

// The leader finds an unfinished rotation whose new version a lagging node lacks. It must not make the version primary
// while that node still serves reads.
func TestLeaderFinishesARotationOnlyOnceEveryServingNodeHasTheVersion(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Lease, c.Timing.LeaseRenewal = 6500*time.Millisecond, 1700*time.Millisecond
			c.Timing.Hold, c.Timing.Jobs = 600*time.Millisecond, 50*time.Millisecond
		}})
		ctx := within(t, 2*time.Minute)
		var key crypto.KeyID
		// The write timeout (Timing.Hold) is so short here that a write may need retries.
		waitFor(t, func() (made bool) {
			var err error
			key, err = clustertest.CreateKey(ctx, r.Node(0), regionName)
			return err == nil
		})
		rotateBehind(ctx, t, r, key, func(n *node.Node) {
			// This write is expected to time out, because the lagging node does not apply it.
			if _, err := addVersion(ctx, n, key); err != nil {
				t.Logf("adding the version returned %v", err)
			}
		})
	})
}

// rotateBehind rotates a key while one node lags and applies no log entries. That node must still decrypt everything
// that the others encrypt. The callback "begin" is given one of the other nodes, and starts the rotation there.
func rotateBehind(ctx context.Context, t *testing.T, r *clustertest.Cluster, key crypto.KeyID, begin func(*node.Node)) {
	t.Helper()
	// Repeat until the lagging node has served a read at a time when only the others had the new version.
	for range 10 {
		if lagBehind(ctx, t, r, key, begin) > 0 {
			return
		}
		r.WaitReady()
	}
	t.Error("the lagging node never served a read during a rotation, so the test proves nothing")
}

// lagBehind makes one attempt of rotateBehind. It returns how often the lagging node decrypted while it lacked the new
// version.
func lagBehind(ctx context.Context, t *testing.T, r *clustertest.Cluster, key crypto.KeyID,
	begin func(*node.Node)) (behind int) {
	lagging := r.Follower()
	others := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return i == lagging })
	release := r.Node(lagging).HangApply()
	defer release()
	first, versionsBefore, err := sealOn(ctx, r.Node(others[0]), key)
	if err != nil {
		t.Logf("retrying after %v", err) // The lagging node may have become the leader.
		return 0
	}
	var beginning sync.WaitGroup
	beginning.Go(func() { begin(r.Node(others[0])) })
	defer beginning.Wait()
	last := first
	for last.version == first.version {
		if ctx.Err() != nil {
			t.Fatal("the rotation did not finish in time")
		}
		for _, i := range others {
			s, versions, err := sealOn(ctx, r.Node(i), key)
			if err != nil {
				t.Logf("retrying after %v", err)
				return 0
			}
			short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			err = openOn(short, r.Node(lagging), key, s)
			cancel()
			switch {
			case err == nil && versions > versionsBefore:
				behind++
			case err != nil && !errors.Is(err, node.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded):
				t.Fatalf("node %d cannot decrypt the ciphertext of node %d, from version %s: %v",
					lagging, i, s.version, err)
			}
			last = s
			if last.version != first.version {
				break
			}
		}
		time.Sleep(time.Millisecond)
	}
	release()
	for _, s := range []sealed{first, last} {
		for i := range r.Len() {
			waitFor(t, func() bool { return openOn(ctx, r.Node(i), key, s) == nil })
		}
	}
	return behind
}

// addVersion does the first step of a rotation: it adds a version, without making it primary.
func addVersion(ctx context.Context, n *node.Node, key crypto.KeyID) (crypto.VersionID, error) {
	primary, err := primaryOn(ctx, n, key)
	if err != nil {
		return primary, err
	}
	place := crypto.MaterialBinding(regionName, key, crypto.NewVersionID(), crypto.AlgorithmXAES256GCM)
	wrapped, err := clustertest.NewVersion(n, place)
	if err != nil {
		return primary, err
	}
	command := keys.AddVersion(&store.Key{PrimaryVersion: primary}, keys.NewVersion{Place: place, Wrapped: wrapped})
	return place.VersionID, clustertest.ResultError(n.Propose(ctx, command))
}

// A node adds a key version but never makes it primary. The leader waits for one write timeout (Timing.Hold), in case
// the node is only slow, and then makes the version primary itself.
func TestLeaderFinishesAnAbandonedRotation(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const hold = 1500 * time.Millisecond
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Hold = hold
		}})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		disabled, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		started := time.Now()
		version, err := addVersion(ctx, r.Node(r.Follower()), key)
		must.OK(t, err)
		other, err := addVersion(ctx, r.Node(r.Follower()), disabled)
		must.OK(t, err)
		must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Disable(disabled))))
		for i := range r.Len() {
			waitFor(t, func() bool {
				now, err := primaryOn(ctx, r.Node(i), key)
				return err == nil && now == version
			})
			if took := time.Since(started); took < hold {
				t.Errorf("the leader finished the rotation after %v; want it to wait at least %v", took, hold)
			}
			waitFor(t, func() bool { // The rotation of a disabled key is finished too.
				now, err := primaryOn(ctx, r.Node(i), disabled)
				return err == nil && now == other
			})
		}
	})
}

// The leader adds a key version, and dies before it makes that version primary. The next leader must do so.
func TestNextLeaderFinishesARotation(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const hold = 4 * time.Second
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Hold = hold
		}})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		leader := r.Leader()
		started := time.Now()
		version, err := addVersion(ctx, r.Node(leader), key)
		must.OK(t, err)
		r.Kill(leader)
		if time.Since(started) >= hold {
			t.Fatal("the set-up took so long that the first leader may have finished the rotation")
		}
		for i := range r.Len() {
			if i == leader {
				continue
			}
			waitFor(t, func() bool {
				now, err := primaryOn(ctx, r.Node(i), key)
				return err == nil && now == version
			})
		}
	})
}

// After an automatic rotation, an AES key still has AES material, and an SM4 key SM4 material.
func TestRotationKeepsTheAlgorithm(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var clock shiftedClock
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) { c.Now = clock.now }})
		ctx := within(t, time.Minute)
		n := r.Node(0)
		specs := map[string]crypto.Algorithm{"Aliyun_AES_256": crypto.AlgorithmXAES256GCM, "Aliyun_SM4": crypto.AlgorithmXSM4GCM}
		keys := make(map[crypto.KeyID]sealed)
		for spec, algorithm := range specs {
			key, err := clustertest.CreateKeyWith(ctx, n, regionName, &storepb.CreateKey{
				Spec: spec, Algorithm: uint32(algorithm), RotationIntervalMs: week.Milliseconds(),
			})
			must.OK(t, err)
			s, _, err := sealOn(ctx, n, key)
			must.OK(t, err)
			keys[key] = s
		}
		clock.offset.Store(int64(week + time.Hour))
		for key, old := range keys {
			waitFor(t, func() bool {
				s, versions, err := sealOn(ctx, n, key)
				return err == nil && versions == 2 && s.version != old.version && openOn(ctx, n, key, s) == nil
			})
			must.OK(t, openOn(ctx, n, key, old))
			must.OK(t, n.Read(ctx, func(v *store.View) error {
				versions, err := v.Versions(key)
				if err == nil && versions[0].Algorithm != versions[1].Algorithm {
					err = fmt.Errorf("versions of %v and %v", versions[0].Algorithm, versions[1].Algorithm)
				}
				return err
			}))
		}
	})
}

// The leader handles keys that are due for rotation in batches of JobBatch. Here JobBatch+1 keys are stuck in
// unfinished rotations. A further key, which falls due after them, must still be rotated.
func TestUnfinishedRotationsDoNotBlockOtherKeys(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			// The leader finishes an abandoned rotation only after Timing.Hold. An hour keeps them all unfinished.
			c.Timing.Hold, c.Timing.Jobs = time.Hour, 50*time.Millisecond
		}})
		ctx, n := within(t, time.Minute), r.Node(0)
		// The function create returns a key that is due for rotation in 4 s. That leaves the test time to add a version
		// first.
		create := func() crypto.KeyID {
			key, err := clustertest.CreateKeyWith(ctx, n, regionName, &storepb.CreateKey{
				Algorithm: uint32(crypto.AlgorithmXAES256GCM), RotationIntervalMs: (4 * time.Second).Milliseconds(),
			})
			must.OK(t, err)
			return key
		}
		for range node.JobBatch + 1 {
			_, err := addVersion(ctx, n, create())
			must.OK(t, err)
		}
		key := create()
		first, err := primaryOn(ctx, n, key)
		must.OK(t, err)
		waitFor(t, func() bool {
			now, err := primaryOn(ctx, n, key)
			must.OK(t, err)
			return now != first
		})
	})
}
