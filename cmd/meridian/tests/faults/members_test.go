//go:build faults

package faults

import (
	"slices"
	"sync"
	"syscall"
	"time"
)

// memberChange is a membership change that an operator can apply to a host.
type memberChange struct {
	name string
	fits func(n *host) bool
	do   func(n *host)
	done int
}

// changes returns all kinds of membership change. They may shrink the region to two voters, so that a fault on one node
// sometimes causes a loss of quorum in the middle of a change.
func (r *run) changes() []*memberChange {
	is := func(role string) func(*host) bool { return func(n *host) bool { return n.role() == role } }
	dispensable := func(n *host) bool { return n.role() == voter && len(filterNodes(r.region.nodes, is(voter))) > 2 }
	replaceable := func(n *host) bool { return dispensable(n) && len(r.region.spare) > 0 }
	return []*memberChange{
		{name: "join", fits: is(removed), do: func(n *host) { r.join(n, "--non-voter") }},
		{name: "promote", fits: is(nonVoter), do: r.promote},
		{name: "demote", fits: dispensable, do: r.demote},
		{name: "remove", fits: func(n *host) bool { return dispensable(n) || n.role() == nonVoter }, do: r.remove},
		{name: "remove the leader", fits: func(n *host) bool { return dispensable(n) && n.leads() }, do: r.remove},
		{name: "replace", fits: replaceable, do: func(n *host) { r.replace(n); r.endsRemoved(n) }},
		{name: "replace a lost node", fits: replaceable, do: func(n *host) { r.region.kill(n); r.replace(n) }},
	}
}

func filterNodes(nodes []*host, are func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *host) bool { return !are(n) })
}

func oneOf[T any](r *run, list []T) T { return list[r.rand.IntN(len(list))] }

// replace joins a spare host in place of a voter. Three times out of four, it promotes the new node by hand instead of
// waiting 10 s for the leader to do so.
func (r *run) replace(old *host) {
	n := r.region.spare[0]
	r.region.vacate(old)
	r.join(n, "--replace", old.member)
	n.nonVoter = false
	if r.rand.IntN(4) > 0 {
		r.promote(n)
	}
}

// mixMembers makes each kind of membership change in random order, each during a random fault.
func mixMembers(r *run) {
	r.importCA()
	changes := r.changes()
	for slices.ContainsFunc(changes, func(c *memberChange) bool { return c.done < rounds(1, 6) }) {
		c, n := r.nextChange(changes)
		fault, disturb := r.disturbance(n)
		r.Logf("%s: %s, with %s", c.name, n.ID, fault)
		r.withFault(c.name+", with "+fault+":", []*host{n}, func() {
			var meanwhile sync.WaitGroup
			defer meanwhile.Wait()
			meanwhile.Go(disturb)
			c.do(n)
		})
		r.awaitMembers()
		c.done++
		r.addResult(c.name, "%d", c.done)
	}
}

// nextChange returns the possible change that has been made least often, and a host to apply it to.
func (r *run) nextChange(changes []*memberChange) (*memberChange, *host) {
	r.rand.Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	slices.SortStableFunc(changes, func(a, b *memberChange) int { return a.done - b.done })
	for _, c := range changes {
		if hosts := filterNodes(r.region.hosts(), c.fits); len(hosts) > 0 {
			return c, oneOf(r, hosts)
		}
	}
	panic("a host can always join or leave")
}

// disturbance picks a random temporary fault to inject during a membership change. The fault may affect the network
// links of the node that is being changed. It never kills or pauses that node's process; the scenario killInSteps
// covers faults of that process.
func (r *run) disturbance(concerned *host) (name string, disturb func()) {
	links := r.region.links
	other := oneOf(r, r.region.without(concerned))
	either := oneOf(r, []*host{other, concerned})
	f := oneOf(r, []struct {
		name  string
		begin func() error
		end   func()
	}{
		{other.ID + " killed", func() error { r.region.kill(other); return nil }, func() { r.region.start(other) }},
		{other.ID + " stopped", func() error { other.proc.signal(syscall.SIGSTOP); return nil },
			func() { other.proc.signal(syscall.SIGCONT) }},
		{either.ID + " cut off", func() error { return links.isolate(either) }, links.heal},
		{"a cut from " + other.ID, func() error { return links.cut(other, concerned) }, links.heal},
		{"slow links", func() error { return links.slow(stepDelay, stepDelay/2) }, links.heal},
	})
	after := r.between(0, 150*time.Millisecond)
	lasts := r.between(200*time.Millisecond, 3*time.Second)
	return f.name, func() {
		r.runLoadFor(after)
		if err := f.begin(); err != nil {
			r.Error(err)
		}
		r.runLoadFor(lasts)
		f.end()
	}
}
