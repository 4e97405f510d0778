package replicate

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// sendOnce lets the syncer send its next request, if one is due, and reports whether the partner has accepted it.
func (r *region) sendOnce(syncer *PairSyncer) bool {
	return syncer.send(r.ctx, must.Get(syncer.read(r.ctx)))
}

// Region a has recorded that it is paired with region b, and has a key to send. Its leader must send nothing until
// region b has reported that it is paired too.
func TestLeaderSendsChangesOnlyAfterThePartnerReportsThePairing(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		a.pairWith(b)
		a.newKey(symmetric)
		syncer := a.NewPairSyncer()
		w.require(!a.sendOnce(syncer), "before any report, send returns true, want false")
		w.wantNothingSent()

		w.ok(a.CheckPartner(a.ctx))
		w.takeSent()
		w.require(!a.sendOnce(syncer), "while b is not paired, send returns true, want false")
		w.wantNothingSent()

		b.pairWith(a)
		w.ok(a.CheckPartner(a.ctx))
		w.require(a.sendOnce(syncer), "once b is paired, send returns false, want true")
		b.wantKeys(1)
	})
}

func TestLeaderSendsNothingToAPartnerThatLacksNothing(t *testing.T) {
	withPair(t, func(w *world, a, _ *region) {
		w.takeSent()
		w.require(!a.sendOnce(a.NewPairSyncer()), "send returns true, want false")
		w.wantNothingSent()
	})
}

// Region b has rejected a key from region a because of its limit on keys, and a first retry has not helped. As long as
// the state of neither region changes, the leader of region a must wait for CompareInterval before it tries again.
func TestLeaderWaitsBetweenRetriesOfAProblem(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		a.exceedKeyLimitOf(b)
		syncer := a.NewPairSyncer()
		firstRetry := time.Now()
		a.sendOnce(syncer)
		b.setLimits(2, 0, 0) // The limit is only a setting, so raising it does not count as a change of region b's state.
		w.takeSent()

		time.Sleep(CompareInterval - time.Since(firstRetry) - time.Nanosecond)
		a.sendOnce(syncer)
		w.wantNothingSent()

		time.Sleep(time.Nanosecond)
		a.sendOnce(syncer)
		b.wantKeys(2)
	})
}

// Region b rejects two keys from region a, as an older build would, and is then upgraded. The leader of region a must
// wait for problemInterval before it sends the keys again, one in each request.
func TestLeaderWaitsBeforeItResendsRejectedChanges(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		b.rejectKeys(a.newKey(symmetric), a.newKey(symmetric))
		a.sendChanges()
		b.rejectKeys()
		w.takeSent()

		syncer := a.NewPairSyncer()
		a.sendOnce(syncer)
		w.wantNothingSent()

		time.Sleep(problemInterval)
		a.sendOnce(syncer)
		b.wantKeys(1)
		a.sendOnce(syncer)
		b.wantKeys(2)
	})
}

// A leader has been in contact with its partner for a minute when the link fails. It records the partner as away only
// after AwayAfter from the last response, because writes do not wait for a partner that is away.
func TestPartnerIsAwayOnlyAfterATimeoutSinceItsLastResponse(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, _ *region) {
		syncer := a.NewPairSyncer()
		isAwayAfter := func(pause time.Duration) bool {
			time.Sleep(pause)
			must.Get(syncer.Step(a.ctx))
			return a.pairRecord().AwaySinceMs != 0
		}
		isAwayAfter(0)
		isAwayAfter(time.Minute)
		w.failRequests(anyMessage)
		w.require(!isAwayAfter(AwayAfter-time.Second), "the partner is away a second early, want it present")
		w.require(isAwayAfter(time.Second), "the partner is present after %v without a response, want it away", AwayAfter)
	})
}

// The region has recorded that its partner lacks a key. A new leader that cannot reach the partner must keep that
// record when it notes the partner as away.
func TestUnreachablePartnerStillLacksKeys(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, b *region) {
		a.exceedKeyLimitOf(b)
		must.Get(a.NewPairSyncer().Step(a.ctx))
		w.require(a.pairRecord().PartnerLacksKeys, "the record does not say that the partner lacks keys")

		a.changeMemory(func(m *partnerMemory) { m.report = nil })
		w.failRequests(anyMessage)
		syncer := a.NewPairSyncer()
		must.Get(syncer.Step(a.ctx))
		time.Sleep(AwayAfter)
		must.Get(syncer.Step(a.ctx))
		p := a.pairRecord()
		w.require(p.AwaySinceMs != 0, "the partner is present, want it away")
		w.require(p.PartnerLacksKeys, "in the outage, the record no longer says that the partner lacks keys")
	})
}

// Three keys exceed the partner's limit, and each request holds only one. An attempt must send all of them, and then
// end. The attempts also end after one of them has solved a problem.
func TestRetryGoesThroughAllProblemsAndEnds(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, b *region) {
		a.exceedKeyLimitOf(b)
		a.newKey(symmetric)
		a.newKey(symmetric)
		a.sendChanges()
		a.cfg.MaxPairChanges = 1
		syncer := a.NewPairSyncer()
		retry := func() (keys map[crypto.KeyID]bool) {
			w.takeSent()
			for steps := 0; a.sendOnce(syncer); steps++ {
				if steps == 20 {
					w.t.Fatal("the retry does not end")
				}
			}
			keys = map[crypto.KeyID]bool{}
			for _, m := range w.takeSent() {
				for _, share := range m.decoded().Keys {
					keys[crypto.KeyID(share.KeyId)] = true
				}
			}
			return keys
		}
		sent := len(retry())
		w.require(sent == 3, "the attempt has sent %d keys, want 3", sent)

		b.setLimits(2, 0, 0)
		time.Sleep(CompareInterval)
		retry()
		b.wantKeys(2)
		sent = len(retry())
		w.require(sent == 0, "%d keys were sent right after the attempt, want none", sent)
	})
}

// The partner rejects two keys, and would now accept the second. The retries must alternate, so that the first key
// does not hold back the second. That also holds if the retry of the first key gets no response.
func TestRejectedChangesAreRetriedRoundRobin(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, b *region) {
		first := a.newKey(symmetric)
		b.rejectKeys(first, a.newKey(symmetric))
		a.sendChanges()
		b.rejectKeys()
		isFirst := func(c *storepb.PairChange) bool { return proto.Equal(c.Item, store.KeyItem(first)) }
		w.failRequests(func(m message) bool { return slices.ContainsFunc(m.decoded().Pair.Changes, isFirst) })

		syncer := a.NewPairSyncer()
		time.Sleep(problemInterval)
		a.sendOnce(syncer)
		b.wantKeys(0)
		a.sendOnce(syncer)
		b.wantKeys(1)
	})
}
