package pairs_test

import (
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/jobs"
	"meridian/cluster/protocol"
	"meridian/store"
)

// newDeletedScene returns two paired regions, in both of which the test's key (s.key) is soft-deleted.
func newDeletedScene(t *testing.T) *pairScene {
	s := newPairScene(t, 0)
	s.succeeds(s.a.deleteKey(s.key))
	s.settle()
	s.skipDays()
	s.requireReady()
	return s
}

func (r *simRegion) isSoftDeleted(k *simKey) bool {
	return r.findDeleted(k.item().Name) != nil
}

// wantHeld requires that each of the regions postpones the purge of s.key, and lists that key in its status.
func (s *pairScene) wantHeld(regions ...*simRegion) {
	s.t.Helper()
	for _, r := range regions {
		r.purgeDueKeys()
		if !r.isSoftDeleted(s.key) {
			s.violate(purgedAlone, "%s does not hold %s", r.ID, s.key.id)
		}
		if held := r.status().HeldKeys; held.Count != 1 || !slices.Equal(held.IDs, []string{s.key.id}) {
			s.t.Errorf("%s reports the held keys %+v, want %s", r.ID, held, s.key.id)
		}
	}
}

// A key is soft-deleted in both regions. Region a, which owns the key, undeletes it while the link is cut. Region b
// must postpone the purge of its copy until the undelete has arrived, and then keep the key.
func TestFollowerHoldsKeyThatItsHomeHasUndeleted(t *testing.T) {
	s := newDeletedScene(t)
	s.setCut(true)
	s.succeeds(s.a.undeleteKey(s.key))
	s.skipDays()
	s.wantHeld(s.b)
	s.setCut(false)
	// Region b can now reach region a, but has not received the undelete yet.
	s.b.stepPair()
	s.wantHeld(s.b)
	s.requireReady()
	s.wantKeptButDisabled()
}

// A key is soft-deleted in both regions, and the three days to undelete it have passed. Region b must postpone the
// purge of its copy until region a, which owns the key, has purged its own.
func TestFollowerPurgesOnlyAfterItsHome(t *testing.T) {
	s := newDeletedScene(t)
	s.advance(4 * simDay)
	s.wantHeld(s.b)
	s.requirePurged()
}

// Region a soft-deletes a key, and the time to undelete it passes before any replication runs. Region a must postpone
// the purge until region b has learned of the soft deletion.
func TestHomeHoldsKeyUntilItsDeletionIsDelivered(t *testing.T) {
	s := newPairScene(t, 0)
	s.succeeds(s.a.deleteKey(s.key))
	s.settle()
	s.skipDays()
	s.skipDays()
	s.wantHeld(s.a)
	s.settle()
	s.requirePurged()
}

// While the link is cut, region b declares region a lost, and cancels a key's scheduled deletion. Region a still
// soft-deletes its copy when the waiting period ends, but must not purge it, whether or not the link is back. After the
// regions have been merged again, the key must still work in region b.
func TestLostRegionHoldsKeyThatTheSurvivorHasKept(t *testing.T) {
	for _, isCut := range []bool{false, true} {
		s := newPairScene(t, 0)
		s.scheduleDeletionAndCut()
		s.b.takeOver()
		s.succeeds(s.b.cancelDeletion(s.key))
		s.setCut(isCut)
		s.settle()
		s.skipDays()
		s.skipDays()
		s.wantHeld(s.a)
		s.rejoinExpectingFinding("")
		if code := s.b.decide(simCall{s.accessKey, s.key}); code != "" {
			s.violate(keptKeyDeleted, "the survivor responds %s", code)
		}
	}
}

// Region b is reachable, but was restored from a backup, and replication has not resumed since. Region a must postpone
// the purge of a soft-deleted key, even after the three days to undelete it.
func TestHomeHoldsKeyUnlessItsPartnerIsActive(t *testing.T) {
	s := newDeletedScene(t)
	s.b.restore(s.b.backUp(), true)
	s.link()
	s.advance(4 * simDay)
	s.wantHeld(s.a)
}

// The purge of a soft-deleted key is overdue, because the link is cut. Region b then declares region a lost. From that
// moment, region b must wait three more days (store.UndeleteWindow), and then purge the key without its partner.
func TestSurvivorPurgesThreeDaysAfterItsTakeover(t *testing.T) {
	s := newDeletedScene(t)
	s.setCut(true)
	s.skipDays()
	s.b.takeOver()
	s.advance(store.UndeleteWindow - time.Millisecond)
	s.wantHeld(s.a, s.b)
	s.advance(time.Millisecond)
	s.b.purgeDueKeys()
	if s.b.isSoftDeleted(s.key) {
		t.Error("the survivor still holds the key")
	}
}

// Region b has declared region a lost, and starts to bring it back into the pair. The link is cut before the regions
// have merged their data. Eight days later, both must still postpone the purge of a soft-deleted key.
func TestSurvivorDoesNotPurgeWhileItMerges(t *testing.T) {
	s := newDeletedScene(t)
	s.b.rejoin()
	s.setCut(true)
	s.settle()
	s.skipDays()
	s.wantHeld(s.a, s.b)
}

// While the link is cut, both regions postpone the purge of a soft-deleted key. Once they have unpaired, they purge it.
func TestUnpairReleasesHeldKeys(t *testing.T) {
	s := newDeletedScene(t)
	s.setCut(true)
	s.skipDays()
	s.wantHeld(s.a, s.b)
	for _, r := range s.regions() {
		s.succeeds(r.changePair(protocol.ActionUnpairRegion))
	}
	s.requirePurged()
}

// Region b deletes only its own copy of a key, as the CLI's --here does. It purges that copy on schedule, although the
// key stays in use in region a.
func TestCopyThatWasDeletedHereIsPurged(t *testing.T) {
	s := newPairScene(t, 0)
	s.succeeds(s.b.deleteCopy(s.key))
	s.skipDays()
	s.skipDays()
	s.requirePurged()
	s.wantCode("", s.a)
}

// Region a schedules a key's deletion, and region b cancels the deletion of its own copy only (--here in the CLI). The
// key is then no longer replicated. Region a must still purge its copy, even if region b has meanwhile become the owner
// of all replicated keys.
func TestCopyThatWasKeptHereDoesNotPreventTheHomesPurge(t *testing.T) {
	for _, movesHome := range []bool{false, true} {
		w := newPairedWorld(t, 0)
		key := params{"KeyId": w.a.createUntrackedKey(nil).id}
		w.a.OK(t, "ScheduleKeyDeletion", apitest.With(key, "PendingWindowInDays", "7"))
		w.settle()
		w.b.OK(t, "CancelKeyDeletion", apitest.With(key, "Scope", "region"))
		w.skipDays()
		w.settle()
		if movesHome {
			w.b.rejoin()
		}
		w.requireReady()
		w.advance(store.UndeleteWindow)
		w.requirePurged()
		w.b.OK(t, "DescribeKey", key)
	}
}

// A key is soft-deleted in both regions. Region b is restored from a backup, and replication between the two resumes.
// An undelete in region a must bring back region b's copy too.
func TestHomeUndeletesCopyThatARestoreHasDeleted(t *testing.T) {
	s := newDeletedScene(t)
	s.b.restore(s.b.backUp(), true)
	s.a.rejoin()
	s.requireReady()
	s.succeeds(s.a.undeleteKey(s.key))
	s.wantKeptButDisabled()
}

// A key whose purge has to wait for the partner must not delay the purge of other keys.
func TestNeitherHeldKeysNorPendingChangesDelayOtherPurges(t *testing.T) {
	s := newPairScene(t, 0)
	createAndDelete := func(p params) *simKey {
		k := s.a.createUntrackedKey(p)
		s.a.OK(t, "ScheduleKeyDeletion", params{"KeyId": k.id, "PendingWindowInDays": "7"})
		return k
	}

	// Delete more replicated keys than the purge job handles in one batch, and then one local (unreplicated) key. With
	// the link cut, the replicated keys must wait for the partner region, but the local key must be purged.
	var kept *simKey
	for range jobs.BatchSize + 1 {
		kept = createAndDelete(nil)
	}
	s.settle()
	s.skipDays()
	local := createAndDelete(params{"Local": "true"})
	s.settle()
	s.setCut(true)
	s.skipDays()
	s.skipDays()
	if s.a.isSoftDeleted(local) || s.a.status().HeldKeys.Count != jobs.BatchSize+1 {
		s.violate(isStuck, "the local key waits behind the held ones, or those are purged")
	}

	// Each region makes a change that is not replicated yet: region a undeletes one key, and region b creates one. Once
	// the regions can reach each other, region b must purge all the deleted keys except the undeleted one.
	s.a.OK(t, protocol.ActionUndeleteKey, params{"KeyId": kept.id})
	s.b.createKey(false)
	s.setCut(false)
	for _, r := range s.regions() {
		r.status() // The regions make contact, but deliver no changes.
		r.purgeDueKeys()
	}
	if held := s.b.status().HeldKeys.IDs; !slices.Equal(held, []string{kept.id}) {
		s.violate(isStuck, "the follower holds %v, want only %s", held, kept.id)
	}
}

// Region a undeletes a key, and region b then deletes only its own copy. The pair's status must report that as a
// problem. After the operator follows the advice in the status, the pair must be ready for a failover again.
func TestStatusNamesACopyThatIsDeletedAloneAfterAnUndelete(t *testing.T) {
	s := newDeletedScene(t)
	s.succeeds(s.a.undeleteKey(s.key))
	s.requireReady()
	s.succeeds(s.b.deleteCopy(s.key))
	s.wantProblem(s.b, "alone")
	s.b.followAdvice()
	s.requireReady()
}

// An undelete of one region's copy of a key must not cancel a deletion that the key's owner has scheduled. Region b
// schedules the deletion of only its own copy. Five days later, the owner, region a, schedules the deletion in both
// regions. After three more days, region b's copy is soft-deleted, and region b undeletes it. The key must then still
// be pending deletion in both regions.
func TestUndeletingACopyCancelsNoDeletionOfItsHome(t *testing.T) {
	s := newPairScene(t, 0)
	s.succeeds(s.b.deleteCopy(s.key))
	s.skip(5 * simDay)
	s.succeeds(s.a.deleteKey(s.key))
	s.settle()
	s.skip(3 * simDay)
	s.wantProblem(s.b, "alone")
	s.succeeds(s.b.undeleteKey(s.key))
	s.requireReady()
	s.wantCode(protocol.CodeRejectedPendingDeletion, s.a, s.b)
}

// Region b is restored from a backup that predates a key, and then becomes the owner of all of region a's keys. So the
// key's new owner has no record of it. Region a must still purge its soft-deleted copy, and the pair must become ready
// for a failover again.
func TestPurgedKeyThatARestoredHomeNeverGotIsNoProblem(t *testing.T) {
	s := &pairScene{pairWorld: newPairedWorld(t, 0)}
	backup := s.b.backUp()
	s.key = s.a.createKey(false)
	s.succeeds(s.a.deleteKey(s.key))
	s.requireReady()
	s.b.restore(backup, true)
	s.skipDays()
	s.b.rejoin()
	s.settle()
	s.skipDays()
	s.requirePurged()
	s.requireReady()
}
