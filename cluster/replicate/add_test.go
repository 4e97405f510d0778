package replicate

import (
	"context"
	"fmt"
	"testing"

	"meridian/crypto"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func TestAddRejectsKeyThatHasTheMaximumOfRegions(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric)
		// Together with the primary region, these replicas reach the limit.
		for i := range replica.MaxRegions - 1 {
			other := &region{name: fmt.Sprint("other", i), transportKey: must.Get(crypto.GenerateTransportKey())}
			a.linkTo(other, nil)
			a.mustApply(&storepb.AddReplica{KeyId: id[:], Region: other.name})
		}
		dryRun := AddRequest{Key: id, Region: b.name, DryRun: true}

		err := w.withoutCommands(func() error { return a.add(dryRun) })
		wantRejection(w.t, err, "a key can be in at most 8 regions: remove a replica first")

		a.mustApply(&storepb.RemoveReplica{KeyId: id[:], Region: "other0"})
		w.ok(a.add(dryRun))
	})
}

func TestAddChangesNothingIfItsDryRunFails(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, _ *region) {
		request := AddRequest{Key: a.newKey(symmetric), Region: "b"}
		w.failRequests(func(m message) bool { return m.decoded().DryRun })

		err := w.withoutCommands(func() error { return a.add(request) })
		wantRejection(w.t, err, "cannot reach b: connection reset")

		w.setIntercept(nil)
		w.ok(a.add(request))
	})
}

// An imported key is disabled only in its primary region. Region b, a former replica, has an old copy whose material
// was deleted. Adding region b again must be rejected, because importing the material there would enable that copy. Add
// cannot prevent that by disabling the key in all regions, because that would also disable the replica in region c.
// Once the operator has disabled the key in all regions, region b is accepted.
func TestAddRejectsCopyThatAnImportWouldEnable(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(imported, b, w.addIdleRegion("c"))
		must.Get(a.Remove(a.ctx, id, "b", a.Propose))
		b.mustApply(&storepb.DeleteKeyMaterial{KeyId: id[:]})
		a.mustApply(&storepb.DisableKey{KeyId: id[:]})

		err := w.withoutCommands(func() error { return a.add(AddRequest{Key: id, Region: "b"}) })
		wantRejection(w.t, err, "the key is Disabled in a alone, and an import would enable its copy in b: first run "+
			"meridian key disable "+id.String()+" --everywhere")

		a.mustApply(&storepb.GiveOrder{KeyId: id[:], Kind: storepb.Order_DISABLE})
		w.ok(a.add(AddRequest{Key: id, Region: "b", DryRun: true}))
	})
}

// Add records region b as a replica, and another request removes it again right away. Add must report that, and must
// not send the key.
func TestAddIsIncompleteIfTheRegionIsRemovedMeanwhile(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		request := AddRequest{Key: a.newKey(symmetric), Region: "b"}
		proposeAndRemove := func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
			result, err := a.Propose(ctx, c)
			a.mustApply(&storepb.RemoveReplica{KeyId: request.Key[:], Region: "b"})
			return result, err
		}

		_, err := a.Add(a.ctx, request, proposeAndRemove)
		w.requireIncomplete(err, "b was removed again by another request")
		b.wantKeys(0)

		w.ok(a.add(request))
		b.wantKeys(1)
	})
}

// A key that is pending deletion can be replicated only to a region that already has a copy. This key was never
// replicated, so no copy can exist, and Add must reject it without asking the other region.
func TestAddRejectsUnreplicatedKeyThatIsPendingDeletion(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, _ *region) {
		id := a.newKey(symmetric)
		a.mustApply(&storepb.ScheduleKeyDeletion{KeyId: id[:], Days: 7})

		err := w.withoutCommands(func() error { return a.add(AddRequest{Key: id, Region: "b"}) })
		wantError(w.t, err, "key "+id.String()+" is pending deletion or has no material")
		w.wantNothingSent()
	})
}

// Region a has no record of ever replicating a key, but region b reports a copy. If the copy's revision is above zero,
// the key was replicated, so region a must have been restored from an earlier backup. Add must then fail, because
// region a does not know the key's other replicas.
func TestAddRejectsKeyThatWasRestoredFromBeforeItsReplication(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, _ *region) {
		dryRun := AddRequest{Key: a.newKey(symmetric), Region: "b", DryRun: true}
		report := &storepb.KeyReport{State: storepb.KeyState_ENABLED, PrimaryRegion: "a"}
		w.respondWithReport(report)
		w.ok(a.add(dryRun))

		report.Revision = 1
		w.respondWithReport(report)
		wantRejection(w.t, a.add(dryRun), "b already has the key, but a was restored from before it was replicated: "+
			"run meridian key promote in b")
	})
}
