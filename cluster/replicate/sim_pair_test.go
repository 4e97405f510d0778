package replicate

// This file pairs two simulated regions in which no leader replicates in the background. Instead, each test triggers
// the replication itself.

import (
	"context"
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// withPair runs a test with two paired regions. They have replicated all their changes, and have fetched the settings
// of each other's nodes.
func withPair(t *testing.T, test func(w *world, a, b *region)) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		a.pairWith(b)
		b.pairWith(a)
		a.sendChanges()
		b.sendChanges()
		must.Do(a.CheckPartner(a.ctx))
		must.Do(b.CheckPartner(b.ctx))
		test(w, a, b)
	})
}

// pairWith does this region's part of a pairing.
func (r *region) pairWith(partner *region) {
	r.cfg.ExportToPartner = func() bool { return true }
	r.cfg.QueryNodes = func(context.Context) ([]NodeProfile, bool) {
		return []NodeProfile{{ID: r.name + "1"}}, true
	}
	r.changePair(&storepb.ChangePair{
		State:          storepb.Pair_ACTIVE,
		Partner:        partner.name,
		PartnerAccount: partner.cfg.Account,
		Generation:     1,
	})
}

// changePair changes the recorded state of the pair of regions. It then updates the region's keys, users and policies
// to match that state, as the leader would.
func (r *region) changePair(c *storepb.ChangePair) {
	r.mustApply(c)
	for r.pairRecord().ConvertFrom != nil {
		r.mustApply(new(storepb.ConvertPair))
	}
}

func (r *region) pairRecord() *storepb.Pair { return must.Get(r.readPair(r.ctx)) }

// sendChanges sends the partner region all changes that it has not received yet.
func (r *region) sendChanges() {
	_, _, err := r.flush(r.ctx, true, nil)
	must.Do(err)
}

// exceedKeyLimitOf limits the partner region to one key, and sends it two. The partner stores the first key, and
// records a problem for the second.
func (r *region) exceedKeyLimitOf(partner *region) {
	partner.setLimits(1, 0, 0)
	r.newKey(symmetric)
	r.newKey(symmetric)
	r.sendChanges()
}

// changeMemory changes what the node has cached about its partner, such as the partner's last report.
func (r *region) changeMemory(change func(*partnerMemory)) { r.partner.update(r.pairRecord(), change) }

// recordPartnerAway records in the region's state whether its partner region is unreachable. Normally the leader does
// that.
func (r *region) recordPartnerAway(isAway bool) {
	r.mustApply(&storepb.RecordPairContact{Generation: 1, Away: isAway})
}

const handoverID = 7

// applyHandoverStep applies one step of a handover, which moves the ownership of keys and users to the given region. It
// changes only the receiver's state, and does not contact the partner region.
func (r *region) applyHandoverStep(step storepb.ChangeHandover_Step, to *region) {
	r.mustApply(&storepb.ChangeHandover{Step: step, Generation: 1, Id: handoverID, To: to.name})
}
