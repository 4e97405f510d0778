package replicate

import (
	"testing"
	"time"

	"meridian/store"
	"meridian/store/storepb"
)

func TestAcknowledgementOfOrderWaitsForSlowNode(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b)
		s.locked(func() { s.b.lag = time.Minute })
		// The request arrives twice, and the response is that to the second one, which changes nothing.
		s.setIntercept(func(m message) (Reply, error) {
			s.replay(m, 0)
			time.Sleep(time.Second)
			return s.serve(m)
		})
		s.mustOrder(s.a, disable, "b unknown")
	})
}

func TestDeletionIsOrderedWhileVersionIsPendingAndCancelled(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.c)
		v2 := s.stuckRotation(s.a, "cannot reach c")
		s.mustOrder(s.a, destroy, "b done, c unknown")
		s.skipped.Add(int64(8 * 24 * time.Hour))
		s.require(!s.a.destroyDue(s.k), "a has deleted the key before c knew")
		s.mustOrder(s.a, undelete, "b done, c unknown")
		s.reconnect()
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b, s.c)
		s.requireState(s.b, store.Enabled)
	})
}

func TestDeletionReachesRegionThatReturns(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.rejected(s.a.apply(&storepb.ScheduleKeyDeletion{KeyId: s.k.id[:], Days: 7}), "the key has replicas")
		s.cut(s.c)
		s.mustOrder(s.a, destroy, "b done, c unknown")
		s.skipped.Add(int64(8 * 24 * time.Hour))
		s.require(s.b.destroyDue(s.k), "b keeps the key")
		s.reconnect()
		time.Sleep(retryTime)
		s.requireState(s.c, store.PendingDeletion)
		s.require(!s.c.destroyDue(s.k), "the waiting period of c has not started with the global change's arrival")
		s.require(s.b.key(s.k) == nil, "the key has returned to b")
		s.require(s.a.destroyDue(s.k), "a keeps the key although all regions have the global change")
	})
}

func TestProtectedReplicaMissesDisableAndRefusesDeletion(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.b.mustApply(&storepb.SetDeletionProtection{KeyId: s.k.id[:], Enabled: true})
		s.a.depose()
		s.cut(s.b)
		s.mustOrder(s.a, disable, "b unknown, c done")
		s.reconnect()
		s.mustOrder(s.a, destroy, "b refused, c done")
		s.requireState(s.b, store.Disabled)
		s.rejected(s.b.apply(&storepb.EnableKey{KeyId: s.k.id[:]}), "everywhere")
	})
}

func TestOrdersAndRegionalStateAreIndependent(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.b.mustApply(&storepb.DisableKey{KeyId: s.k.id[:]})
		s.mustOrder(s.a, destroy, "b done, c done")
		s.c.mustApply(&storepb.CancelKeyDeletion{KeyId: s.k.id[:]})
		s.requireState(s.c, store.Disabled)
		s.mustOrder(s.a, undelete, "b done, c done")
		s.requireState(s.b, store.Disabled)
		s.requireState(s.c, store.Enabled)
	})
}

func TestFullReplicaObeysOrders(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.b.setLimits(1, 1, 0)
		s.stuckRotation(s.a, "limits.key_versions")
		s.mustOrder(s.a, disable, "b done")
	})
}
