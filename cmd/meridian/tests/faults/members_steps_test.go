//go:build faults

package faults

import (
	"os"
	"regexp"
	"sync"
	"time"
)

// stepDelay is the latency that is added to all network links, so that each step of a membership change lasts long
// enough for the test to kill a node during it.
const stepDelay = 40 * time.Millisecond

// step is one step of a membership change. Its name is the one that the leader logs. The other two fields are the
// affected node's roles before and after the whole change.
type step struct{ name, from, to string }

const handOver = "hand over"

var steps = []step{
	{"add", removed, nonVoter}, {"promote", nonVoter, voter},
	{handOver, voter, removed}, {"demote", voter, removed}, {"remove", nonVoter, removed},
}

// killInSteps takes a spare host through each step of joining and leaving the region, and kills the leader or that host
// during the step. The membership change must complete while the killed node is down. If the kill came after the step
// was over, the step is tried again.
func killInSteps(r *run) {
	r.importCA()
	n := r.region.spare[0]
	hits := 0
	late := 0
	// The choice alternates, so that two rounds kill both the leader and the affected node in each step.
	first := r.rand.IntN(2)
	for round := range rounds(1, 8) {
		for i, s := range steps {
			for !r.killInStep(s, n, (first+round+i)%2 == 0) {
				late++
				if late > 10+hits {
					r.Fatalf("%d kills came too late, the last for %q", late, s.name)
				}
			}
			hits++
		}
	}
	r.addResult("kills within their step", "%d of %d", hits, hits+late)
}

// killInStep kills the leader, or the node whose role changes, during one step of a membership change. It reports
// whether the kill came in time: after the leader logged the step, and before a surviving node showed it as complete.
func (r *run) killInStep(s step, n *host, ofLeader bool) (hit bool) {
	leader := r.before(s, n)
	r.withFault("kill at "+s.name, r.region.hosts(), func() {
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
		r.retry(func() error {
			return checkEqual(n.member+" after a kill at "+s.name, r.members(witness)[n.member].role(), s.to)
		})
		finish(victim)
		r.awaitMembers()
	})
	return hit
}

// before prepares a host for the given step. It joins, promotes, demotes or removes the host, until the host has the
// role from which the step starts. For the step "hand over", it also makes the host the leader. It returns the leader.
func (r *run) before(s step, n *host) *host {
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
		r.retryClusterCommand("transfer-leader", n.member)
	}
	r.awaitMembers()
	return r.region.leader()
}

// begin starts the membership change that contains the given step, for host n. It slows the network, and then sends one
// join or SetNodeRole request to the node in its last parameter. Call the returned function after killing a node. It
// restarts that node, and waits for the request to end.
func (r *run) begin(s step, n, at *host) (finish func(victim *host)) {
	r.must(r.region.links.slow(stepDelay, 0))
	if s.from == removed {
		return r.beginJoin(n, at)
	}
	var asking sync.WaitGroup
	// The test kills a node during this request, so there may be no response.
	asking.Go(func() {
		if err := r.callMeridian(at, "SetNodeRole", map[string]string{"NodeId": n.member, "Role": s.to}, nil); err != nil {
			r.Log(err)
		}
	})
	r.Cleanup(asking.Wait)
	return func(victim *host) {
		asking.Wait()
		r.region.start(victim)
		n.nonVoter = false
		if s.to == removed {
			r.region.vacate(n)
			r.endsRemoved(n)
		}
	}
}

func (r *run) beginJoin(n, at *host) (finish func(victim *host)) {
	line := r.joinLine(n, "--non-voter", "--via", at.Cluster)
	r.launch(n, line)
	return func(victim *host) {
		if victim == n {
			r.launch(n, line)
		} else {
			r.region.start(victim)
		}
		r.finish(n, line)
		r.region.occupy(n)
	}
}

// watchFor returns a function that waits until a leader logs that it is making the given step of a membership change.
// That function returns the leader and the node whose role changes.
func (r *run) watchFor(s step) func() (leader, concerned *host) {
	line := regexp.MustCompile(`changing the membership.*step\W+` + s.name + `\W+member\W+(\w+)\W`)
	read := func(n *host) []byte {
		text, err := os.ReadFile(n.LogFile)
		r.must(err)
		return text
	}
	known := map[*host]int{}
	for _, n := range r.region.nodes {
		known[n] = len(read(n))
	}
	return func() (leader, concerned *host) {
		if !eventually(waitLimit, func() bool {
			for n, size := range known {
				if found := line.FindSubmatch(read(n)[size:]); found != nil {
					leader = n
					concerned = filterNodes(r.region.hosts(), func(h *host) bool { return h.member == string(found[1]) })[0]
				}
			}
			return leader != nil
		}) {
			r.Fatalf("no leader takes the step %q", s.name)
		}
		return leader, concerned
	}
}
