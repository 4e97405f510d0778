package replicate

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// revocations lists the ways to disable or delete a key, each with the resulting key state. The tests use them in a
// key's primary region, after its replicas have been removed or declared lost.
var revocations = []struct {
	name   string
	revoke func(*region, *trackedKey) error
	want   store.KeyState
}{
	{"disable", disableHere, store.Disabled},
	{"delete", deleteHere, store.PendingDeletion},
	{"disable everywhere", globalChange(disable), store.Disabled},
	{"delete everywhere", globalChange(destroy), store.PendingDeletion},
}

func disableHere(r *region, k *trackedKey) error { return r.apply(&storepb.DisableKey{KeyId: k.id[:]}) }

func deleteHere(r *region, k *trackedKey) error {
	return r.apply(&storepb.ScheduleKeyDeletion{KeyId: k.id[:], Days: 30})
}

func globalChange(order *storepb.GiveOrder) func(*region, *trackedKey) error {
	return func(r *region, k *trackedKey) error {
		_, err := r.changeEverywhere(k, order)
		return err
	}
}

func (r *region) deleteMaterial(k *trackedKey) {
	r.w.locked(func() { k.forget(r.name) })
	r.mustApply(&storepb.DeleteKeyMaterial{KeyId: k.id[:]})
}

// loseA simulates the loss of region a, the key's primary region. It replicates the key to the given regions, and cuts
// region a off. It then promotes region b to primary, and declares region a lost.
func (s *scene) loseA(replicas ...*region) {
	s.t.Helper()
	s.replicate(replicas...)
	s.cut(s.a)
	s.ok(s.b.promote(s.k, "a"))
}

// skipDays moves all clocks forward.
func (w *world) skipDays(days time.Duration) { w.skipped.Add(int64(days * 24 * time.Hour)) }

// deleteAndWait schedules the key's deletion in one region, lets the waiting period pass, and then deletes the key
// there.
func (s *scene) deleteAndWait(r *region) {
	s.t.Helper()
	s.ok(deleteHere(r, s.k))
	s.skipDays(31)
	s.require(r.destroyDue(s.k), "%s keeps the key after its waiting period", r.name)
}

// purge permanently destroys a soft-deleted key in one region, after skipping the days in which it can be undeleted.
func (s *scene) purge(r *region) {
	s.skipDays(4)
	r.mustApply(&storepb.PurgeKeys{KeyIds: [][]byte{s.k.id[:]}})
}

// Region a, a key's primary region, is lost. Region b becomes the primary, and disables or deletes the key. When
// region a is added back as a replica, its copy must be disabled or deleted too. Neither copy may change its state when
// region a then becomes the primary again.
func TestRevocationDuringOutageReachesReturningRegion(t *testing.T) {
	for _, revocation := range revocations {
		t.Run(revocation.name, func(t *testing.T) {
			schedule(t, allKinds, func(s *scene) {
				s.loseA(s.b)
				s.ok(revocation.revoke(s.b, s.k))
				s.reconnect()
				s.a.elect()
				time.Sleep(time.Second)
				s.requireProblem(s.a, "b", protocol.ReplicaOtherPrimary, "to revoke it, run meridian key replica add")
				s.ok(s.b.addReturningReplica(s.k, s.a))
				s.requireState(s.a, revocation.want)
				s.ok(s.a.promote(s.k))
				s.converge(s.a)
				s.requireState(s.a, revocation.want)
				s.requireState(s.b, revocation.want)
			})
		})
	}
}

// Region b is removed from a key's replicas while it is unreachable. Region a then disables or deletes the key. When
// region b is added again, its old copy must be disabled or deleted too.
func TestRevocationReachesRemovedReplicaThatReturns(t *testing.T) {
	for _, revocation := range revocations {
		t.Run(revocation.name, func(t *testing.T) {
			schedule(t, []keyKind{symmetric}, func(s *scene) {
				s.replicate(s.b)
				s.cut(s.b)
				s.ok(s.a.removeReplica(s.k, s.b))
				s.ok(revocation.revoke(s.a, s.k))
				s.reconnect()
				s.ok(s.a.addReplica(s.k, s.b))
				s.requireState(s.b, revocation.want)
			})
		})
	}
}

// Region a, a key's primary region, is lost. Region b becomes the primary, and schedules the key's deletion. When
// region a is added back as a replica ten days later, its copy must get the same deletion date, to within a day.
// Cancelling the deletion in all regions must then enable both copies.
func TestReturningRegionKeepsWaitingPeriodAndCanUndelete(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.loseA(s.b)
		s.ok(deleteHere(s.b, s.k))
		s.skipDays(10)
		s.reconnect()
		s.ok(s.b.addReturningReplica(s.k, s.a))
		later := s.a.key(s.k).DeleteAt.Sub(s.b.key(s.k).DeleteAt)
		s.require(later >= 0 && later < 24*time.Hour, "a deletes the key %v later than b, want less than a day", later)
		s.mustChangeEverywhere(s.b, undelete, "a done")
		s.requireState(s.a, store.Enabled)
		s.requireState(s.b, store.Enabled)
	})
}

// Region a, a key's primary region, is cut off. Region b becomes the primary, and disables or deletes the key. Region a
// still considers itself primary, and later tries to enable the key in all regions. That must not undo the change in
// region b. So region a cannot become the primary again, and when it is added back as a replica, its copy is disabled
// or deleted.
func TestLaterEnableInTheReturningRegionUndoesNoRevocation(t *testing.T) {
	for _, revocation := range revocations {
		t.Run(revocation.name, func(t *testing.T) {
			schedule(t, []keyKind{symmetric}, func(s *scene) {
				s.loseA(s.b)
				s.ok(revocation.revoke(s.b, s.k))
				time.Sleep(time.Second)
				s.mustChangeEverywhere(s.a, enable, "b unknown")
				s.reconnect()
				s.requireRejected(s.a.promote(s.k), "has taken the key out of use")
				s.ok(s.b.addReturningReplica(s.k, s.a))
				s.requireState(s.a, revocation.want)
			})
		})
	}
}

// During a partition, regions a and b both act as a key's primary region. Region a enables the key, and region b
// disables it. Region a's clock is a minute ahead, so its enable looks newer than any disable that region b can issue.
// When region b adds region a back as a replica, the call must report that the key is still enabled there. A minute
// later the same call must succeed, and disable the key there.
func TestReturnWaitsUntilARevocationCanSupersedeAnEnableFromTheFuture(t *testing.T) {
	simulate(t, 1, func(w *world) {
		w.skews["a"] = time.Minute
		s := &scene{world: w, a: w.addRegion("a"), b: w.addRegion("b")}
		s.k = s.b.createKey(symmetric)
		s.ok(s.b.addReplica(s.k, s.a))
		s.cut(s.a)
		s.ok(s.b.removeReplica(s.k, s.a))
		s.ok(s.a.promote(s.k, "b"))
		s.mustChangeEverywhere(s.a, enable, "")
		s.ok(disableHere(s.b, s.k))
		s.reconnect()
		s.requireIncomplete(s.b.addReturningReplica(s.k, s.a), "its copy in a still serves")
		time.Sleep(time.Minute)
		s.ok(s.b.addReturningReplica(s.k, s.a))
		s.requireState(s.a, store.Disabled)
	})
}

// Region a, a key's primary region, is cut off, and region b becomes the primary. Region b schedules the key's deletion
// in all regions and cancels it, which leaves the key disabled. Region a then enables its own copy.
//
// When region a is added back as a replica, region b must not send it the cancelled deletion in order to revoke that
// copy. The call reports that it is incomplete, and succeeds once the operator has disabled the key in all regions.
func TestReturnRestartsNoDeletionThatWasCancelled(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.loseA(s.b)
		s.mustChangeEverywhere(s.b, destroy, "")
		s.b.mustApply(&storepb.CancelKeyDeletion{KeyId: s.k.id[:]})
		time.Sleep(time.Second)
		s.mustChangeEverywhere(s.a, enable, "b unknown")
		s.reconnect()
		s.requireIncomplete(s.b.addReturningReplica(s.k, s.a), "disable or delete the key everywhere again")
		s.requireState(s.b, store.Disabled)
		s.mustChangeEverywhere(s.b, disable, "a done")
		s.ok(s.b.addReturningReplica(s.k, s.a))
	})
}

// Region a, a key's primary region, is lost. Region b becomes the primary, and disables only its own copy, so region c
// keeps serving the key. Adding region a back as a replica must fail, because its copy is still enabled, and region b
// cannot disable it without disabling region c's copy too. Once the operator has disabled the key in region a directly,
// the call succeeds, and region c's copy stays enabled.
func TestReturnFailsIfKeyIsDisabledInOneOfSeveralRegions(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.loseA(s.b, s.c)
		s.ok(disableHere(s.b, s.k))
		s.reconnect()
		s.a.elect()
		time.Sleep(time.Second)
		s.requireProblem(s.a, "c", protocol.ReplicaOtherPrimary, "--to a --take-over --region b")
		s.requireRejected(s.b.addReturningReplica(s.k, s.a), "meridian key disable "+s.k.id.String()+" --here --region a")
		s.ok(disableHere(s.a, s.k))
		s.ok(s.b.addReturningReplica(s.k, s.a))
		s.requireState(s.c, store.Enabled)
	})
}

// The key is disabled only in its primary region. Region b already has a replica. Adding region b a second time must
// leave that replica enabled.
func TestRepeatedAddKeepsRegionalDisableRegional(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.ok(disableHere(s.a, s.k))
		s.ok(s.a.addReplica(s.k, s.b))
		s.requireState(s.b, store.Enabled)
	})
}

// Region a, a key's primary region, is lost. Region b becomes the primary, and deletes the key's imported material.
// Adding region a back as a replica must fail until the operator has deleted the material there too.
func TestReturnFailsIfImportedMaterialWasDeleted(t *testing.T) {
	schedule(t, []keyKind{imported}, func(s *scene) {
		s.loseA(s.b)
		s.b.deleteMaterial(s.k)
		s.reconnect()
		s.requireRejected(s.b.addReturningReplica(s.k, s.a), "meridian key delete-material "+s.k.id.String()+" --region a")
		s.a.deleteMaterial(s.k)
		s.ok(s.b.addReturningReplica(s.k, s.a))
		s.converge(s.b)
	})
}

// Region a is restored from a backup, and so loses a key's imported material. Region b becomes the key's primary
// region, and disables the key. Once region a has imported the material again and is added back as a replica, its copy
// must be disabled too.
func TestImportAfterReturnLiftsNoRevocation(t *testing.T) {
	withLostImport(t, func(s lostImport) {
		s.ok(s.b.promote(s.k, "a"))
		s.ok(disableHere(s.b, s.k))
		s.requireIncomplete(s.b.addReturningReplica(s.k, s.a), "import it again")
		s.ok(s.a.importMaterial(s.k.id, s.version, s.material))
		s.ok(s.b.addReturningReplica(s.k, s.a))
		s.requireState(s.a, store.Disabled)
	})
}

func TestKeyThatIsPendingDeletionGetsNoNewCopy(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.loseA(s.b)
		s.ok(deleteHere(s.b, s.k))
		err := s.b.addReplica(s.k, s.c)
		s.require(errors.As(err, new(*StateError)), "got the error %v, want a StateError", err)
		s.require(s.c.key(s.k) == nil, "c has a copy of the key, want none")
	})
}

// requireRemainingCopies checks which of the keys that region b has deleted still exist in the given region. The
// parameter want lists the expected states of those copies.
func (s *scene) requireRemainingCopies(r *region, want ...store.KeyState) {
	s.t.Helper()
	copies, next, err := s.b.RemainingCopies(s.ctx, r.name, crypto.KeyID{})
	s.ok(err)
	s.require(len(copies) == len(want) && next == nil, "%s has the copies %v, want %v", r.name, copies, want)
	for i, c := range copies {
		s.require(c.Key == s.k.id && store.KeyState(c.Report.State) == want[i], "%s has the copy %v, want %s in state %s",
			r.name, c, s.k.id, want[i])
	}
}

// Region a, a key's primary region, is lost. Region b becomes the primary, deletes the key, and later destroys it for
// good. When region a is reachable again, both regions must report that it still has a copy, until the operator deletes
// that copy too.
func TestKeyIsDestroyedDuringOutage(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.loseA(s.b)
		s.deleteAndWait(s.b)
		_, _, err := s.b.RemainingCopies(s.ctx, "a", crypto.KeyID{})
		s.requireRejected(err, "cannot reach a")
		s.reconnect()
		s.requireRemainingCopies(s.a, store.Enabled)
		s.purge(s.b)
		s.requireRemainingCopies(s.a, store.Enabled)
		s.requireRemainingCopies(s.c)
		time.Sleep(retryTime)
		s.requireProblem(s.a, "b", protocol.ReplicaRefused,
			"destroyed in b, but not in a: run meridian key delete "+s.k.id.String()+" --everywhere --region a")
		s.mustChangeEverywhere(s.a, destroy, "b done")
		s.requireRemainingCopies(s.a, store.PendingDeletion)
		time.Sleep(retryTime)
		s.require(len(s.a.status().Problems) == 0, "a reports %+v, want no problem", s.a.status())
		s.skipDays(8)
		s.require(s.a.destroyDue(s.k), "a keeps the key after its waiting period")
	})
}

// RemainingCopies asks another region whether it still has the keys that this region has destroyed, one page of keys at
// a time. Here the destroyed keys fill one page, with one key left over. A listing from the first key must therefore
// point to a second page, and a listing from the second key must not.
func TestRemainingCopiesAreListedInPages(t *testing.T) {
	simulate(t, 1, func(w *world) {
		b := w.addRegion("b")
		w.addRegion("a")
		var list []store.KeyRevocation
		for i := range MaxDeletedKeysPerPage + 1 {
			list = append(list, store.KeyRevocation{Key: crypto.KeyID{1, byte(i >> 8), byte(i)}, State: store.Destroyed})
		}
		b.stop()
		b = b.restore(b.backup(), list)
		b.linkAll()
		_, next, err := b.RemainingCopies(w.ctx, "a", crypto.KeyID{})
		w.ok(err)
		last := list[MaxDeletedKeysPerPage].Key
		w.require(next != nil && *next == last, "the second page starts at %v, want %s", next, last)
		_, next, err = b.RemainingCopies(w.ctx, "a", list[1].Key)
		w.ok(err)
		w.require(next == nil, "exactly one page of keys is followed by a page at %v, want none", next)
	})
}

// Region b is removed from a key's replicas, and deletes its copy. It can be added again once it has undeleted that
// copy, but not once the copy is destroyed for good.
func TestRegionThatHasDeletedItsCopyIsAddedAgain(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.ok(s.a.removeReplica(s.k, s.b))
		s.deleteAndWait(s.b)
		// Region b has deleted only its own copy, so the copy in region a must not be reported as having missed a
		// deletion.
		s.requireRemainingCopies(s.a)
		s.requireRejected(s.a.addReplica(s.k, s.b), "meridian key undelete "+s.k.id.String()+" --here --region b")
		s.b.mustApply(&storepb.UndeleteKey{KeyId: s.k.id[:]})
		s.ok(s.a.addReplica(s.k, s.b))

		s.ok(s.a.removeReplica(s.k, s.b))
		s.deleteAndWait(s.b)
		s.purge(s.b)
		s.requireRejected(s.a.addReplica(s.k, s.b), "destroyed in b, which can never hold it again")
	})
}

// A rotation is stuck because region c is unreachable. Removing that region, or declaring it lost, abandons the new key
// version. That must not count as a rotation: the key's dates of the last and the next rotation must not change.
func TestAbandonedVersionIsNoRotation(t *testing.T) {
	abandon := map[string]func(*scene) (*region, error){
		"removal":   func(s *scene) (*region, error) { return s.a, s.a.removeReplica(s.k, s.c) },
		"promotion": func(s *scene) (*region, error) { return s.b, s.b.promote(s.k, "c") },
	}
	for name, abandon := range abandon {
		t.Run(name, func(t *testing.T) {
			schedule(t, rotatingKinds, func(s *scene) {
				s.replicate(s.b, s.c)
				if s.k.kind == symmetric {
					interval := 90 * 24 * time.Hour
					s.a.mustApply(&storepb.UpdateRotationPolicy{KeyId: s.k.id[:], IntervalMs: interval.Milliseconds()})
				}
				s.mustRotate(s.a)
				want := s.a.key(s.k)
				s.skipDays(10)
				s.cut(s.c)
				s.stuckRotation(s.a, "cannot reach c")
				primary, err := abandon(s)
				s.ok(err)
				s.converge(primary)
				for _, r := range []*region{s.a, s.b} {
					got := r.key(s.k)
					s.require(got.LastRotation.Equal(want.LastRotation) && got.NextRotation.Equal(want.NextRotation),
						"%s has the last and next rotation at %v and %v, want %v and %v",
						r.name, got.LastRotation, got.NextRotation, want.LastRotation, want.NextRotation)
				}
			})
		})
	}
}
