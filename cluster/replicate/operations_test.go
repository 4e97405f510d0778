package replicate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/keys"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// Two regions are paired. Region a is the key's home region, the only one that may change the key. So region b must
// reject a request to delete the key in all regions, even while region b is about to become the home region. The error
// names region a, so that the caller can send the request there.
func TestPairedKeyIsChangedEverywhereOnlyInItsHome(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric)
		a.sendChanges()
		deleteIn := func(r *region) error {
			order := &storepb.GiveOrder{KeyId: id[:], Kind: storepb.Order_DELETE, Days: 7}
			_, _, err := r.Order(r.ctx, order, r.Propose)
			return err
		}

		var want error = &RejectedError{Text: Explain(storepb.Rejection_OTHER_HOME, "b", "a"), HomeRegion: "a"}
		got := w.withoutCommands(func() error { return deleteIn(b) })
		if diff := cmp.Diff(want, got); diff != "" {
			w.t.Errorf("the error in b (-want +got):\n%s", diff)
		}

		b.applyHandoverStep(storepb.ChangeHandover_START, b)
		want = &HandoverError{HomeRegion: "a"}
		got = w.withoutCommands(func() error { return deleteIn(b) })
		if diff := cmp.Diff(want, got); diff != "" {
			w.t.Errorf("the error while b expects a handover (-want +got):\n%s", diff)
		}

		w.ok(deleteIn(a))
	})
}

func TestRemoveRejectsKeyWithoutReplicas(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, _ *region) {
		id := a.newKey(symmetric)
		remove := func() error {
			_, err := a.Remove(a.ctx, id, "b", a.Propose)
			return err
		}
		wantRejection(w.t, w.withoutCommands(remove), "the key has no replicas")

		w.ok(a.add(AddRequest{Key: id, Region: "b"}))
		w.ok(remove())
	})
}

func TestRemoveIsIncompleteUntilTheRemainingRegionsKnow(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, b, w.addIdleRegion("c"))
		w.failRequests(func(m message) bool { return m.to == "c" })

		_, err := a.Remove(a.ctx, id, "b", a.Propose)
		w.requireIncomplete(err, "b is removed, but not every other region knows yet: cannot reach c: connection reset")

		w.setIntercept(nil)
		_, err = a.Remove(a.ctx, id, "b", a.Propose)
		w.ok(err)
	})
}

func TestRegionIsNotBothLostAndPromoted(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, b)

		err := w.withoutCommands(func() error { return b.Promote(b.ctx, id, []string{"a", "b"}, false, b.Propose) })
		wantRejection(w.t, err, "b cannot be both lost and promoted")

		w.ok(b.Promote(b.ctx, id, []string{"a"}, false, b.Propose))
	})
}

// To become the key's primary region, region b must ask region a. But region b is sealed, and cannot send requests. The
// error must blame region b, and must not advise the operator to declare region a lost.
func TestPromoteReportsALocalError(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, b)
		promote := func() error { return b.Promote(b.ctx, id, nil, false, b.Propose) }

		b.sealed.Store(true)
		wantRejection(w.t, w.withoutCommands(promote), "a fault in b keeps it from sending to a: "+keys.ErrSealed.Error())

		b.sealed.Store(false)
		w.ok(promote())
	})
}

// Region b has declared its partner, region a, lost. One key also has a replica in region c, which is unreachable.
// Promoting region b to that key's primary region must fail. The error must give the command that declares region c
// lost too.
func TestPromoteOfPairedKeyNamesAnUnreachableThirdRegion(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, w.addIdleRegion("c"))
		b.changePair(&storepb.ChangePair{State: storepb.Pair_SURVIVOR, Partner: "a"})
		w.failRequests(func(m message) bool { return m.to == "c" })

		err := w.withoutCommands(func() error { return b.Promote(b.ctx, id, []string{"a"}, false, b.Propose) })
		wantRejection(w.t, err, "cannot reach c: connection reset; if that region is permanently lost, run before the "+
			"rejoin: meridian key promote "+id.String()+" --lost a --lost c")

		w.ok(b.Promote(b.ctx, id, []string{"a", "c"}, false, b.Propose))
	})
}

// Region b has a replica of a key from region a, and a dry run shows that it could become the key's primary region.
// Then region a removes that replica without telling region b. The real promotion must fail, with an error that names
// the command that adds the replica again.
func TestPromoteRejectsRegionThatHasMissedItsRemoval(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, b)
		w.ok(b.Promote(b.ctx, id, nil, true, b.Propose))

		a.mustApply(&storepb.RemoveReplica{KeyId: id[:], Region: "b"})
		err := w.withoutCommands(func() error { return b.Promote(b.ctx, id, nil, false, b.Propose) })
		wantRejection(w.t, err, "a has seen a later change of the key, which has removed b: run meridian key replica "+
			"add "+id.String()+" --to b --take-over --region a")
	})
}

// Region b asks to become the primary region of a key. Region a reports a revision of the key that is one higher than
// region b's. So region b has missed a change, and the promotion must fail.
func TestPromoteRejectsRegionThatIsOneRevisionBehind(t *testing.T) {
	tests := []struct {
		name      string
		isRemoved bool
		want      string
	}{
		{name: "b is still a replica", want: "a has seen a later change of the key than b: promote that region"},
		{name: "b is removed", isRemoved: true, want: "a has seen a later change of the key, which has removed b"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withLinkedRegions(t, func(w *world, a, b *region) {
				id := a.newKey(symmetric, b)
				report := &storepb.KeyReport{
					State:         storepb.KeyState_ENABLED,
					PrimaryRegion: "a",
					Revision:      must.Get(b.snapshotOf(b.ctx, id)).Replication.Revision,
					Versions:      1,
					SenderRemoved: test.isRemoved,
				}
				w.respondWithReport(report)
				w.ok(b.Promote(b.ctx, id, nil, true, b.Propose)) // a dry run

				report.Revision++
				w.respondWithReport(report)
				err := w.withoutCommands(func() error { return b.Promote(b.ctx, id, nil, false, b.Propose) })
				w.requireRejected(err, test.want)
			})
		})
	}
}
