package simulation

import (
	"errors"
	"strings"
	"testing"
	"time"

	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
)

// isReady returns the result of /readyz.
func (r *region) isReady(n *simNode) bool {
	open := n.open.Load()
	return open != nil && open.Ready(r.Context()) == nil
}

// Each of three hosts in turn loses its volume and joins again. The next is wiped as soon as /readyz succeeds on the
// previous one, as in a rolling update. The region must end with three voters.
func TestEachVolumeIsLostOnceThePreviousReplacementIsReady(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
		for _, h := range f.hosts {
			f.wipe(h)
			f.startHosts(h)
			f.await(h.name+" is ready", func() bool { return h.isServing() && f.isReady(h.node) })
		}
		f.awaitRegion(f.hosts...)
	})
}

// A new node replaces a lost or a running voter, and restarts before its promotion. It must not report ready while it
// is still a non-voter.
func TestReplacementIsNotReadyUntilItVotes(t *testing.T) {
	t.Parallel()
	for name, isLost := range map[string]bool{"lost": true, "running": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, byInit, func(r *region) {
				n1, _, n3 := r.grownToThree()
				r.grow(n1, "n4")
				// Choose the number of voters so that promoting the new node raises the quorum. The leader delays such a
				// promotion, which leaves time for the restart.
				if isLost {
					r.forget(n3)
				} else {
					r.grow(n1, "n5")
				}
				added := r.joinAndStart(r.newHost("new"), r.token(n1), replacing(n3))
				r.advance(time.Second)
				r.kill(added)
				r.start(added)
				r.awaitService(added)
				if r.isReady(added) || added.open.Load().IsServing() || len(n1.status().AwaitingPromotion) != 1 {
					r.Errorf("the replacement counts as ready in the configuration %s", added.configuration())
				}
				r.await("the replacement is ready", func() bool { return r.isReady(added) })
				if strings.Contains(added.configuration(), "(new)") {
					r.Errorf("the replacement is ready in the configuration %s", added.configuration())
				}
				if !isLost {
					r.await("the replaced node has ended", func() bool { return errors.Is(n3.exitError(), node.ErrRemoved) })
					r.forget(n3)
				}
			})
		})
	}
}

// A non-voter must report ready if it is not about to be promoted. The test checks three such nodes: the second node of
// a region, a node that replaces it, and a node that replaces a permanent non-voter.
func TestOtherNonVotersAreReady(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		// check waits until the given node is ready and is the only non-voter. The printed Raft configuration shows
		// non-voters in parentheses.
		check := func(n *simNode) {
			r.await(n.id+" is ready", func() bool { return r.isReady(n) })
			r.awaitConfiguration(n1, "n1 ("+n.id+")")
		}
		// A region's second node is not promoted until a third one joins.
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		check(n2)
		r.forget(n2)
		n3 := r.joinAndStart(r.newHost("n3"), r.token(n1), replacing(n2))
		check(n3)
		r.assign(n1, n3, roster.NonVoter)
		r.forget(n3)
		check(r.joinAndStart(r.newHost("n4"), r.token(n1), replacing(n3)))
	})
}
