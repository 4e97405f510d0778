package replicate

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func TestReplicasOpenOldAndNewCiphertexts(t *testing.T) {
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
		s.require(s.c.alias("alias/payments") == s.k.id, "the alias has not followed the key")
	})
}

func (r *region) alias(name string) crypto.KeyID {
	return must(store.FromView(r.store, func(v *store.View) (crypto.KeyID, error) { return v.Alias(name) }))
}

func TestMessagesAreReplayedAndReordered(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.mustOrder(s.a, enable, "b done, c done")
		if s.k.kind != imported {
			s.mustRotate(s.a)
			s.mustRotate(s.a)
		}
		s.ok(s.a.remove(s.k, s.c))
		s.mustOrder(s.a, destroy, "b done")
		s.mustOrder(s.a, undelete, "b done")
		s.mustOrder(s.a, disable, "b done")
		s.a.depose()
		for _, m := range slices.Backward(s.takeSent()) {
			must(s.serve(m))
		}
		s.a.elect()
		s.requireConverged(s.k, s.a)
		s.requireState(s.b, store.Disabled)
	})
}

func TestAliasMovesButNotBack(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		s.replicate(s.b)
		next := s.a.createKey(symmetric)
		move := &storepb.UpdateAlias{Name: "alias/payments", KeyId: next.id[:]}
		s.rejected(s.a.apply(move), "replicate the new key first")
		s.ok(s.a.add(next, s.b))
		s.a.mustApply(move)
		time.Sleep(time.Second)
		for _, m := range slices.Backward(s.takeSent()) {
			must(s.serve(m))
			s.require(s.b.alias("alias/payments") == next.id, "the alias in b names the former key")
		}
	})
}

func TestImportedMaterialIsDeletedInReplica(t *testing.T) {
	schedule(t, []keyKind{imported}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.locked(func() { s.k.forget("b") })
		s.b.mustApply(&storepb.DeleteKeyMaterial{KeyId: s.k.id[:]})
		for _, m := range s.takeSent() {
			must(s.serve(m))
		}
		s.incomplete(s.a.add(s.k, s.b), "import it again")
		s.mustOrder(s.a, disable, "b done, c done")
		time.Sleep(CompareInterval)
		s.requireState(s.b, store.PendingImport)

		version := s.a.key(s.k).PrimaryVersion
		s.require(s.b.importMaterial(s.k.id, version, imported.newMaterial()) != nil, "b accepts other material")
		s.ok(s.b.importMaterial(s.k.id, version, []byte(s.a.key(s.k).material[version])))
		s.requireState(s.b, store.Disabled)
	})
}

func TestPinIsRewritten(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		trusted := store.FindTrustedRegion(must(store.FromView(s.a.store, (*store.View).TrustedRegions)), "b")
		other := must(crypto.GenerateTransportKey()).Public().Bytes()
		link := &storepb.Link{TransportKey: other, TransportVersion: 1, Wrapped: bytes.Clone(trusted.Link.Wrapped)}
		s.a.mustApply(&storepb.LinkRegion{Id: "b", Link: link})
		s.rejected(s.a.add(s.k, s.b), "does not open")
		s.a.mustApply(&storepb.AddReplica{KeyId: s.k.id[:], Region: "b"})
		time.Sleep(retryTime)
		s.requireProblem(s.a, "b", protocol.ReplicaRefused, "does not open")
		s.require(len(s.takeSent()) == 0, "a request was sent")
	})
}

func TestReplicaIsFullSealedOrOlder(t *testing.T) {
	obstacles := []struct {
		name, reason string
		set          func(s *scene, on bool)
	}{
		{"full", "limits.key_versions", func(s *scene, on bool) {
			s.b.setLimits(0, map[bool]int{true: 1, false: 0}[on], 0)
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
	for _, obstacle := range obstacles {
		t.Run(obstacle.name, func(t *testing.T) {
			schedule(t, rotatingKinds, func(s *scene) {
				s.replicate(s.b)
				obstacle.set(s, true)
				v2 := s.stuckRotation(s.a, obstacle.reason)
				second := s.a.createKey(s.k.kind)
				s.rejected(s.a.add(second, s.b), obstacle.reason)
				s.require(s.a.key(second).Replication == nil && s.b.key(second) == nil,
					"a rejected call has changed a region")
				time.Sleep(retryTime)
				s.requireUse(false, v2, s.a)
				obstacle.set(s, false)
				s.converge(s.a)
				s.requireUse(true, v2, s.a, s.b)
			})
		})
	}
}

func TestAliasConflictChangesNothing(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		unrelated := s.b.createKey(symmetric)
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		s.b.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: unrelated.id[:]})
		s.rejected(s.a.add(s.k, s.b), "--keep-aliases")
		s.require(s.a.key(s.k).Replication == nil && s.b.key(s.k) == nil, "a rejected call has changed a region")
		must(s.a.Add(s.ctx, AddRequest{Key: s.k.id, Region: "b", KeepConflicts: true}, s.a.Propose))
		time.Sleep(time.Second)
		s.require(s.b.alias("alias/payments") == unrelated.id, "the alias was moved")
		s.requireProblem(s.a, "b", protocol.ReplicaAliasConflict, "alias/payments")
	})
}

func TestRevisionFarAheadIsRefused(t *testing.T) {
	simulate(t, 1, func(w *world) {
		w.skews["a"] = 16 * time.Minute
		a := w.addRegion("a")
		b := w.addRegion("b")
		w.rejected(a.add(a.createKey(symmetric), b), "correct the clocks")
	})
}
