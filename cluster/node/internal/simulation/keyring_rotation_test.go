package simulation

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/keys/custody"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// A node is killed at each step of a keyring rotation, while clients use another node. The rotation must wait for the
// killed node and finish after its restart. No client call may fail, and no key material may be lost.
func TestRotationSurvivesACrashAtEachStep(t *testing.T) {
	steps := []protocol.RotationStep{protocol.StepReplaceNodeKeys, protocol.StepRewrap, protocol.StepReplaceNodeKeysAgain}
	for _, victim := range []string{"leader", "follower"} {
		t.Run(victim, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				r.slowDownKeyring()
				check := r.createKeys(r.nodes[0], 3*custody.RewrapBatch)
				for _, step := range steps {
					killed, other, third := r.leaderAndFollowers()
					if victim == "follower" {
						killed, third = third, killed
					}
					stop := r.load(other)
					r.startRotation(third)
					r.catch(string(step), func() bool { return killed.step() == step })
					r.kill(killed)
					r.await("the rotation waits for "+killed.id, func() bool {
						rotation := r.describe(other).Rotation
						return rotation != nil && slices.Contains(rotation.WaitingFor, killed.id)
					})
					r.start(killed)
					r.awaitRotation(other)
					stop()
					check(killed)
				}
			})
		})
	}
}

// A keyring rotation replaces the key-encryption key (KEK). It must not change the keys that are derived from the
// keyring, or the fingerprints of key material. A join token from before the rotation must still admit a node.
func TestRotationKeepsDerivedKeysAndFingerprints(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0].open.Load()
		binding := crypto.Binding{Region: regionName, Purpose: crypto.PurposeMaterial}
		derive := func() []byte {
			key, errKey := n.Derive(crypto.PurposeCheckpoint)
			fingerprint, errFingerprint := n.Fingerprint(binding, []byte("material"))
			r.must(errors.Join(errKey, errFingerprint))
			return append(key, fingerprint...)
		}
		before := derive()
		token := r.token(r.nodes[0])
		r.rotate(r.nodes[0])
		if !bytes.Equal(derive(), before) {
			r.Error("a derived key or a fingerprint has changed")
		}
		time.Sleep(2 * time.Minute)            // wait until the old KEK has been dropped from memory
		r.joinAndStart(r.newHost("n2"), token) // the token and the CAs still work
	})
}

// Two writes carry key material that was wrapped before a keyring rotation. The first is proposed while the old KEK is
// still in memory, and must succeed. The second is proposed after that, and must fail with a retryable error.
func TestWriteThatWasWrappedBeforeARotation(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, follower, _ := r.leaderAndFollowers()
		slowWrite := func() (*storepb.Command, crypto.KeyID) {
			id := crypto.NewKeyID()
			version := crypto.NewVersionID()
			binding := crypto.MaterialBinding(regionName, id, version, crypto.AlgorithmXAES256GCM)
			wrapped, err := clustertest.NewVersion(follower.open.Load(), binding)
			r.must(err)
			body := &storepb.CreateKey{KeyId: id[:], VersionId: version[:], Algorithm: uint32(binding.Algorithm), Wrapped: wrapped}
			return &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: body}}, id
		}
		slow, slowKey := slowWrite()
		tooSlow, tooSlowKey := slowWrite()
		r.rotate(leader)
		r.must(clustertest.ResultError(follower.open.Load().Propose(r.Context(), slow)))

		time.Sleep(2 * time.Minute) // wait until the old KEK has been dropped from memory
		_, err := material(r.Context(), leader.open.Load(), slowKey)
		r.must(err)
		_, err = follower.open.Load().Propose(r.Context(), tooSlow)
		if !errors.Is(err, node.ErrUnavailable) || r.key(leader, tooSlowKey) != nil {
			r.Errorf("a write under a KEK that is gone: %v, want a retryable error and no key", err)
		}
	})
}

// A backup stream is opened, but read only after a keyring rotation has dropped the old KEK from memory. The backup
// must still open, and all its secrets must unwrap.
func TestRotationDuringABackup(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		r.createKeys(n, 10)
		r.rotate(n)
		stream, err := n.backups().Open(r.Context(), false)
		r.must(err)
		defer stream.Close()
		r.rotate(n)
		time.Sleep(2 * time.Minute)
		file, err := io.ReadAll(stream)
		r.must(err)
		r.mustOpen(file, r.seal, nil)
	})
}

// While a node is down, the recovery key is replaced. That changes the keyring several times, and starts a keyring
// rotation, which must wait for the node. When the node returns, it must be able to unwrap the keys that were created
// meanwhile.
func TestNodeIsAwayForSeveralGenerations(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, away, _ := r.leaderAndFollowers()
		r.rotate(leader)
		old := r.replaceRootKey(leader)
		r.kill(away)
		_, err := leader.custody().Rotate(r.Context(), false, false)
		r.checkRejected(err, away.id+" does not respond")
		current := r.addRecoveryKey(leader, "next", old)
		r.must(r.tryRemove(leader, old, current))
		check := r.createKeys(leader, 2)
		time.Sleep(5 * time.Second)
		if rotation := r.describe(leader).Rotation; rotation == nil || !slices.Equal(rotation.WaitingFor, []string{away.id}) {
			r.Fatalf("the rotation is %+v, want it to wait for %s", rotation, away.id)
		}
		r.start(away)
		check(away)
		r.awaitRotation(leader)
	})
}

// In a keyring rotation, each node replaces its node key, with which it decrypts the keyring. Here a node crashes after
// the region has accepted the new key, but while that key's file still has its temporary name. After the restart the
// node must unseal, and the rotation must finish.
func TestNodeCrashesAfterProposingItsNewKey(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.slowDownKeyring()
		leader, n, _ := r.leaderAndFollowers()
		check := r.createKeys(leader, 1)
		r.replaceRootKey(leader)
		oldKey, err := os.ReadFile(n.nodeKeyFile())
		r.must(err)
		oldID := n.status().Keyring.NodeKeyID
		r.startRotation(leader)
		r.catch("a new node key", func() bool { return n.status().Keyring.NodeKeyID != oldID })
		r.kill(n)
		// Recreate the files of a node that was killed after it proposed its new node key, but before it deleted the
		// old key.
		r.must(os.Rename(n.nodeKeyFile(), n.nodeKeyFile()+seal.PendingSuffix))
		r.must(os.WriteFile(n.nodeKeyFile(), oldKey, 0o600))
		time.Sleep(time.Second)
		r.start(n)
		check(n)
		r.awaitRotation(leader)
		r.checkNames("the former holders", r.describe(leader).FormerHolders, "root")
	})
}

// The external provider that protects a node's own key, such as an HSM, hangs or returns garbage. A keyring rotation
// must be rejected, while the node keeps serving and reports the error. After a restart the node is sealed until the
// provider works again. Each case is named by a part of the expected error.
func TestNodeReportsAndSurvivesAFailingKeyProvider(t *testing.T) {
	for name, behavior := range map[string]int32{"cannot": hangs, "not the key": returnsGarbage} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				leader, n, _ := r.leaderAndFollowers()
				provider := new(testProvider)
				n.protector = provider
				r.restart(n)
				check := r.createKeys(leader, 1)
				r.awaitService(n)
				r.replaceRootKey(leader)
				keyID := n.status().Keyring.NodeKeyID

				// The provider fails while the node runs.
				provider.behavior.Store(behavior)
				_, err := leader.custody().Rotate(r.Context(), false, false)
				r.checkRejected(err, n.id+" cannot replace its node key")
				r.must(n.open.Load().TryRootKey())
				r.await("an error in the status", func() bool { return strings.Contains(n.status().Keyring.NodeKeyError, name) })
				check(n)

				// After a restart the node is sealed. Once the provider works, it unseals with the node key that it had.
				r.restart(n)
				r.await("a reason for being sealed", func() bool { return strings.Contains(n.status().SealError, name) })
				provider.behavior.Store(works)
				check(n)
				r.await("a healthy node key", func() bool { return n.status().Keyring.NodeKeyError == "" })
				if got := n.status().Keyring; got.NodeKeyID != keyID || got.Provider != "test" {
					r.Errorf("the node's status is %+v, want the key %s that it had before", got, keyID)
				}
			})
		})
	}
}

// The dry run of a keyring rotation is rejected because a node's external key provider, such as an HSM, fails. That
// node's status must keep showing the error, and must clear it within a minute after the provider works again.
func TestRejectedRotationReportsTheProviderUntilItWorks(t *testing.T) {
	for name, test := range map[string]struct {
		behavior    int32
		hasNodeKeys bool
	}{
		"hangs":                     {hangs, true},
		"returns garbage":           {returnsGarbage, true},
		"before the first rotation": {returnsGarbage, false},
	} {
		if !tier.Full() && name == "returns garbage" {
			continue // The other two cases already cover a provider that hangs and one that returns garbage.
		}
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				leader, n, _ := r.leaderAndFollowers()
				provider := new(testProvider)
				n.protector = provider
				r.restart(n)
				r.awaitService(n)
				if test.hasNodeKeys {
					r.replaceRootKey(leader)
				}

				provider.behavior.Store(test.behavior)
				_, err := leader.custody().Rotate(r.Context(), false, true)
				r.checkRejected(err, n.id+" cannot replace its node key")
				for _, delay := range []time.Duration{0, time.Minute} {
					time.Sleep(delay)
					if n.status().Keyring.NodeKeyError == "" {
						r.Errorf("%v after the rejected rotation, the node's status shows no error", delay)
					}
				}

				provider.behavior.Store(works)
				time.Sleep(time.Minute)
				if got := n.status().Keyring.NodeKeyError; got != "" {
					r.Errorf("a minute after the provider was repaired, the node's status still shows %q", got)
				}
			})
		})
	}
}

// In a region of one node, the file with the node's own key is corrupt, so the node starts sealed. Once the recovery
// key is placed at seal.path, the node must unseal and create a new key of its own. It must then be able to restart
// without the recovery key.
func TestNodeWithoutItsKeyIsUnsealedByTheRecoveryKey(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		check := r.createKeys(n, 1)
		recovery := r.replaceRootKey(n)
		r.kill(n)
		r.must(os.WriteFile(n.nodeKeyFile(), []byte("{damaged"), 0o600))
		path := r.file("mounted.key")
		n.configure = func(c *node.Config) { c.Seal = seal.Path(path) }
		r.start(n)
		r.await("a reason for being sealed", func() bool { return strings.Contains(n.status().SealError, "corrupt") })

		text, err := recovery.Text()
		r.must(errors.Join(err, os.WriteFile(path, text, 0o600), n.open.Load().TryRootKey()))
		r.await("a new node key", func() bool { return n.serves() && n.status().Keyring.NodeKeyID != "" })
		if h := n.status().Keyring.PathHolder; h == nil || h.Kind != protocol.HolderRecovery {
			r.Errorf("the holder at seal.path is %+v, want the recovery key", h)
		}
		r.checkNames("the former holders", r.describe(n).FormerHolders, "node/n1", "root")
		r.must(os.Remove(path))
		r.restart(n)
		check(n)
	})
}

// One KMS key's material is damaged, and cannot be unwrapped. A keyring rotation must then keep the old key-encryption
// key (KEK), and report the damaged key. The rotation finishes only when the operator repeats it with the option to
// give up on damaged material.
func TestDamagedSecretHoldsUpTheRotation(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		check := r.createKeys(n, 1)
		id := crypto.NewKeyID()
		version := crypto.NewVersionID()
		// Wrap the material with empty associated data (crypto.Binding), so that it cannot be unwrapped for this key.
		wrapped, err := n.open.Load().Wrap(crypto.Binding{}, []byte("another binding"))
		r.must(err)
		body := &storepb.CreateKey{KeyId: id[:], VersionId: version[:], Algorithm: uint32(crypto.AlgorithmXAES256GCM), Wrapped: wrapped}
		r.propose(n, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: body}})

		r.startRotation(n)
		time.Sleep(5 * time.Second)
		k := r.describe(n)
		if k.OldestKEK != 1 || k.Rotation.Damaged != 1 || !strings.Contains(k.Rotation.Names[0], id.String()) {
			r.Fatalf("the keyring is %+v with the rotation %+v, want it to keep KEK 1 and name the key", k, k.Rotation)
		}

		// Rotate again, with the option to give up on damaged material. The stuck rotation has already added KEK 2. It
		// now starts over, and adds KEK 3.
		started, err := n.custody().Rotate(r.Context(), true, false)
		r.must(err)
		r.awaitRotation(n)
		if k := r.describe(n); started || k.CurrentKEK != 3 {
			r.Errorf("the rotation counts as new: %v; the KEK is %d, want the rotation to start over",
				started, k.CurrentKEK)
		}
		r.rotate(n) // The damaged key no longer blocks later rotations.
		check(n)
	})
}

// A destroyed KMS key can still be recovered from an old disk or backup, by anyone with a root, node or recovery key
// that decrypts the keyring there. Erasure.Holders lists those of these keys that are still in use. A keyring rotation
// takes the node key off that list, and replacing the recovery key then empties the list.
func TestErasureTracksWhichHoldersCanDecryptADestroyedKey(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		recovery := r.replaceRootKey(n)
		r.write(n)
		r.write(n)
		destroyed, undeleted := r.keys[len(r.keys)-2], r.keys[len(r.keys)-1]
		r.keys = nil
		erasure := func() *protocol.Erasure {
			e, err := n.custody().Erasure(r.Context(), destroyed)
			r.must(err)
			return e
		}

		// Schedule the deletion of two keys, in 7 and 10 days. The test then waits until the first is destroyed for good,
		// while the second can still be undeleted.
		r.propose(n, deletion(destroyed, 7))
		r.propose(n, deletion(undeleted, 10))
		r.stopAllFor(7*day + time.Hour)
		r.await("the deletion", func() bool { return r.deleted(n) == 1 })
		if e := erasure(); e != nil {
			r.Fatalf("a key that can be undeleted has the erasure %+v; want nil", e)
		}
		r.stopAllFor(store.UndeleteWindow + time.Hour)
		r.await("the destruction", func() bool { return erasure() != nil && r.deleted(n) == 1 })
		r.checkNames("before a rotation, the holders that open the key", erasure().Holders, "node/n1", "recovery")

		// The rotation replaces the node key. It must keep the material of the key that can still be undeleted.
		r.rotate(n)
		r.checkNames("after a rotation, the holders that open the key", erasure().Holders, "recovery")
		r.propose(n, &storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: undeleted[:]}}})
		r.restart(n)
		r.awaitService(n)
		_, err := material(r.Context(), n.open.Load(), undeleted)
		r.must(err)

		// Replace the recovery key. After that, only keys that are no longer in use (FormerHolders) could recover the
		// destroyed key.
		next := r.addRecoveryKey(n, "next", recovery)
		r.must(r.tryRemove(n, recovery, next))
		r.awaitRotation(n)
		e := erasure()
		r.checkNames("in the end, the holders that open the key", e.Holders)
		r.checkNames("the former holders that open the key", e.FormerHolders, "recovery", "root")
		if e.NeedsRotation {
			r.Error("the erasure still needs a rotation")
		}
	})
}

// The file with a node's own key, which decrypts the keyring, is moved away. That key may now be anywhere, so the
// region must rotate to a new key-encryption key (KEK). It must also list the moved key in FormerHolders, the keys that
// can decrypt an earlier keyring.
func TestMovedNodeKeyCountsAsRemoved(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		r.rotate(n)
		r.must(os.Rename(n.nodeKeyFile(), r.file("elsewhere")))
		r.must(n.open.Load().TryRootKey())
		r.await("a new KEK", func() bool { return r.describe(n).OldestKEK > 2 })
		r.awaitRotation(n)
		r.checkNames("the former holders", r.describe(n).FormerHolders, "node/n1")
	})
}

// Leaders are killed until a sealed node wins the election. It must then pass leadership to an unsealed node.
func TestSealedLeaderHandsOver(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, sealed, _ := r.leaderAndFollowers()
		r.replaceRootKey(leader)
		provider := new(testProvider)
		sealed.protector = provider
		r.restart(sealed)
		r.await("a protected key", func() bool { return sealed.serves() && sealed.status().Keyring.Provider == "test" })
		// Keep the node from unwrapping its own key, so that it restarts sealed.
		provider.behavior.Store(returnsGarbage)
		defer provider.behavior.Store(works)
		r.restart(sealed)
		for leader != sealed { // the sealed node wins about every second election
			time.Sleep(severalElections)
			r.kill(leader)
			former := leader
			others := slices.DeleteFunc(slices.Clone(r.nodes), func(n *simNode) bool { return n == former })
			leader, _ = r.leader(others...)
			r.start(former)
		}
		r.await("an unsealed leader", func() bool {
			leader, _ := r.leader(r.nodes...)
			return leader != sealed
		})
	})
}
