//go:build faults

package faults

import (
	"os"
	"regexp"
	"sync"
	"time"
)

// stepDelay, on all links, makes a step last long enough to be hit.
const stepDelay = 40 * time.Millisecond

// step is one that the leader takes as a node gets from one role to another.
type step struct{ name, from, to string }

const handOver = "hand over"

var steps = []step{
	{"add", removed, nonVoter}, {"promote", nonVoter, voter},
	{handOver, voter, removed}, {"demote", voter, removed}, {"remove", nonVoter, removed},
}

// killInSteps takes one host in and out. A kill that comes too late for its step does not count, and is tried again.
func killInSteps(r *run) {
	r.importAuthority()
	n, hits, late := r.region.spare[0], 0, 0
	first := r.rand.IntN(2) // two rounds have both victims at each step
	for round := range rounds(1, 8) {
		for i, s := range steps {
			for !r.killInStep(s, n, (first+round+i)%2 == 0) {
				if late++; late > 10+hits {
					r.Fatalf("%d kills came too late, the last for %q", late, s.name)
				}
			}
			hits++
		}
	}
	r.number("kills within their step", "%d of %d", hits, hits+late)
}

// killInStep says whether the victim was dead after the leader had logged a step, and before a survivor showed it as taken.
func (r *run) killInStep(s step, n *node, ofLeader bool) (hit bool) {
	leader := r.before(s, n)
	r.broken("kill at "+s.name, r.region.hosts(), func() {
		next := r.watchFor(s)
		finish := r.begin(s, n, r.region.without(leader, n)[0])
		leader, concerned := next()
		victim, witness := concerned, leader
		if ofLeader {
			victim, witness = leader, r.region.without(leader, n)[0]
		}
		r.region.kill(victim)
		shown := r.members(witness)[concerned.member]
		hit = shown.role() == s.from && shown.Role != "leader"
		r.region.links.heal()
		witness = r.region.without(victim, n)[0]
		r.until(func() error {
			return same(n.member+" after a kill at "+s.name, r.members(witness)[n.member].role(), s.to)
		})
		finish(victim)
		r.awaitMembers()
	})
	return hit
}

// before gives a host the role in which a step finds it, and returns the leader.
func (r *run) before(s step, n *node) *node {
	for n.role() != s.from {
		switch {
		case n.role() == removed:
			r.join(n, "--non-voter")
		case s.from == removed:
			r.remove(n)
		case s.from == voter:
			r.promote(n)
		default:
			r.demote(n)
		}
	}
	if s.name == handOver {
		r.operate("transfer-leader", n.member)
	}
	r.awaitMembers()
	return r.region.leader()
}

// begin slows the links and asks a member, once, for the change. finish brings the victim back when that is over.
func (r *run) begin(s step, n, at *node) (finish func(victim *node)) {
	r.must(r.region.links.slow(stepDelay, 0))
	if s.from == removed {
		return r.beginJoin(n, at)
	}
	var asking sync.WaitGroup
	asking.Go(func() { // the kill may take its answer
		if err := r.callOwn(at, "SetNodeRole", map[string]string{"NodeId": n.member, "Role": s.to}, nil); err != nil {
			r.Log(err)
		}
	})
	r.Cleanup(asking.Wait)
	return func(victim *node) {
		asking.Wait()
		r.region.start(victim)
		if n.nonVoter = false; s.to == removed {
			r.region.vacate(n)
			r.endsRemoved(n)
		}
	}
}

func (r *run) beginJoin(n, at *node) (finish func(victim *node)) {
	line := r.joinLine(n, "--non-voter", "--via", at.cluster)
	r.launch(n, line)
	return func(victim *node) {
		if victim == n {
			r.launch(n, line)
		} else {
			r.region.start(victim)
		}
		r.finish(n, line)
		r.region.occupy(n)
	}
}

// watchFor returns what waits for the next line in which a leader announces a step.
func (r *run) watchFor(s step) func() (leader, concerned *node) {
	line := regexp.MustCompile(`changing the membership.*step\W+` + s.name + `\W+member\W+(\w+)\W`)
	read := func(n *node) []byte {
		text, err := os.ReadFile(n.log)
		r.must(err)
		return text
	}
	known := map[*node]int{}
	for _, n := range r.region.nodes {
		known[n] = len(read(n))
	}
	return func() (leader, concerned *node) {
		if !eventually(patience, func() bool {
			for n, size := range known {
				if found := line.FindSubmatch(read(n)[size:]); found != nil {
					leader, concerned = n, those(r.region.hosts(), func(h *node) bool { return h.member == string(found[1]) })[0]
				}
			}
			return leader != nil
		}) {
			r.Fatalf("no leader takes the step %q", s.name)
		}
		return leader, concerned
	}
}
