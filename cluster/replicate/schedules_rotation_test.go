package replicate

import (
	"sync"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The primary region is lost just after it has started to encrypt with a new key version. The replica regions have not
// heard of that switch, but already hold the version as pending. So every ciphertext still decrypts after one of them
// is promoted.
func TestPrimaryIsLostBeforeReplicaHearsOfSwitch(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.dropSwitch()
		v2 := s.mustRotate(s.a)
		s.a.stop()
		s.setIntercept(nil)
		s.requireUse(false, v2, s.b)
		s.require(s.holds(s.b, v2), "b lacks the version")
		s.requireRejected(s.b.promote(s.k), "--lost a")
		s.ok(s.b.promote(s.k, "a"))
		s.mustRotate(s.b)
		s.converge(s.b)
	})
}

// While the replica region b is unreachable, a rotation's new key version must stay pending and unused. Retrying the
// rotation must not add another version. Once that region is back, the rotation finishes by itself.
func TestReplicaIsCutOffDuringRotation(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.b)
		v2 := s.stuckRotation(s.a, "cannot reach b")
		s.require(s.stuckRotation(s.a, "cannot reach b") == v2, "a retry has added a second version")
		time.Sleep(retryTime)
		s.requireUse(false, v2, s.a, s.c)
		s.requireProblem(s.a, "b", protocol.ReplicaUnreachable, "cannot reach b")
		s.require(s.a.status().PendingKeys == 1, "a does not report the pending version")
		s.reconnect()
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b, s.c)
	})
}

// Each pass of the loop starts a key rotation, and deposes the leader after a delay (the variable "life"). The delay
// grows, so that the leader is deposed at every step of the rotation in turn. While the replica region b is cut off,
// the new version must stay unused. Once that region is back, a later leader must finish the rotation.
func TestLeaderIsKilledAtEachStepOfRotation(t *testing.T) {
	tier.Slow(t)
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		for life := time.Duration(0); life < 2*PollInterval; life += 20 * time.Millisecond {
			s.a.depose()
			version := must.Get(s.a.startRotation(s.k))
			s.cut(s.b)
			s.a.elect()
			time.Sleep(life)
			s.a.depose()
			s.requireUse(false, version, s.a, s.c)
			s.reconnect()
			s.a.elect()
			time.Sleep(life)
			s.a.elect()
			time.Sleep(2 * time.Second)
			s.requireUse(true, version, s.a, s.b, s.c)
		}
		s.requireConverged(s.k, s.a)
	})
}

// During a rotation, one node of the replica region b stores the new key version, while the other node of that region
// lags a minute behind. Region a sends the version again, and reaches the node that already has it. That node must not
// acknowledge the version for its whole region, so the rotation stays pending until the lag ends.
func TestAcknowledgementOfRetryWaitsForSlowNode(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.a.depose()
		s.setIntercept(func(m message) (Reply, error) {
			if len(m.decoded().SealedMaterial) > 0 {
				s.locked(func() { s.b.lag = time.Minute })
			}
			return s.serve(m)
		})
		v2 := s.stuckRotation(s.a, "b has not confirmed")
		s.require(s.holds(s.b, v2), "the fast node of b lacks the version")
		s.stuckRotation(s.a, "cannot reach b") // The retry finds that region b already has the version.
		s.locked(func() { s.b.lag = 0 })
		s.mustRotate(s.a)
		s.requireUse(true, v2, s.a, s.b)
	})
}

// A rotation call races with the leader's background replication, which delivers the new version to region b first. The
// call must still succeed, and both regions must use the version.
func TestRotationSucceedsIfTheLeaderDeliversItsVersionFirst(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.a.depose()
		must.Get(s.a.startRotation(s.k))
		s.locked(func() { s.b.lag = 2 * time.Second })
		// The rotation's own request waits for a lagging node of region b. Meanwhile, deliver the version to that
		// region as the background replication would.
		s.running.Go(func() {
			time.Sleep(time.Second)
			s.locked(func() { s.b.lag = 0 })
			s.a.deliver(s.ctx, "b", []*snapshot{must.Get(s.a.snapshotOf(s.ctx, s.k.id))}, modeSync)
		})
		s.requireUse(true, s.mustRotate(s.a), s.a, s.b)
	})
}

// Region a is the key's primary region. During a rotation, one of its nodes lags ten seconds behind. The region must
// not use the new version before that node has it. The simulation checks this after every command.
func TestLeaderWaitsForItsOwnSlowNode(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.locked(func() { s.a.lag = 10 * time.Second })
		v2 := must.Get(s.a.startRotation(s.k))
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b)
	})
}

// A key gets a replica in another region just before its new version would become the primary version. The rotation
// must then wait for that region too.
func TestRegionIsAddedBetweenAcknowledgementAndSwitch(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.a.depose()
		var once sync.Once
		s.locked(func() {
			s.a.onPropose = func(c *storepb.Command) {
				if c.GetSwitchPrimary() == nil {
					return
				}
				once.Do(func() {
					s.cut(s.c)
					s.a.mustApply(&storepb.AddReplica{KeyId: s.k.id[:], Region: "c"})
				})
			}
		})
		v2 := s.stuckRotation(s.a, "cannot reach c")
		s.requireUse(false, v2, s.a, s.b)
		s.reconnect()
		s.a.elect()
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b, s.c)
	})
}

// A rotation is stuck because the replica region b has not received the new version, while the replica region c has.
// Then region c is removed as a replica, and must not be able to decrypt new data. So the version that it holds must
// never be used, and it must not get the next one.
func TestRemovalAbandonsPendingVersion(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.dropMaterial(s.b)
		v2 := s.stuckRotation(s.a, "b has not confirmed")
		s.require(s.holds(s.c, v2), "c lacks the pending version")
		s.ok(s.a.removeReplica(s.k, s.c))
		s.setIntercept(nil)
		s.converge(s.a)
		s.requireUse(false, v2, s.a, s.b, s.c)
		v3 := s.mustRotate(s.a)
		time.Sleep(retryTime)
		s.require(v3 != v2 && !s.holds(s.c, v3), "the removed region has the new version")
	})
}

// The replica region b is restored from a backup that has a pending key version. The primary region has since abandoned
// that version, and rotated to a newer one. Region b cannot get the newer version, because the test blocks all requests
// that would bring it key material. It must discard the abandoned version anyway.
func TestIncompleteReplicaAbandonsPendingVersion(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.dropMaterial(s.c)
		s.stuckRotation(s.a, "c has not confirmed")
		backup := s.b.backup()
		s.ok(s.a.removeReplica(s.k, s.c))
		s.mustRotate(s.a)
		s.b.stop()
		b := s.b.restore(backup, nil)
		s.dropMaterial(b)
		b.linkAll()
		time.Sleep(retryTime)
		s.require(len(b.key(s.k).Replication.Regions) == 2, "b has not heard of the removal")
		s.require(b.key(s.k).NextVersion.IsZero(), "b would switch to the abandoned version if it were promoted")
	})
}
