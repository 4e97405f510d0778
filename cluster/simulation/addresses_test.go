package simulation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster"
)

// copyOf is another host with a node's disk as it is now.
func (r *region) copyOf(n *node) *node {
	return &node{region: r, id: n.id, address: "elsewhere:1", dir: r.save(n)}
}

func (r *region) endsAsACopy(n *node) {
	r.Helper()
	r.await("the copy ends", func() bool { return errors.Is(n.ended(), cluster.ErrCopy) })
}

func TestCopies(t *testing.T) {
	t.Parallel()
	for _, of := range []string{"follower", "leader"} {
		for down := range 3 {
			t.Run(fmt.Sprintf("of the %s, %d others down", of, down), func(t *testing.T) {
				simulate(t, 3, func(r *region) {
					original, second, third := r.three()
					if of == "follower" {
						original, second = second, original
					}
					twin := r.copyOf(original)
					r.kill([]*node{second, third}[:down]...)
					r.start(twin)
					defer r.kill(twin)
					if r.endsAsACopy(twin); twin.takesPart() {
						r.Error("the copy has taken part")
					}
					if down == 2 {
						return
					}
					r.write(original)
					if s := third.status().Strays; len(s) != 1 || !s[0].Copy || s[0].Address != twin.address {
						r.Errorf("%s has turned away %v", third.id, s)
					}
				})
			})
		}
	}
}

func TestCopyOfALoneNode(t *testing.T) {
	simulate(t, 1, func(r *region) {
		twin := r.copyOf(r.nodes[0])
		r.start(twin)
		defer r.kill(twin)
		r.endsAsACopy(twin)
	})
}

// A copy that names the original's address while that is down looks like a node behind a firewall, until the original is back.
func TestCopyThatWasLetInEnds(t *testing.T) {
	simulate(t, 3, func(r *region) {
		_, original, _ := r.three()
		twin := r.copyOf(original)
		twin.configure = func(c *cluster.Config) { c.Transport.Advertise = original.address }
		r.kill(original)
		r.start(twin)
		defer r.kill(twin)
		r.says(twin, cluster.RefusesUnreachable, "does not reach it at "+original.address+" (connection refused)")
		r.start(original)
		r.endsAsACopy(twin)
		if strings.Contains(r.log(), "gone back") {
			r.Error("the original is blamed for the run of its copy")
		}
	})
}

func TestMovedNodeWaitsUntilItIsReached(t *testing.T) {
	simulate(t, 3, func(r *region) {
		moved, second, third := r.three()
		r.kill(r.nodes...)
		oldHost := r.copyOf(moved)
		oldHost.address, moved.address = moved.address, "elsewhere:1"
		r.start(r.nodes...)
		if r.write(second); moved.takesPart() {
			r.Fatal("a node takes part at an address that nobody calls")
		}
		r.says(moved, cluster.RefusesUnreachable, fmt.Sprintf(`dial: {%s: "elsewhere:1"}`, moved.id))
		if s := third.status().Strays; len(s) != 1 || s[0].Copy || s[0].Address != moved.address {
			r.Errorf("%s has turned away %v", third.id, s)
		}
		for _, n := range []*node{second, third} {
			n.configure = func(c *cluster.Config) { c.Transport.Via = map[string]string{moved.id: moved.address} }
			r.restart(n)
			r.awaitService(n)
		}
		r.write(moved)

		// From now on it is the old host that has the copy.
		r.kill(moved)
		r.start(oldHost)
		defer r.kill(oldHost)
		r.start(moved)
		r.endsAsACopy(oldHost)

		r.block(second, moved)
		r.block(third, moved)
		r.says(moved, cluster.RefusesUnreachable, "does not reach it at elsewhere:1")
	})
}

func TestUnreachableLeaderHandsOverAndItsSuccessorDies(t *testing.T) {
	simulate(t, 3, func(r *region) {
		deaf, second, third := r.three()
		r.block(second, deaf)
		r.block(third, deaf)
		began := time.Now()
		successor, _ := r.leader(second, third)
		if took := time.Since(began); took > 8*time.Second {
			r.Errorf("the hand-over took %v, more than a lease and five seconds", took)
		}
		r.write(successor)
		r.says(deaf, cluster.RefusesUnreachable, "does not reach it at "+deaf.address)
		if !strings.Contains(r.log(), "address="+deaf.address) {
			r.Error("no log names the address")
		}
		r.kill(successor)
		r.pass(elections)
		r.join(deaf, second, third)
		r.write(deaf)
	})
}
