package replicate

import (
	"log/slog"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// A node has seen its region catch up with the partner. Another node may end its wait only once it has applied the
// same changes, or it would serve objects that the partner has revoked.
func TestStartupWaitEndsOnlyAfterTheNodeHasCaughtUp(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, _ *region) {
		log := slog.New(slog.DiscardHandler)
		first := a.NewStartupWait(log)
		w.ok(first.AskPartner(a.ctx, true))
		applied, _ := a.store.Applied()

		// The second node follows the first, and the third follows the second.
		for _, name := range []string{"second", "third"} {
			var node NodeProfile
			node.Waiting, node.ServesFrom = first.Describe()
			next := a.NewStartupWait(log)
			next.FollowNodes([]NodeProfile{node}, applied-1)
			w.require(!next.IsOver(), "the %s node serves although it is one command behind", name)
			next.FollowNodes([]NodeProfile{node}, applied)
			w.require(next.IsOver(), "the %s node still waits although it has caught up", name)
			first = next
		}
	})
}

// A node's time has nearly run out when another node reports that the region has lost changes. An hour later, that is
// repaired. The node must then wait a whole minute for the remaining changes, and not give up immediately.
func TestWaitStartsOverAfterLostChangesAreRepaired(t *testing.T) {
	now := time.Unix(1000, 0)
	wait := New(Config{Now: func() time.Time { return now }}).NewStartupWait(slog.New(slog.DiscardHandler))
	receiveReport := func(hasLost bool) {
		other := &protocol.PairWait{Remaining: MaxStartupWait, PartnerResponds: true, LostChanges: hasLost}
		wait.FollowNodes([]NodeProfile{{Waiting: other}}, 0)
		wait.Limit(MaxStartupWait)
	}
	wait.Limit(time.Second)
	receiveReport(true)
	now = now.Add(time.Hour)
	receiveReport(false)
	if got, _ := wait.Describe(); got == nil || got.Remaining != MaxStartupWait {
		t.Errorf("the wait is %+v, want %v remaining", got, MaxStartupWait)
	}
}
