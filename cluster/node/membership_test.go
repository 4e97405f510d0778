package node_test

import (
	"sync"
	"testing"
	"time"

	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/must"
)

// All three nodes create a join token at the same moment. Each reads the membership locally, and a commit takes a round
// trip, so their changes conflict. A node whose change is rejected must repeat it, and no token may replace another.
func TestConcurrentJoinTokensAreAllStored(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		r.wantService(allRecover, "small", r.all()...)
		var requests sync.WaitGroup
		for _, i := range r.all() {
			requests.Go(func() {
				if _, _, err := r.Node(i).Membership().Invite(t.Context(), 1, false); err != nil {
					t.Errorf("node %d cannot create a token: %v", i, err)
				}
			})
		}
		requests.Wait()
		view, err := r.Node(r.leader).Membership().View(t.Context())
		must.OK(t, err)
		if got := len(view.Tokens); got != 3 {
			t.Errorf("the region has %d tokens; want 3", got)
		}
	})
}

// A node that is cut off cannot end the join tokens yet. It must do so when it returns, and keep its own later token.
func TestEndTokensOutlastsAnOutageAndSparesLaterTokens(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		follower := r.Follower()
		m := r.Node(follower).Membership()
		countTokens := func() int {
			view, err := m.View(t.Context())
			must.OK(t, err)
			return len(view.Tokens)
		}
		invite := func() {
			_, _, err := m.Invite(t.Context(), 1, false)
			must.OK(t, err)
		}
		invite()
		r.Cut(follower)
		m.EndTokens()
		time.Sleep(time.Minute)
		r.Reconnect(follower)
		waitFor(t, func() bool { return countTokens() == 0 })

		r.WaitReady()
		invite()
		invite()
		m.EndTokens()
		invite()
		time.Sleep(time.Second)
		if got := countTokens(); got != 1 {
			t.Errorf("the region has %d tokens; want only the one from after EndTokens", got)
		}
	})
}
