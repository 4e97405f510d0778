package pairs_test

import (
	"encoding/base64"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/must"
)

// forEachSpecAboveFloor runs a test for each key spec that a supported region may not know. Region a has this build's
// feature level, and region b is one level below the spec's.
func forEachSpecAboveFloor(t *testing.T, test func(t *testing.T, a, b *apitest.Peer, key params)) {
	for _, spec := range crypto.KeySpecs() {
		level := crypto.AlgorithmOf(spec).FeatureLevel()
		if level <= store.FloorLevel {
			continue
		}
		t.Run(spec, func(t *testing.T) {
			a := apitest.NewHarnessAt(t, store.FeatureLevel, api.Limits{}, apitest.RegionA, apitest.Account)
			b := apitest.NewHarnessAt(t, level-1, api.Limits{}, apitest.RegionB, apitest.OtherAccount)
			test(t, apitest.AsPeer(t, a), apitest.AsPeer(t, b), params{"KeySpec": spec})
		})
	}
}

func raiseLevel(t *testing.T, p *apitest.Peer) {
	t.Helper()
	p.NodeLevels = node.Levels{Region: p.Level(t), Common: store.FeatureLevel, Highest: store.FeatureLevel}
	p.OK(t, "RaiseFeatureLevel", nil)
}

const raiseAdvice = "run meridian cluster upgrade there"

func TestPairedKeyNeedsThePartnersLevel(t *testing.T) {
	forEachSpecAboveFloor(t, func(t *testing.T, a, b *apitest.Peer, key params) {
		apitest.PairPeers(t, a, b)
		b.Down.Store(true) // so its level stays unknown
		a.FailsSaying(t, protocol.CodeRejectedReplication, raiseAdvice, "CreateKey", key)
		b.Down.Store(false)
		a.FailsSaying(t, protocol.CodeRejectedReplication, raiseAdvice, "CreateKey", key)
		if ids := a.OK(t, "ListKeys", nil).List("Keys", "Key", "KeyId"); len(ids) > 0 {
			t.Errorf("the rejected calls have created the keys %v", ids)
		}
		a.OK(t, "CreateKey", apitest.With(key, "Local", "true"))
		a.OK(t, "CreateKey", nil)

		raiseLevel(t, b)
		id := a.OK(t, "CreateKey", key).Text("KeyMetadata.KeyId")
		(&apitest.FailoverFixture{Lost: a, Partner: b}).Settle(t)
		apitest.WantKeyState(t, id, "Enabled", b)

		// From now on, the stored level suffices.
		b.Down.Store(true)
		a.OK(t, "CreateKey", key)
		a.OK(t, "TakeOverRegion", params{"Region": b.ID})
		a.OK(t, "CreateKey", key)
	})
}

func TestSurvivorStillNeedsThePartnersLevel(t *testing.T) {
	forEachSpecAboveFloor(t, func(t *testing.T, a, b *apitest.Peer, key params) {
		apitest.PairPeers(t, a, b)
		a.OK(t, "TakeOverRegion", params{"Region": b.ID})
		a.FailsSaying(t, protocol.CodeRejectedReplication, "meridian region rejoin", "CreateKey", key)
	})
}

func TestReplicaNeedsItsRegionsLevel(t *testing.T) {
	forEachSpecAboveFloor(t, func(t *testing.T, a, b *apitest.Peer, key params) {
		apitest.Link(t, a, b)
		id := a.OK(t, "CreateKey", key).Text("KeyMetadata.KeyId")
		add := params{"KeyId": id, "Region": b.ID}
		dryRun := apitest.With(add, "DryRun", "true")
		apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
			a.FailsSaying(t, protocol.CodeRejectedReplication, raiseAdvice, "ReplicateKey", add)
			a.FailsSaying(t, protocol.CodeRejectedReplication, raiseAdvice, "ReplicateKey", dryRun)
			b.Down.Store(true)
			a.FailsSaying(t, protocol.CodeRejectedReplication, "cannot ask "+b.ID, "ReplicateKey", add)
			b.Down.Store(false)
		})
		raiseLevel(t, b)
		a.Replicate(t, id, b)
		apitest.WantKeyState(t, id, "Enabled", b)
	})
}

// A caller of the API may not compare the levels, so the region's review must reject the key.
func TestReviewRejectsAKeyAboveTheRegionsLevel(t *testing.T) {
	forEachSpecAboveFloor(t, func(t *testing.T, a, b *apitest.Peer, key params) {
		a.OK(t, "CreateKey", key)
		listed := a.OK(t, "ListPairContents", params{"Region": b.ID, "Account": b.Account, "Purpose": protocol.PurposePair})
		page := must.Get(replicate.DecodeContents(must.Get(base64.StdEncoding.DecodeString(listed.Text("Contents")))))
		review := func() error {
			_, err := store.FromView(b.Store, func(v *store.View) (protocol.PairReview, error) {
				return b.Server.Parts().Replication.ReviewContents(v, page)
			})
			return err
		}
		if review() == nil {
			t.Error("the review accepts a key above the region's level")
		}
		raiseLevel(t, b)
		must.OK(t, review())
	})
}
