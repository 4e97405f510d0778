package replicate

import (
	"sync"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Region b has scheduled the deletion of its own copy of a key. It must not be able to replace region a as the key's
// primary region.
func TestRegionThatDeletesItsReplicaIsNotPromoted(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.b.mustApply(&storepb.ScheduleKeyDeletion{KeyId: s.k.id[:], Days: 7})
		s.requireRejected(s.b.promote(s.k), "pending deletion in b alone")
		s.requireConverged(s.k, s.a)
	})
}

// Region a is rotating a key, and is paused just before it switches to the new version. Meanwhile region b becomes the
// key's primary region. It then removes a replica, and that change abandons the unfinished rotation. When region a
// resumes, its rotation must fail, and it must not use the new version.
func TestFormerPrimaryDoesNotSwitch(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.a.depose()
		proposed := make(chan bool)
		resume := make(chan bool)
		s.locked(func() {
			s.a.onPropose = func(c *storepb.Command) {
				if c.GetSwitchPrimary() != nil {
					proposed <- true
					<-resume
				}
			}
		})
		var rotation sync.WaitGroup
		var v2 crypto.VersionID
		var err error
		rotation.Go(func() { v2, err = s.a.rotate(s.k) })
		<-proposed
		s.b.depose()
		s.ok(s.b.promote(s.k))
		s.b.mustApply(&storepb.RemoveReplica{KeyId: s.k.id[:], Region: "c"})
		close(resume)
		rotation.Wait()
		s.requireIncomplete(err, "no longer the key's primary region")
		s.requireUse(false, v2, s.a)
	})
}

// Region b becomes a key's primary region while the old primary, region a, is cut off. Unaware of that, region a starts
// a rotation and tries to disable the key in all regions. The other regions reject both. After region a is added back
// as a replica, region b's status reports both conflicts, and the operator resolves them.
func TestOldPrimaryReturnsAfterPromotion(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.a)
		s.ok(s.b.promote(s.k, "a"))
		v2 := s.mustRotate(s.b)
		s.reconnect()
		unconfirmed := s.stuckRotation(s.a, "primary region is b")
		s.mustChangeEverywhere(s.a, disable, "b refused, c refused")
		s.requireState(s.b, store.Enabled)

		// Adding region a back as a replica needs --take-over. It then uses region b's new key version, and not the version
		// from its own stuck rotation.
		s.requireRejected(s.b.addReplica(s.k, s.a), "--take-over")
		s.ok(s.b.addReturningReplica(s.k, s.a))
		s.requireUse(true, v2, s.a)
		s.requireUse(false, unconfirmed, s.a)
		time.Sleep(time.Second)
		// The first conflict is region a's attempt to disable the key in all regions. A newer enable from region b
		// supersedes it.
		s.requireProblem(s.b, "a", protocol.ReplicaRefused, "later global change")
		s.mustChangeEverywhere(s.b, enable, "a done, c done")
		time.Sleep(time.Second)
		// The second conflict is the key version that only region a has. That region distributes the version once it is the
		// key's primary region again.
		s.requireProblem(s.b, "a", protocol.ReplicaExtraVersion, "promote it")
		s.ok(s.a.promote(s.k))
		s.converge(s.a)
	})
}

// promoteBoth promotes regions b and c at the same moment, so that each takes itself for the key's primary region.
func (s *scene) promoteBoth() {
	s.t.Helper()
	s.locked(func() {
		s.b.onPropose = func(*storepb.Command) { time.Sleep(time.Second) }
		s.c.onPropose = s.b.onPropose
	})
	var errB, errC error
	var wg sync.WaitGroup
	wg.Go(func() { errB = s.b.promoteHere(s.k) })
	wg.Go(func() { errC = s.c.promoteHere(s.k) })
	wg.Wait()
	s.ok(errB)
	s.ok(errC)
	s.locked(func() {
		s.b.onPropose = nil
		s.c.onPropose = nil
	})
}

// Regions b and c are both promoted to be a key's primary region at the same moment. Each then starts a rotation that
// it cannot finish. Promoting one of them again resolves the conflict, but only region c is accepted, because it has
// seen the later change. That finishes region c's rotation. Promoting region b afterwards distributes its new key
// version too.
func TestTwoRegionsArePromotedAtOnce(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.ok(s.a.follow(s.k, s.b))
		s.promoteBoth()
		s.requireUse(false, s.stuckRotation(s.b, "meridian key promote"), s.a, s.b)
		version := s.stuckRotation(s.c, "meridian key promote")
		s.requireProblem(s.b, "c", protocol.ReplicaOtherPrimary, "promote")
		s.requireRejected(s.b.promote(s.k), "c has seen a later change")
		s.ok(s.c.promote(s.k))
		time.Sleep(retryTime)
		s.requireUse(true, version, s.a, s.b, s.c)
		s.ok(s.b.promote(s.k)) // this distributes the key version that region b has and region c lacks
		s.converge(s.b)
	})
}

// Two regions both consider themselves a key's primary region. At the same instant, one enables the key in all regions,
// and the other disables it in all regions. Once they are reconciled, the key must be disabled.
func TestDisableWinsOverAnEnableWithTheSameRevision(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.b)
		s.b.mustApply(&storepb.SetPrimaryRegion{KeyId: s.k.id[:], Region: "b",
			Revision: s.b.key(s.k).Replication.Revision})
		time.Sleep(time.Second)
		s.a.mustApply(&storepb.GiveOrder{KeyId: s.k.id[:], Kind: storepb.Order_ENABLE})
		s.b.mustApply(&storepb.GiveOrder{KeyId: s.k.id[:], Kind: storepb.Order_DISABLE})
		time.Sleep(time.Second)
		s.ok(s.a.follow(s.k, s.b))
		s.ok(s.c.follow(s.k, s.b))
		s.reconnect()
		s.converge(s.b)
		s.requireState(s.c, store.Disabled)
	})
}

// During a partition, regions a and b remove each other from a key's replicas, and each rotates the key alone. Region b
// then adds region a as a replica again. After each has been made the primary region in turn, both must hold both new
// versions.
func TestRegionsRemoveEachOtherAndBothRotate(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.cut(s.a)
		s.ok(s.a.removeReplica(s.k, s.b))
		s.ok(s.b.promote(s.k, "a"))
		inA := s.mustRotate(s.a)
		inB := s.mustRotate(s.b)
		s.reconnect()
		s.ok(s.b.addReturningReplica(s.k, s.a))
		time.Sleep(time.Second)
		s.requireProblem(s.b, "a", protocol.ReplicaExtraVersion, "promote it")
		s.ok(s.a.promote(s.k))
		time.Sleep(time.Second)
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.require(s.holds(s.b, inA) && s.holds(s.a, inB), "the versions were not merged")
	})
}

// Region b is restored from a backup that predates a key's rotation. It cannot become the key's primary region until it
// has received the missing version.
func TestRegionWithoutAllVersionsIsNotPromoted(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		backup := s.b.backup()
		s.mustRotate(s.a)
		s.b.stop()
		b := s.b.restore(backup, nil)
		s.dropMaterial(b)
		b.linkAll()
		time.Sleep(time.Second)
		s.requireRejected(b.promote(s.k), "a has versions of the key that b lacks")
		s.setIntercept(nil)
		s.converge(s.a)
		s.ok(b.promote(s.k))
	})
}
