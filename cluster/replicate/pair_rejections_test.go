package replicate

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The partner rejects a key, and an hour later also the key's next change. The status must date the problem by the
// first change, and warn of the revocation in the second.
func TestRejectedChangeKeepsItsAgeWhenTheObjectChangesAgain(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric)
		b.rejectKeys(id)
		a.sendChanges()
		time.Sleep(time.Hour)
		a.mustApply(&storepb.GiveOrder{KeyId: id[:], Kind: storepb.Order_DISABLE})
		a.sendChanges()

		var problems []protocol.PairProblem
		must.Do(a.withView(func(v *store.View) (err error) {
			problems, err = a.RejectedChanges(v)
			return err
		}))
		if len(problems) != 1 {
			w.t.Fatalf("got the problems %+v, want one", problems)
		}
		got := problems[0]
		w.require(got.Age >= time.Hour, "the problem is %v old, want at least an hour", got.Age)
		w.require(strings.Contains(got.Text, "includes a revocation"), "the text %q names no revocation", got.Text)
	})
}

// The partner's descriptions of its rejected changes are printed on the operator's terminal. They must lose their
// control characters and be limited in length. An object that two nodes name is listed once.
func TestPartnersRejectedChangesAreReducedToPlainText(t *testing.T) {
	sent := []protocol.PairProblem{{
		PairObject: protocol.PairObject{Kind: "k\x1bey", Name: "na\rme"},
		Text:       "\x1b[2J" + strings.Repeat("\nword", 200),
	}}
	want := []protocol.PairProblem{{
		PairObject: protocol.PairObject{Kind: "key", Name: "name"},
		Text:       "[2J" + strings.Repeat(" word", 99),
	}}
	got := profile{Nodes: []NodeProfile{{Rejected: sent}, {Rejected: sent}}}.rejectedChanges()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the problems (-want +got):\n%s", diff)
	}
}
