package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/keys/custody"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// checkClosed checks that the given key cannot decrypt a backup.
func (r *region) checkClosed(file []byte, key seal.Provider, who string) {
	r.Helper()
	if _, err := r.open(file, key, nil); err == nil || !strings.Contains(err.Error(), "needs") {
		r.Errorf("opening the backup with %s: %v, want it to need another key", who, err)
	}
}

// A thief has node n3's own key for unwrapping the keyring (its node key). With it, the thief has also read the KEKs
// from a backup. Once n3 is removed or revoked, those KEKs must not unwrap new secrets, and the node key must not open
// new backups.
func TestRemovedNodesKeyDecryptsNoLaterSecretOrBackup(t *testing.T) {
	for _, how := range []string{"removed", "revoked"} {
		t.Run(how, func(t *testing.T) {
			simulate(t, byInit, func(r *region) {
				n1, _, n3 := r.grownToThree()
				// Slow down changes to the keyring. Otherwise the keyring rotation that follows the node's removal
				// would add another KEK before the check below. That check is meant to test the removal alone.
				r.slowDownKeyring()
				recovery := r.replaceRootKey(n1)
				stolen := r.copyOfNodeKey(n3)
				before := r.mustOpen(r.backupFile(n1), stolen, nil)
				r.forget(n3)
				if how == "removed" {
					r.assign(n1, n3, roster.Leaving)
				} else {
					r.must(n1.members().Revoke(r.Context(), n3.id, false, false))
				}
				r.await("the node key is removed", func() bool {
					return !slices.Contains(holderNames(r.describe(n1).Holders), "node/n3")
				})
				wrapped, err := n1.open.Load().Wrap(crypto.Binding{}, []byte("later"))
				r.must(err)
				if _, err := before.OpenedKeyring().Unwrap(crypto.Binding{}, wrapped); !errors.Is(err, crypto.ErrUnwrap) {
					r.Errorf("the KEKs of the removed node unwrap a later secret: %v; want crypto.ErrUnwrap", err)
				}
				r.awaitRotation(n1)
				r.checkClosed(r.backupFile(n1), stolen, "the removed node's key")
				r.mustOpen(r.backupFile(n1), recovery, nil)
				r.checkNames("the holders", r.describe(n1).Holders, "node/n1", "node/n2", "recovery")
			})
		})
	}
}

// joinWithNodeKey joins a host to a region that has no shared root key. The host generates its own key for unwrapping
// the keyring (its node key), and registers it in the join request.
func (r *region) joinWithNodeKey(n *simNode, token join.Token) {
	r.Helper()
	key := r.newKey()
	response, err := r.requestJoin(n, token, func(request *join.Request) { request.NodeKey = new(r.holderOf(key)) })
	r.must(err)
	if !response.NodeKeyAdded {
		r.Fatal("the region has not added the node key")
	}
	c := n.config()
	r.must(errors.Join(c.NodeKey.Install(r.Context(), key), c.NodeKey.Close(), node.PrepareJoin(c, response)))
	r.setNodes(append(r.nodes, n))
	r.start(n)
	r.awaitService(n)
}

// A host joins while n3 is being removed, which rotates the keyring. The new node must be able to unwrap existing key
// material. The keyring must end up wrapped under the new node's key, and no longer under n3's.
func TestJoinRacesARemoval(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		check := r.createKeys(n1, 1)
		r.replaceRootKey(n1)
		token := r.token(n2)
		r.assign(n1, n3, roster.Leaving)
		n4 := r.newHost("n4")
		r.joinWithNodeKey(n4, token)
		r.awaitRemoval(n3)
		r.awaitRotation(n1)
		check(n4)
		r.checkNames("the holders", r.describe(n4).Holders, "node/n1", "node/n2", "node/n4", "recovery")
	})
}

// A holder is a key that can unwrap the keyring: the root key, a recovery key or a node key. The test tries each
// invalid way to add or remove one.
func TestRulesForHolders(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.slowDownKeyring()
		_, n, away := r.leaderAndFollowers()
		stranger := r.newKey()

		// A request must be authenticated with a key that can already unwrap the keyring. Naming such a key's id is not
		// enough.
		r.checkRejected(r.tryAdd(n, "mine", stranger, stranger), "is not a holder")
		forged := r.holderOf(stranger)
		forged.KeyID = r.holderOf(r.seal).KeyID
		request, err := custody.NewAddRequest(regionName, "mine", protocol.HolderRecovery, r.holderOf(stranger), forged)
		r.must(err)
		_, err = n.custody().Add(r.Context(), request, false)
		r.checkRejected(err, "was not made with the key")

		// A request to remove a key must name a different key that will remain (--keep). An added key may not have the
		// name of a node's own key.
		r.checkRejected(r.tryRemove(n, r.seal, r.seal), "--keep must be another")
		r.checkRejected(r.tryAdd(n, "node/n1", stranger, r.seal), "name must be")
		if generation := r.describe(n).Generation; generation != 0 {
			r.Fatalf("rejected requests have led to generation %d; want 0", generation)
		}

		// The shared root key cannot be removed while some node has no key of its own for unwrapping the keyring (a
		// node key).
		recovery := r.addRecoveryKey(n, "recovery", r.seal)
		r.kill(away) // before it has a node key
		r.await("a node key", func() bool { return n.status().Keyring.NodeKeyID != "" })
		r.checkRejected(r.tryRemove(n, r.seal, recovery), away.id)

		// A node's own key cannot be removed by hand, and does not count as the key that remains (--keep).
		r.checkRejected(r.tryRemove(n, recovery, r.copyOfNodeKey(n)), "--keep must be another")
		r.checkRejected(r.tryRemove(n, r.copyOfNodeKey(n), recovery), "is a node key")

		// Neither a name nor a key may be used twice, but repeating the same addition succeeds.
		r.checkRejected(r.tryAdd(n, "recovery", stranger, r.seal), "has another key")
		r.checkRejected(r.tryAdd(n, "again", recovery, r.seal), "already the holder")
		r.must(r.tryAdd(n, "recovery", recovery, recovery))

		// Repeating a removal succeeds too. A removed key cannot be added again.
		r.must(r.tryRemove(n, recovery, r.seal))
		r.must(r.tryRemove(n, recovery, r.seal))
		r.checkRejected(r.tryAdd(n, "recovery", recovery, r.seal), "cannot return")

		// The number of root and recovery keys is limited.
		for i := 1; i < custody.MaxOperatorKeys; i++ {
			r.addRecoveryKey(n, fmt.Sprint("key", i), r.seal)
		}
		r.checkRejected(r.tryAdd(n, "last", stranger, r.seal), "maximum")
	})
}

// forgeKeyring returns a command that replaces the keyring with a forged one. It uses only what an attacker could know:
// the public halves of the keys under which the real keyring is wrapped.
func (r *region) forgeKeyring(n *simNode) *storepb.SetKeyring {
	r.Helper()
	var region store.Region
	r.view(n, func(v *store.View) { region, _ = v.Region() })
	own := r.newKey()
	wrapped, canary, err := keys.Generate(r.Context(), own, regionName, region.ClusterID)
	r.must(err)
	generation := region.Keyring.Generation
	region.Keyring = store.EncryptedKeyring{}
	region.Keyrings = []store.WrappedKeyring{store.WrappedKeyring(wrapped)}
	region.Canary = canary
	k, err := keys.Open(r.Context(), region, own)
	r.must(err)
	defer func() { k.Close() }()
	k.Generation = generation
	// Add KEKs, so that the forged keyring's KEK number (its epoch) is higher than that of the real one.
	for range 3 {
		r.must(k.AddKEK(nil))
	}
	victims := []seal.Provider{r.seal}
	for _, member := range r.nodes {
		victims = append(victims, r.copyOfNodeKey(member))
	}
	for _, victim := range victims {
		h := r.holderOf(victim)
		k.Content.Holders = append(k.Content.Holders,
			&storepb.KeyHolder{KeyId: h.KeyID, PublicKey: h.PublicKey, AuthKey: r.holderOf(own).AuthKey})
	}
	forged, err := k.Next()
	r.must(err)
	return forged
}

// A thief with a node's certificate forges a keyring whose KEKs the thief knows. The leader must reject it. If it gets
// into the log anyway, all nodes must seal instead of using it, and an earlier backup must still restore.
func TestStolenCertificateCannotReplaceTheKeyring(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, _, third := r.leaderAndFollowers()
		check := r.createKeys(leader, 1)
		r.rotate(leader)
		saved := r.backupFile(leader)
		forged := r.forgeKeyring(leader)
		setKeyring := func() *storepb.Command {
			return &storepb.Command{Body: &storepb.Command_SetKeyring{SetKeyring: forged}}
		}
		thief := r.steal(third)
		defer thief.Close()
		rewrap := &storepb.Command{Body: &storepb.Command_RewrapSecrets{RewrapSecrets: new(storepb.RewrapSecrets)}}
		if thief.forward(leader, setKeyring()) || thief.forward(leader, rewrap) {
			r.Fatal("the leader has accepted a forged keyring or a rewrap from another node")
		}
		check(leader)

		// A thief who impersonates the leader can get the command into the log. The nodes must then become sealed
		// instead of using the forged keyring.
		r.propose(leader, setKeyring())
		for _, n := range r.nodes {
			r.await(n.id+" is sealed", func() bool { return n.status().Sealed })
			if _, err := n.open.Load().Wrap(crypto.Binding{}, nil); !errors.Is(err, keys.ErrSealed) {
				r.Errorf("%s wraps with the thief's keyring: %v; want keys.ErrSealed", n.id, err)
			}
		}
		r.kill(r.nodes...)
		restored, _ := r.restoreOn("n4", r.mustOpen(saved, r.seal, nil))
		check(restored)
	})
}

// A region is bootstrapped with a recovery key and no shared root key. A second host must be able to join with a key of
// its own for unwrapping the keyring. The recovery key must open backups.
func TestRegionWithARecoveryKeyFromTheStart(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		r.kill(r.nodes...)
		r.keys = nil
		recovery := r.newKey()
		first := r.newHost("m1")
		first.configure = func(c *node.Config) { c.Seal = nil }
		c := first.config()
		c.Seal = nil
		c.RecoveryKey = recovery
		r.must(node.Bootstrap(r.Context(), c, first.key.Public(), first.key.Public()))
		r.continueWith(first)
		r.await("readiness", func() bool { return first.open.Load().Ready(r.Context()) == nil })
		check := r.createKeys(first, 1)
		second := r.newHost("m2")
		r.joinWithNodeKey(second, r.token(first))
		check(second)
		r.checkNames("the holders", r.describe(second).Holders, "node/m1", "node/m2", "recovery")
		r.mustOpen(r.backupFile(second), recovery, nil)
	})
}

// The recovery key is replaced while a node is down. Right afterwards, the newest scheduled backup must open with the
// new key, and restore a region that has all key material and no longer accepts the old key.
func TestRecoveryKeyIsReplacedWhileAMemberIsAway(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, _, n3 := r.grownToThree()
		check := r.createKeys(n1, 1)
		r.scheduleBackups(time.Hour, r.nodes...)
		old := r.replaceRootKey(n1)
		r.kill(n3)
		current := r.addRecoveryKey(n1, "next", old)
		r.await("the removal", func() bool { return r.tryRemove(n1, old, current) == nil })
		file := r.newestBackup(n1)
		// Wait for the node to record the key's removal in the revocation list, which restores consult.
		time.Sleep(time.Second)
		r.kill(r.nodes...)

		restored, report := r.restoreOn("n4", r.mustOpen(file, current, r.lists()))
		r.checkNames("the holders in the report", report.KeyHolders, "next")
		check(restored)
		r.awaitRotation(restored)
	})
}

// A backup was made under the root key, which was then removed in favor of a recovery key. The root key still opens the
// backup, but a restore must require the recovery key. The root key must not open the restored region's backups. The
// test covers both backup formats: 1 is written before the first keyring rotation, and 2 after it.
func TestOldBackupIsRestoredAfterItsKeyWasRemoved(t *testing.T) {
	for _, format := range []int{1, 2} {
		t.Run(fmt.Sprint("format", format), func(t *testing.T) {
			simulate(t, byInit, func(r *region) {
				n1 := r.nodes[0]
				check := r.createKeys(n1, 1)
				r.scheduleBackups(time.Hour, r.nodes...)
				wantFormer := []string{"node/n1", "root"}
				if format == 2 {
					r.rotate(n1)
					// The rotation replaced n1's own key. So n1 is listed twice among the keys that can no longer
					// unwrap the keyring: once with the key that it had at the time of the backup, and once with its
					// last key.
					wantFormer = []string{"node/n1", "node/n1", "root"}
				}
				file := r.backupFile(n1)
				recovery := r.replaceRootKey(n1)
				// Wait for the node to record the key's removal in the revocation list, which restores consult.
				time.Sleep(time.Second)
				r.kill(n1)

				old := r.mustOpen(file, r.seal, r.lists())
				n2 := r.newHost("n2")
				plan := func(key seal.Provider) (*node.Restore, error) {
					c := n2.config()
					c.RecoveryKey = key
					return node.PlanRestore(r.Context(), c, old.Checked, n2.key.Public(), n2.key.Public())
				}
				for _, key := range []seal.Provider{nil, r.seal} {
					if _, err := plan(key); err == nil {
						r.Fatalf("a restore with the recovery key %v is allowed", key)
					}
				}
				if _, err := os.Stat(n2.nodeKeyFile() + seal.PendingSuffix); err == nil {
					r.Error("a plan has written a node key")
				}
				restore, err := plan(recovery)
				r.must(err)
				r.must(restore.Do(r.Context(), bytes.NewReader(file)))
				r.checkNames("the holders in the report", r.continueWith(n2).KeyHolders, "recovery")
				check(n2)
				r.awaitRotation(n2)
				r.mustOpen(r.backupFile(n2), recovery, nil)
				r.checkClosed(r.backupFile(n2), r.seal, "the removed root key")
				r.checkNames("the former holders", r.describe(n2).FormerHolders, wantFormer...)
			})
		})
	}
}

// A region without a root key loses two of its three nodes. It is recovered on n3, with only n3's own key to unwrap the
// keyring. Later backups must open with the recovery key, but not with a lost node's key or with the key that n3 had
// before the recovery.
func TestRecoverUsesTheSurvivorsKey(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		check := r.createKeys(n1, 1)
		recovery := r.replaceRootKey(n1)
		lost := r.copyOfNodeKey(n2)
		own := r.copyOfNodeKey(n3)
		r.kill(n1, n2)
		r.recover(n3, n1, n2)
		check(n3)
		r.awaitRotation(n3)
		file := r.backupFile(n3)
		r.mustOpen(file, recovery, nil)
		r.checkClosed(file, lost, "a lost node's key")
		r.checkClosed(file, own, "the survivor's former key")
		r.checkNames("the former holders", r.describe(n3).FormerHolders, "node/n1", "node/n2", "root")
	})
}

// A removed root key must stay removed, even if an earlier restore has brought it back.
//
// After a backup, a recovery key named "later" is added, and the root key is removed. The revocation list, which is
// stored beside the backups, records these changes. A first restore ignores the list, so the root key returns. The
// restored region then adds its own entries to the list. A second restore uses the list. It must remove the root key,
// and warn that the key "later" has to be added again.
func TestRepeatedRestoreKeepsARemovedHolderOut(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		r.scheduleBackups(time.Hour, n1)
		kept := r.addRecoveryKey(n1, "kept", r.seal)
		file := r.backupFile(n1)
		later := r.addRecoveryKey(n1, "later", r.seal)
		r.await("the removal", func() bool { return r.tryRemove(n1, r.seal, kept) == nil })
		// Wait for the node to record the key's removal in the revocation list, which restores consult.
		time.Sleep(time.Second)
		r.kill(n1)

		n2, report := r.restoreOn("n2", r.mustOpen(file, kept, nil))
		r.checkNames("without the list, the holders", report.KeyHolders, "kept", "root")
		r.scheduleBackups(time.Hour, n2)
		r.await("a list of the new region", func() bool { return r.lists().HasEpoch(n2.status().DataEpoch) })
		r.kill(n2)

		n3, report := r.restoreOn("n3", r.mustOpen(file, kept, r.lists()))
		r.checkNames("with the list, the holders", report.KeyHolders, "kept")
		if !strings.Contains(strings.Join(report.Warnings, " "), "seal add later") {
			r.Errorf("the warnings %q do not name the holder that was left out", report.Warnings)
		}
		r.must(r.tryAdd(n3, "later", later, kept))
		r.checkRejected(r.tryAdd(n3, "root", r.seal, kept), "cannot return")
	})
}
