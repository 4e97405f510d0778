package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// copyOf returns another host that has a copy of the node's current disk, and so the same id.
func (r *region) copyOf(n *simNode) *simNode {
	return &simNode{region: r, id: n.id, address: "elsewhere:1", dir: r.save(n), key: n.key}
}

func (r *region) awaitDuplicateExit(n *simNode) {
	r.Helper()
	r.await("the copy ends", func() bool { return errors.Is(n.exitError(), node.ErrDuplicateNode) })
}

// A node's disk is cloned and started on another host while the original runs. The copy must exit without taking part.
func TestCopies(t *testing.T) {
	t.Parallel()
	for _, of := range []string{"follower", "leader"} {
		for down := range 3 {
			t.Run(fmt.Sprintf("of the %s, %d others down", of, down), func(t *testing.T) {
				simulate(t, 3, func(r *region) {
					original, second, third := r.leaderAndFollowers()
					if of == "follower" {
						original, second = second, original
					}
					twin := r.copyOf(original)
					r.kill([]*simNode{second, third}[:down]...)
					r.start(twin)
					defer r.kill(twin)
					r.awaitDuplicateExit(twin)
					if twin.isAdmitted() {
						r.Error("the copy has taken part")
					}
					if down == 2 {
						return
					}
					r.write(original)
					if s := third.status().Strays; len(s) != 1 || !s[0].Copy || s[0].Address != twin.address {
						r.Errorf("%s reports the duplicates %v; want one copy, at %v",
							third.id, s, twin.address)
					}
				})
			})
		}
	}
}

// The disk of a region's only node is cloned and started on another host while the original runs. The copy must exit.
func TestCopyOfALoneNode(t *testing.T) {
	simulate(t, 1, func(r *region) {
		twin := r.copyOf(r.nodes[0])
		r.start(twin)
		defer r.kill(twin)
		r.awaitDuplicateExit(twin)
	})
}

// A clone of a node's disk starts on another host while the original is down. It advertises the original's address, so
// to its peers it looks like the original behind a firewall. The clone must exit once the original is back.
func TestCopyThatWasAdmittedExitsWhenTheOriginalReturns(t *testing.T) {
	simulate(t, 3, func(r *region) {
		_, original, _ := r.leaderAndFollowers()
		twin := r.copyOf(original)
		twin.configure = func(c *node.Config) { c.Transport.Advertise = original.address }
		r.kill(original)
		r.start(twin)
		defer r.kill(twin)
		r.awaitNotReady(twin, protocol.NotReadyUnreachable, "cannot reach this node at "+original.address+" (connection refused)")
		r.start(original)
		r.awaitDuplicateExit(twin)
		if strings.Contains(r.log(), "disk was rolled back") {
			r.Error("the copy's run made the original look rolled back")
		}
	})
}

// A node restarts at a new address that its peers cannot connect to. It must not take part in the region until they
// can, and its status must say why. After the move, a copy of its disk that starts at the old address must exit.
func TestMovedNodeWaitsUntilItIsReached(t *testing.T) {
	simulate(t, 3, func(r *region) {
		moved, second, third := r.leaderAndFollowers()
		r.kill(r.nodes...)
		oldHost := r.copyOf(moved)
		oldHost.address, moved.address = moved.address, "elsewhere:1"
		r.block(second, moved)
		r.block(third, moved)
		r.start(r.nodes...)
		r.write(second)
		if moved.isAdmitted() {
			r.Fatal("a node takes part at an address that nobody calls")
		}
		r.awaitNotReady(moved, protocol.NotReadyUnreachable,
			"advertises elsewhere:1, but is unreachable both there and at its previous address "+oldHost.address)
		if s := third.status().Strays; len(s) != 1 || s[0].Copy || s[0].Address != moved.address {
			r.Errorf("%s reports the duplicates %v; want one at %v that does not count as a copy",
				third.id, s, moved.address)
		}
		r.unblock(moved, second, third)
		r.write(moved)

		// The move is complete. If the disk is now started at the old address, that process is the duplicate, and must
		// exit.
		r.start(oldHost)
		defer r.kill(oldHost)
		r.awaitDuplicateExit(oldHost)

		// If the moved node becomes unreachable again, its status names the new address.
		r.block(second, moved)
		r.block(third, moved)
		r.awaitNotReady(moved, protocol.NotReadyUnreachable, "cannot reach this node at elsewhere:1")
	})
}

// awaitAddressesKnown waits until every node has every other's address.
func (r *region) awaitAddressesKnown() {
	r.Helper()
	for _, n := range r.nodes {
		r.write(n)
		r.await(n.id+" knows all addresses", func() bool {
			return slices.EqualFunc(n.status().Peers, r.nodes, func(m node.PeerStatus, n *simNode) bool { return m.Address == n.address })
		})
	}
}

// Each node in turn restarts at a new address. Its peers must learn the address, and it must get an API certificate for
// its new host name. No move may cause a membership change or be mistaken for a rolled-back disk.
func TestAllAddressesChangeOneByOne(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		move := func(n *simNode) {
			r.stop(n)
			n.address = "new-" + n.address
			r.start(n)
			r.awaitAddressesKnown()
			r.await("a certificate for "+n.address, func() bool {
				return slices.Equal(r.certificates(n.id + "-api.crt")[0].DNSNames, n.config().Certificates.Hosts)
			})
		}
		move(r.nodes[0]) // while it is the region's only node
		r.grownToThree()
		for _, n := range r.nodes {
			move(n)
		}
		r.restart(r.nodes...)
		r.awaitAddressesKnown()
		r.checkLastSteps("promote n3")
		r.checkNoRollbackReported()
	})
}

// Two nodes swap their addresses, and then swap them back. All nodes must learn the new addresses each time, although
// the third node's configuration pins one of the old ones.
func TestTwoNodesExchangeTheirAddresses(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		// The third node is configured with a fixed address for the leader. That address is wrong after the first swap.
		third.configure = func(c *node.Config) { c.Transport.Via = map[string]string{leader.id: leader.id + ":1"} }
		r.restart(third)
		for range 2 { // The second round swaps them back.
			r.write(third)
			r.kill(leader, second)
			leader.address, second.address = second.address, leader.address
			r.start(leader, second)
			r.awaitAddressesKnown()
		}
	})
}

// All nodes restart at new addresses, and only node n1 is configured with the others' addresses. All must find each
// other, and must remember the addresses after that configuration is removed.
func TestAllAddressesChangeAtOnce(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.kill(r.nodes...)
		for _, n := range r.nodes {
			n.address = "new-" + n.address
		}
		r.nodes[0].configure = func(c *node.Config) { c.Transport.Via = map[string]string{"n2": "new-n2:1", "n3": "new-n3:1"} }
		r.start(r.nodes...)
		r.awaitAddressesKnown()
		r.nodes[0].configure = nil
		r.restart(r.nodes...)
	})
}

// A clone of a follower's disk starts behind a network partition, where it reaches only the third node. To that node,
// it looks as if the follower had moved. The clone must not be admitted, because it would form a second majority with
// the third node. The clone must exit once the partition heals.
func TestCopyBehindAPartitionIsNoMove(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, original, third := r.leaderAndFollowers()
		twin := r.copyOf(original)
		r.cut(third, leader, original)
		r.cut(twin, leader, original)
		r.write(leader)
		r.start(twin)
		defer r.kill(twin)
		r.advance(severalElections)
		if twin.isAdmitted() {
			r.Fatal("the copy has taken part")
		}
		r.unblock(third, leader, original)
		r.awaitDuplicateExit(twin)
		r.awaitAddressesKnown()
	})
}

// The followers cannot connect to the leader, although it can connect to them. The leader must hand over leadership
// within eight seconds, and report why it is not ready. Then its successor dies and the network heals. The former
// leader must accept writes again.
func TestUnreachableLeaderHandsOverAndItsSuccessorDies(t *testing.T) {
	simulate(t, 3, func(r *region) {
		unreachable, second, third := r.leaderAndFollowers()
		r.block(second, unreachable)
		r.block(third, unreachable)
		began := time.Now()
		successor, _ := r.leader(second, third)
		if took := time.Since(began); took > 8*time.Second {
			r.Errorf("the hand-over took %v, more than a lease and five seconds", took)
		}
		r.write(successor)
		r.awaitNotReady(unreachable, protocol.NotReadyUnreachable, "cannot reach this node at "+unreachable.address)
		if !strings.Contains(r.log(), "address="+unreachable.address) {
			r.Error("no log names the address")
		}
		r.kill(successor)
		r.advance(severalElections)
		r.unblock(unreachable, second, third)
		r.write(unreachable)
	})
}
