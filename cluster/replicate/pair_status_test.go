package replicate

import (
	"errors"
	"path/filepath"
	"testing"

	"meridian/cluster/node/nodeerr"
	"meridian/store"
	"meridian/store/storepb"
)

// As its last step, CheckPartner counts the keys, users and policies that each region manages. The counts are optional,
// so CheckPartner must succeed even if counting finds corrupt data. It must return any other error from counting.
func TestCheckPartnerIgnoresOnlyCorruptionWhileCounting(t *testing.T) {
	tests := []struct {
		name    string
		failure error
		want    string
	}{
		{name: "corrupt data", failure: &nodeerr.UnavailableError{Corrupt: true}, want: ""},
		{name: "another error", failure: errors.New("no leader"), want: "no leader"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withPair(t, func(w *world, a, _ *region) {
				p := a.pairRecord()
				a.changeMemory(func(m *partnerMemory) { m.homes = homeCount{} })
				failOnceCounted := func() error {
					if a.partner.recall(p).homes.homesIn(p) == nil {
						return nil
					}
					return test.failure
				}
				a.cfg.Region = flakyRegion{Region: a, fault: failOnceCounted}

				wantError(w.t, a.CheckPartner(a.ctx), test.want)
			})
		})
	}
}

// Unpair sends the remaining changes before it ends the pair. The status that it returns must not list them as pending.
func TestUnpairDoesNotReportDeliveredChangesAsPending(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		a.newKey(symmetric)

		before, _, err := a.Unpair(a.ctx, "b", a.Propose)
		w.ok(err)
		b.wantKeys(1)
		pending := before.MissingThere.Pending.Total()
		w.require(pending == 0, "%d changes are pending, want none", pending)
	})
}

// Region b has rejected one of its partner's keys because of its limit on keys, and has then declared the partner lost.
// Its record of the rejected key is corrupt, so it cannot tell the operator which objects it lacks. Unpair must
// therefore fail, and leave the pair as it is.
func TestUnpairAfterATakeoverFailsIfTheStatusIsUnreadable(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		a.exceedKeyLimitOf(b)
		b.mustApply(&storepb.ChangePair{State: storepb.Pair_SURVIVOR, Partner: "a"})
		corruptText(filepath.Join(w.dir, "2", "state.db"), "limits.keys") // Directory 2 is that of the second region, b.

		_, _, err := b.Unpair(b.ctx, "a", b.Propose)
		w.require(errors.Is(err, store.ErrCorrupt), "got the error %v, want %v", err, store.ErrCorrupt)
		state := b.pairRecord().State
		w.require(state == storepb.Pair_SURVIVOR, "the state is %s, want SURVIVOR", state)
	})
}
