package store

import (
	"testing"

	"meridian/store/storepb"
)

// handoverStep returns a command for one step of a handover, for the region that pairedRegion returns. A handover
// transfers the ownership of all replicated keys and users to one region of a pair, here given by the parameter "to".
// Only the owner may change them.
func handoverStep(step storepb.ChangeHandover_Step, to string) *storepb.ChangeHandover {
	return &storepb.ChangeHandover{Step: step, Generation: 1, Id: baseTimestamp, To: to}
}

// A handover transfers the ownership of the replicated keys and users between two paired regions. The command that
// starts it must name one of the two regions, and carry the number that identifies their current pairing (Generation).
// The handover's id is a timestamp, which must be set and must not be in the future.
func TestRejectedStartsOfAHandover(t *testing.T) {
	type step = storepb.ChangeHandover
	r := pairedRegion(t)
	start := handoverStep(storepb.ChangeHandover_START, peerRegion)
	malformed := invalidResult("a malformed change of a handover")
	r.wantRejected(malformed, edited(start, func(c *step) { c.Id = 0 }))
	r.wantRejected(malformed, edited(start, func(c *step) { c.Id = r.timestamp + 1 }))
	r.wantRejected(malformed, edited(start, func(c *step) { c.To = thirdRegion }))
	r.wantRejected(rejectedResult(storepb.Rejection_PAIR_STATE), edited(start, func(c *step) { c.Generation++ }))
	r.mustApply(start)
}

// A handover transfers the ownership of the replicated keys and users from one region of a pair to the other. While it
// runs, both regions reject changes to those objects. Other objects are unaffected, and cancelling the handover allows
// changes again.
func TestHandoverPausesChangesOfPairedObjects(t *testing.T) {
	// The first two commands start and cancel a transfer of ownership from this region to its partner. The other two do
	// the same for a transfer from the partner to this region.
	give := handoverStep(storepb.ChangeHandover_START, peerRegion)
	stopGiving := handoverStep(storepb.ChangeHandover_CANCEL, peerRegion)
	expect := handoverStep(storepb.ChangeHandover_START, ownRegion)
	stopExpecting := handoverStep(storepb.ChangeHandover_CANCEL, ownRegion)
	// The field Here limits a command to this region's copy of the key.
	deleteCopy := &storepb.ScheduleKeyDeletion{KeyId: idOf(partnerKey), Days: 7, Here: true}
	keepCopy := &storepb.CancelKeyDeletion{KeyId: idOf(partnerKey), Here: true}
	paused := rejectedByPair(storepb.Rejection_HANDOVER)
	testRejections(t, pairedRegion, []rejectionCase{{
		name:     "the old home region changes a key",
		setUp:    []any{give},
		rejected: describeKey(ownKey),
		want:     paused,
		accepted: []any{describeKey(localKey), stopGiving, describeKey(ownKey)},
	}, {
		name:     "the old home region creates a key",
		setUp:    []any{give},
		rejected: createKey(newKey),
		want:     paused,
		accepted: []any{createLocalKey(newKey)},
	}, {
		name:     "the old home region creates a user",
		setUp:    []any{give},
		rejected: newUser("ann"),
		want:     paused,
		accepted: []any{stopGiving, newUser("ann")},
	}, {
		name:     "the old home region rotates a key",
		setUp:    []any{give},
		rejected: rotateKey(ownKey, ownKey, 100),
		want:     paused,
		accepted: []any{rotateKey(localKey, localKey, 100), stopGiving, rotateKey(ownKey, ownKey, 100)},
	}, {
		name:     "the old home region cancels the deletion of its copy",
		setUp:    []any{deleteCopy, give},
		rejected: keepCopy,
		want:     paused,
		accepted: []any{stopGiving, keepCopy},
	}, {
		name:     "the new home region changes a key that has not moved yet",
		setUp:    []any{expect},
		rejected: describeKey(partnerKey),
		want:     paused,
		accepted: []any{describeKey(ownKey)},
	}, {
		name:     "the new home region deletes its copy",
		setUp:    []any{expect},
		rejected: deleteCopy,
		want:     paused,
		accepted: []any{stopExpecting, deleteCopy},
	}})
}

// Each key or user is owned by one region of a pair (its home region), which alone may change it, and which sends those
// changes to the partner. A handover transfers the ownership to the partner. It may do so only after the partner has
// received all changes, or they would be lost. Delivery is tracked separately for users and for keys.
func TestHomeMovesOnlyAfterItsChangesAreDelivered(t *testing.T) {
	r := pairedRegion(t)
	r.mustApply(newUser("ann"))
	r.mustApply(handoverStep(storepb.ChangeHandover_START, peerRegion))
	var end []byte
	r.read(func(v *View) { end = v.Position() })
	for _, step := range []struct {
		name              string
		delivered         *storepb.PairCursor
		userHome, keyHome string
	}{
		{"nothing delivered", nil, ownRegion, ownRegion},
		{"users delivered", &storepb.PairCursor{Access: end}, peerRegion, ownRegion},
		{"everything delivered", &storepb.PairCursor{Access: end, Keys: end}, peerRegion, peerRegion},
	} {
		move := handoverStep(storepb.ChangeHandover_MOVE, peerRegion)
		move.Delivered = step.delivered
		r.mustApply(move)
		wantEqual(t, step.name+": home of the user", r.user("ann").Pairing.Home, step.userHome)
		wantEqual(t, step.name+": home of the key", r.key(id(ownKey)).Replication.PrimaryRegion, step.keyHome)
	}
}

// A handover moves a policy, a user and two keys in batches of one. Both regions must record the same homes and their
// progress, and the move is no change for the outbox. Only the key that is pending deletion needs the taker's attention.
func TestHandoverMovesEveryHomeAndRecordsItsProgress(t *testing.T) {
	giver, taker := activePair(t)
	giver.mustApplyAll(createKey(2), scheduleDeletion(2, 7))
	giver.mustApply(&storepb.ConfirmDeletion{KeyId: idOf(2), Revision: giver.key(id(2)).Replication.Revision})
	giver.deliver(taker)
	started := giver.timestamp
	move := handoverStep(storepb.ChangeHandover_MOVE, peerRegion)
	move.Batch = 1
	move.Delivered = taker.pair().Received
	moveAll := func(r *testRegion, phase storepb.Handover_Phase, wantQueued ...string) {
		t.Helper()
		first := r.index + 1
		for range 2 { // a batch continues with the next kind of object, so only the second key needs another
			r.timestamp += 1000
			r.mustApply(move)
		}
		want := &storepb.Handover{
			Id: baseTimestamp, To: peerRegion, Phase: phase, Moved: 4, StartedMs: started, AdvancedMs: r.timestamp,
		}
		wantNoDiff(t, "handover", r.pair().Handover, want)
		wantNoDiff(t, "outbox", r.outboxSince(first), wantQueued)
	}

	giver.mustApply(handoverStep(storepb.ChangeHandover_START, peerRegion))
	taker.mustApply(handoverStep(storepb.ChangeHandover_START, peerRegion))
	moveAll(giver, storepb.Handover_GIVEN)
	giver.deliver(taker, func(c *storepb.SyncPair) { c.Request.Given = baseTimestamp })
	taker.read(func(v *View) { wantEqual(t, "the taker's access index", v.AccessIndex(), taker.index) })
	taken := taker.index
	moveAll(taker, storepb.Handover_TAKING, "key 2")

	ignoring("KeyRecord.delete_at_ms").wantEqual(giver, taker) // each region starts its own waiting period
	taker.read(func(v *View) {
		here, there, err := v.CountHomes()
		taker.must(err)
		wantEqual(t, "homes in the taker", here, HomeCounts{Keys: 2, Users: 1, Policies: 1})
		wantEqual(t, "homes in the giver", there, HomeCounts{})
	})
	wantEqual(t, "the user's earlier writes are checked again", taker.user("ann").RightsChanged > taken, true)
	wantEqual(t, "the leader examines the key that is being deleted", taker.key(id(2)).Replication.Changed > taken, true)
	wantEqual(t, "the giver still counts the deletion as delivered", giver.key(id(2)).Replication.DeletionDelivered, false)
}
