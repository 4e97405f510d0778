//go:build faults

package faults

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"time"

	"meridian/cmd/meridian/tests/link"
)

// The site of each host, with three voters and with five. The first three hosts are in different sites, because some
// scenarios choose their victims among those.
var (
	threeVoters = []link.Site{link.A, link.B, link.C}
	fiveVoters  = []link.Site{link.A, link.B, link.C, link.A, link.B}
)

// distant is the load for a region in several sites. A write takes several hundred milliseconds there, so it takes more
// contenders to make writes compete.
var distant = sizes{writers: 4, readers: 4, crypto: 1, trials: 8, contenders: 8}

// acrossSites returns the scenarios for a region whose hosts are in the given sites. Their names begin with prefix.
func acrossSites(prefix string, sites []link.Site, list ...scenario) []scenario {
	for i := range list {
		s := &list[i]
		s.name = prefix + " " + s.name
		s.nodes = len(sites)
		s.distances = link.InSites(sites...)
		s.load = distant
	}
	return list
}

// serveFarAway pauses the third node, which is far from a close majority, for longer than a lease. The node must regain
// its lease and keep it, although the writes never pause.
func serveFarAway(r *run) {
	far := r.region.nodes[2]
	r.withFault("transfer", r.region.nodes, func() { r.transferTo(r.region.nodes[0]) })
	r.writeSteadily(r.region.nodes[0])
	for range rounds(1, 10) {
		r.runLoadFor(leaseLength + slack)
		r.withFault("pause far node", []*host{far}, func() {
			far.proc.signal(syscall.SIGSTOP)
			r.runLoadFor(leaseLength + slack)
			c := r.load.caller("waker")
			defer c.close()
			r.wake(c, far, 8)
			r.atMost("steady service after the pause", r.awaitSteadyService(far), recoveryLimit)
		})
	}
}

// writeSteadily starts 25 writes per second at a node, whether or not the earlier ones have returned. The other writers
// all end up waiting for a node that is behind, and that pause would let it catch up.
func (r *run) writeSteadily(n *host) {
	c := r.load.caller("steady-writer")
	r.load.Go(func() {
		defer c.close()
		var pending sync.WaitGroup
		defer pending.Wait()
		for r.load.Ctx.Err() == nil {
			pending.Go(func() { c.try(context.Background(), n, op{Action: "CreateKey"}, nil, nil) })
			time.Sleep(40 * time.Millisecond)
		}
	})
}

// awaitSteadyService waits until a follower has served every call for longer than two leases, while writes were
// acknowledged. It returns how long that took. After a failed call it starts again, so a stall of the machine only
// delays it.
func (r *run) awaitSteadyService(n *host) time.Duration {
	r.Helper()
	const leastWrites = 20
	c := r.load.caller("steady-" + n.ID)
	defer c.close()
	began := time.Now()
	since := r.load.history.now()
	failures := 0
	served := eventually(waitLimit, func() bool {
		if n.leads() {
			r.transferTo(r.region.without(n)[0])
			since = r.load.history.now()
		}
		params := map[string]string{"KeyId": r.load.stable, "Plaintext": plaintext}
		o := c.try(r.Context(), n, op{Action: "Encrypt", Object: r.load.stable}, params, nil)
		if o.Outcome != done {
			failures++
			since = o.End
		}
		r.runLoadFor(50 * time.Millisecond)
		return time.Duration(o.Start-since) > 2*leaseLength+slack && r.writesSince(since) >= leastWrites
	})
	if !served {
		r.Fatalf("in %v, %s never served for two leases during %d writes; %d calls failed%s",
			waitLimit, n.ID, leastWrites, failures, n.LogTail())
	}
	return time.Since(began)
}

// writesSince counts the acknowledged writes that started after a moment of the history.
func (r *run) writesSince(moment int64) (count int) {
	for _, o := range r.load.history.all() {
		if o.write() && o.Outcome == done && o.Start > moment {
			count++
		}
	}
	return count
}

// loseSites returns a scenario that cuts off each site in turn, while it has the leader. The other sites must accept
// writes, and the lost one must be unavailable once its leases have expired.
func loseSites(sites []link.Site) func(r *run) {
	return func(r *run) {
		for round := range rounds(3, 30) {
			lost := r.hostsIn(sites, sites[round%3])
			others := r.region.without(lost...)
			r.transferTo(lost[0])
			r.runLoadFor(leaseLength + slack)
			r.withFault("site lost", lost, func() {
				r.cutBetween(lost, others)
				r.probeWrites(others)
				var checks sync.WaitGroup
				for _, n := range lost {
					checks.Go(func() { r.mustRefuse(n) })
				}
				checks.Wait()
				r.region.links.heal()
				r.region.waitReady(lost...)
			})
		}
	}
}

// loseLink returns a scenario that cuts only the link between the leader's site and one other. Every node must serve
// again while the link is still down.
func loseLink(sites []link.Site) func(r *run) {
	return func(r *run) {
		for range rounds(1, 10) {
			order := r.rand.Perm(3)
			leading := r.hostsIn(sites, sites[order[0]])
			other := r.hostsIn(sites, sites[order[1]])
			r.transferTo(leading[0])
			r.runLoadFor(leaseLength + slack)
			r.withFault("link lost", slices.Concat(leading, other), func() {
				r.cutBetween(leading, other)
				r.runLoadFor(leaseLength + leaseMargin) // Let every read lease from before the fault expire.
				took := leaseLength + leaseMargin + r.awaitService(r.region.nodes, "")
				r.atMost("service without the link", took, recoveryLimit)
				r.addResult("all nodes served again", "%v", took.Round(time.Millisecond))
				r.runLoadFor(leaseLength)
				r.region.links.heal()
			})
		}
	}
}

// hostsIn returns the hosts in one site, given the site of each host.
func (r *run) hostsIn(sites []link.Site, site link.Site) (hosts []*host) {
	for i, n := range r.region.nodes {
		if sites[i] == site {
			hosts = append(hosts, n)
		}
	}
	return hosts
}

// cutBetween drops all traffic between two groups of hosts.
func (r *run) cutBetween(one, other []*host) {
	r.Helper()
	for _, a := range one {
		for _, b := range other {
			r.must(r.region.links.cut(a, b))
			r.must(r.region.links.cut(b, a))
		}
	}
}
