package replicate

import (
	"errors"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func TestRestoredReplicaStoresVersionBeforeUsingIt(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		backup := s.b.backup()
		v2 := s.mustRotate(s.a)
		s.b.stop()
		b := s.b.restore(backup, nil)
		b.linkAll()
		s.converge(s.a)
		s.requireUse(true, v2, b)
	})
}

func TestPrimaryIsRestoredFromOldBackup(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		backup := s.a.backup()
		v2 := s.mustRotate(s.a)
		later := s.a.createKey(s.k.kind)
		s.ok(s.a.add(later, s.b))
		s.a.stop()
		a := s.a.restore(backup, nil)
		_, err := a.rotate(s.k)
		s.rejected(err, "no primary region")
		a.linkAll()
		s.takeSent()
		time.Sleep(retryTime)
		for _, m := range s.takeSent() {
			s.require(m.from != "a" || m.decoded().Keys[0].Revision == 0, "the restored region has sent a share")
		}
		s.rejected(a.promote(s.k), "has seen a later change")
		s.ok(s.b.promote(s.k))
		s.ok(s.b.promote(later))
		s.converge(s.b)
		s.requireConverged(later, s.b)
		s.requireUse(true, v2, a)
	})
}

func TestOldNodesStillRunAfterRestore(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		a := s.a.restore(s.a.backup(), nil)
		a.linkAll()
		version := s.stuckRotation(s.a, "does not accept the link")
		s.mustOrder(s.a, disable, "b refused, c refused")
		s.ok(a.promote(s.k))
		s.converge(a)
		s.require(!s.holds(s.b, version), "b has accepted a version from the old nodes")
		s.requireState(s.b, store.Enabled)
	})
}

func TestReplicaIsRestored(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		backup := s.b.backup()
		if s.k.kind != imported {
			s.mustRotate(s.a)
		}
		s.mustOrder(s.a, disable, "b done, c done")
		time.Sleep(time.Second)
		s.b.stop()
		b := s.b.restore(backup, nil)
		b.linkAll()
		time.Sleep(2 * time.Second)
		s.requireState(b, store.Disabled)
		s.requireConverged(s.k, s.a)
	})
}

func TestDisabledReplicaIsRestoredFromBeforeItWasAdded(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		backup := s.b.backup()
		s.replicate(s.b)
		s.b.mustApply(&storepb.DisableKey{KeyId: s.k.id[:]})
		s.b.stop()
		b := s.b.restore(backup, s.b.revocations())
		b.stop() // the entry must also survive a second restore before the key has arrived
		b = b.restore(backup, b.revocations())
		b.linkAll()
		s.converge(s.a)
		s.requireState(b, store.Disabled)
	})
}

func TestPrimaryIsRestoredFromBeforeReplication(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		backup := s.a.backup()
		s.replicate(s.b)
		v2 := s.mustRotate(s.a)
		s.a.stop()
		a := s.a.restore(backup, s.a.revocations())
		_, err := a.rotate(s.k)
		s.rejected(err, "no primary region")
		s.rejected(a.promote(s.k), "not linked")
		a.linkAll()
		s.rejected(a.promote(s.k), "b has seen a later change")
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.requireUse(true, v2, a)
	})
}

func TestPrimaryIsRestoredFromBeforeReplicationWithoutTheList(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		backup := s.a.backup()
		s.replicate(s.b, s.c)
		s.a.stop()
		a := s.a.restore(backup, nil)
		a.linkAll()
		s.rejected(a.add(s.k, s.b), "run meridian key promote in b")
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.requireUse(true, s.mustRotate(s.b), a, s.c)
	})
}

// lostImport is a key whose primary region a has been restored from before the first import. b has a replica.
type lostImport struct {
	*scene
	material crypto.Secret
	version  crypto.VersionID // of the first import
}

func withLostImport(t *testing.T, test func(lostImport)) {
	simulate(t, 1, func(w *world) {
		s := &scene{world: w, a: w.addRegion("a"), b: w.addRegion("b"), k: newTrackedKey(imported)}
		w.locked(func() { w.keys = append(w.keys, s.k) })
		s.a.mustApply(&storepb.CreateKey{KeyId: s.k.id[:], Origin: "EXTERNAL"})
		err := s.a.add(s.k, s.b)
		w.require(errors.As(err, new(*StateError)), "adding a replica without material gives %v, want a StateError", err)
		backup := s.a.backup()
		l := lostImport{s, imported.newMaterial(), crypto.NewVersionID()}
		w.ok(s.a.importMaterial(s.k.id, l.version, l.material))
		s.replicate(s.b)
		s.a.stop()
		s.a = s.a.restore(backup, nil)
		s.a.linkAll()
		test(l)
	})
}

func TestRestoredRegionLearnsVersionOfLostImport(t *testing.T) {
	withLostImport(t, func(s lostImport) {
		s.ok(s.b.promote(s.k))
		time.Sleep(time.Second)
		s.requireState(s.a, store.PendingImport)
		s.require(s.a.key(s.k).ImportVersion == s.version, "a expects version %s, want %s",
			s.a.key(s.k).ImportVersion, s.version)
		err := s.a.importMaterial(s.k.id, s.version, imported.newMaterial())
		s.require(err != nil, "a accepts other material than b has")
		s.ok(s.a.importMaterial(s.k.id, s.version, s.material))
		s.converge(s.b)
	})
}

func TestSameMaterialIsImportedAgainBeforePromotion(t *testing.T) {
	withLostImport(t, func(s lostImport) {
		s.ok(s.a.importMaterial(s.k.id, crypto.NewVersionID(), s.material))
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.requireUse(true, s.version, s.a)
		s.ok(s.b.add(s.k, s.a))
	})
}

func TestOtherMaterialIsImportedAfterRestore(t *testing.T) {
	withLostImport(t, func(s lostImport) {
		other := crypto.NewVersionID()
		s.ok(s.a.importMaterial(s.k.id, other, imported.newMaterial()))
		s.rejected(s.a.add(s.k, s.b), "already has the key")
		s.ok(s.b.promote(s.k))
		s.incomplete(s.b.add(s.k, s.a), "its copy is a different key")
		s.requireUse(true, other, s.a)
		s.mustOrder(s.b, disable, "a done")
		s.ok(s.b.remove(s.k, s.a)) // as the error advises
		s.converge(s.b)
	})
}
