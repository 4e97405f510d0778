package replicate

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// A key is rotated before and after it gets replicas in regions b and c. All three regions must end up with its
// versions, and the replicas with its alias. After every command, the simulation checks that each region can decrypt
// the ciphertexts of the others.
func TestReplicasDecryptOldAndNewCiphertexts(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		if s.k.kind != imported {
			s.mustRotate(s.a)
		}
		s.replicate(s.b, s.c)
		if s.k.kind != imported {
			s.requireUse(true, s.mustRotate(s.a), s.a, s.b, s.c)
		}
		s.converge(s.a)
		s.requireState(s.b, store.Enabled)
		s.require(s.c.alias("alias/payments") == s.k.id, "the alias in c does not name the key")
	})
}

func (r *region) alias(name string) crypto.KeyID {
	return must.Get(store.FromView(r.store, func(v *store.View) (crypto.KeyID, error) { return v.Alias(name) }))
}

// A replicated key goes through rotations, the removal of a replica and changes of state, and ends up disabled. Then
// all replication requests so far arrive again, in reverse order. No region may return to an older state.
func TestMessagesAreReplayedAndReordered(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.mustChangeEverywhere(s.a, enable, "b done, c done")
		if s.k.kind != imported {
			s.mustRotate(s.a)
			s.mustRotate(s.a)
		}
		s.ok(s.a.removeReplica(s.k, s.c))
		s.mustChangeEverywhere(s.a, destroy, "b done")
		s.mustChangeEverywhere(s.a, undelete, "b done")
		s.mustChangeEverywhere(s.a, disable, "b done")
		s.a.depose()
		for _, m := range slices.Backward(s.takeSent()) {
			must.Get(s.serve(m))
		}
		s.a.elect()
		s.requireConverged(s.k, s.a)
		s.requireState(s.b, store.Disabled)
	})
}

// Region a moves an alias from one replicated key to another. Then all of its earlier requests to region b are
// replayed, newest first. In region b, the alias must keep pointing to the new key.
func TestReplayedRequestsDoNotMoveAnAliasBack(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		s.replicate(s.b)
		next := s.a.createKey(symmetric)
		move := &storepb.UpdateAlias{Name: "alias/payments", KeyId: next.id[:]}
		s.requireRejected(s.a.apply(move), "replicate the new key first")
		s.ok(s.a.addReplica(next, s.b))
		s.a.mustApply(move)
		time.Sleep(time.Second)
		for _, m := range slices.Backward(s.takeSent()) {
			must.Get(s.serve(m))
			s.require(s.b.alias("alias/payments") == next.id, "the alias in b names the former key")
		}
	})
}

// If imported key material is deleted in a replica, replication does not bring it back. Only importing the same
// material there does. The replica then takes on any change of state that the primary region has made meanwhile.
func TestImportedMaterialIsDeletedInReplica(t *testing.T) {
	schedule(t, []keyKind{imported}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.locked(func() { s.k.forget("b") })
		s.b.mustApply(&storepb.DeleteKeyMaterial{KeyId: s.k.id[:]})
		for _, m := range s.takeSent() {
			must.Get(s.serve(m))
		}
		s.requireIncomplete(s.a.addReplica(s.k, s.b), "import it again")
		s.mustChangeEverywhere(s.a, disable, "b done, c done")
		time.Sleep(CompareInterval)
		s.requireState(s.b, store.PendingImport)

		version := s.a.key(s.k).PrimaryVersion
		s.require(s.b.importMaterial(s.k.id, version, imported.newMaterial()) != nil, "b accepts other material")
		s.ok(s.b.importMaterial(s.k.id, version, []byte(s.a.key(s.k).material[version])))
		s.requireState(s.b, store.Disabled)
	})
}

// An attacker who can write to region a's store replaces the public key under which region a encrypts keys for region b
// (the transport key). Region a must report an error, and send nothing. It notices the attack because the secret that
// signs its requests can be unwrapped only together with the real transport key.
func TestNothingIsSentIfTheLinksTransportKeyWasReplaced(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		trusted := store.FindTrustedRegion(must.Get(store.FromView(s.a.store, (*store.View).TrustedRegions)), "b")
		other := must.Get(crypto.GenerateTransportKey()).Public().Bytes()
		link := &storepb.Link{TransportKey: other, TransportVersion: 1, Wrapped: bytes.Clone(trusted.Link.Wrapped)}
		s.a.mustApply(&storepb.LinkRegion{Id: "b", Link: link})
		s.requireRejected(s.a.addReplica(s.k, s.b), "does not open")
		s.a.mustApply(&storepb.AddReplica{KeyId: s.k.id[:], Region: "b"})
		time.Sleep(retryTime)
		s.requireProblem(s.a, "b", protocol.ReplicaRefused, "does not open")
		s.require(len(s.takeSent()) == 0, "a has sent a request, want none")
	})
}

// Each case is a fault that keeps key material from being delivered to region b. A rotation must stay pending, and
// adding a replica of another key must fail without changing either region. Once the fault is gone, the rotation
// finishes by itself.
func TestRotationWaitsWhileTheReplicaCannotTakeTheVersion(t *testing.T) {
	causes := []struct {
		name, reason string
		set          func(s *scene, on bool)
	}{
		{"full", "limits.key_versions", func(s *scene, on bool) {
			maxVersions := 0 // no limit
			if on {
				maxVersions = 1
			}
			s.b.setLimits(0, maxVersions, 0)
		}},
		{"sealed", "sealed", func(s *scene, on bool) { s.b.sealed.Store(on) }},
		{"export is off", "export.keys", func(s *scene, on bool) { s.a.exportOff.Store(on) }},
		{"older", "older build", func(s *scene, on bool) {
			s.setIntercept(func(m message) (Reply, error) {
				if on {
					return Reply{}, reject("%s runs an older build", m.to)
				}
				return s.serve(m)
			})
		}},
	}
	for _, cause := range causes {
		t.Run(cause.name, func(t *testing.T) {
			schedule(t, rotatingKinds, func(s *scene) {
				s.replicate(s.b)
				cause.set(s, true)
				v2 := s.stuckRotation(s.a, cause.reason)
				second := s.a.createKey(s.k.kind)
				s.requireRejected(s.a.addReplica(second, s.b), cause.reason)
				s.require(s.a.key(second).Replication == nil && s.b.key(second) == nil,
					"a rejected call has changed a region")
				time.Sleep(retryTime)
				s.requireUse(false, v2, s.a)
				cause.set(s, false)
				s.converge(s.a)
				s.requireUse(true, v2, s.a, s.b)
			})
		})
	}
}

// A key of region a has an alias that already points to an unrelated key in region b. Adding region b as a replica must
// fail without changing either region. With the option KeepConflicts it succeeds: region b keeps its own alias, and
// region a reports the conflict.
func TestAliasConflictChangesNothing(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		unrelated := s.b.createKey(symmetric)
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		s.b.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: unrelated.id[:]})
		s.requireRejected(s.a.addReplica(s.k, s.b), "--keep-aliases")
		s.require(s.a.key(s.k).Replication == nil && s.b.key(s.k) == nil, "a rejected call has changed a region")
		must.Get(s.a.Add(s.ctx, AddRequest{Key: s.k.id, Region: "b", KeepConflicts: true}, s.a.Propose))
		time.Sleep(time.Second)
		s.require(s.b.alias("alias/payments") == unrelated.id, "the alias was moved")
		s.requireProblem(s.a, "b", protocol.ReplicaAliasConflict, "alias/payments")
	})
}

func TestKeyFromARegionWhoseClockIsFarAheadIsRejected(t *testing.T) {
	simulate(t, 1, func(w *world) {
		w.skews["a"] = 16 * time.Minute // A replica accepts timestamps that are at most 15 minutes ahead.
		a := w.addRegion("a")
		b := w.addRegion("b")
		w.requireRejected(a.addReplica(a.createKey(symmetric), b), "correct the clocks")
	})
}
