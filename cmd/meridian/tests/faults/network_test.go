//go:build faults

package faults

import (
	"time"

	"meridian/store/storetest/must"
)

// cutLeader cuts the leader off from its peers, but not from its clients. The peers must accept writes, and the old
// leader must be unavailable once its lease has expired.
func cutLeader(r *run) {
	var resumed []time.Duration
	for range rounds(1, 30) {
		leader := r.region.leader()
		r.withFault("cut off leader", []*host{leader}, func() {
			r.must(r.region.links.isolate(leader))
			alone := time.Now().Add(leaseLength + leaseMargin)
			took := r.probeWrites(r.region.without(leader))
			resumed = append(resumed, min(took[0], took[1]))
			time.Sleep(time.Until(alone))
			r.mustRefuse(leader)
			r.runLoadFor(r.between(0, 2*time.Second))
			r.region.links.heal()
			r.region.waitReady(leader)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
	median, longest := spread(resumed)
	r.addResult("writes resumed, median", "%v", median)
	r.addResult("writes resumed, longest", "%v", longest)
}

// cutFollower cuts a follower off from its peers, but not from its clients. The peers must accept writes, and the
// follower must be unavailable once its lease has expired.
func cutFollower(r *run) {
	var stalls []time.Duration
	for range rounds(1, 30) {
		leader := r.region.leader()
		victim := r.region.without(leader)[r.rand.IntN(2)]
		r.withFault("cut off follower", []*host{victim}, func() {
			r.must(r.region.links.isolate(victim))
			alone := time.Now().Add(leaseLength + leaseMargin)
			stalls = append(stalls, r.probeWrites(r.region.without(victim))...)
			time.Sleep(time.Until(alone))
			r.mustRefuse(victim)
			r.runLoadFor(r.between(0, 2*time.Second))
			r.region.links.heal()
			r.region.waitReady(victim)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
	median, longest := spread(stalls)
	r.addResult("write stall, median", "%v", median)
	r.addResult("write stall, longest", "%v", longest)
}

// cutOneWay drops what one node sends to another, and nothing else.
func cutOneWay(r *run) {
	for range rounds(3, 60) {
		from := r.region.nodes[r.rand.IntN(3)]
		to := r.region.without(from)[r.rand.IntN(2)]
		r.withFault("cut one way", []*host{from, to}, func() {
			r.must(r.region.links.cut(from, to))
			r.runLoadFor(r.between(500*time.Millisecond, 5*time.Second))
			r.region.links.heal()
			r.region.waitReady(r.region.nodes...)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
}

// flap repeatedly cuts a random node off from its peers and reconnects it. Each state lasts between 20 ms and 1 s.
func flap(r *run) {
	for range rounds(1, 30) {
		victim := r.region.nodes[r.rand.IntN(3)]
		r.withFault("flapping links", r.region.nodes, func() {
			end := time.Now().Add(r.between(3*time.Second, 8*time.Second))
			for time.Now().Before(end) {
				r.must(r.region.links.isolate(victim))
				r.runLoadFor(r.between(20*time.Millisecond, 900*time.Millisecond))
				r.region.links.heal()
				r.runLoadFor(r.between(20*time.Millisecond, time.Second))
			}
			r.region.waitReady(r.region.nodes...)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
}

// slowLinks delays everything on all links.
func slowLinks(r *run) {
	for range rounds(1, 15) {
		delay := r.between(5*time.Millisecond, 40*time.Millisecond)
		r.withFault("slow links", nil, func() {
			r.must(r.region.links.slow(delay, delay/2))
			r.runLoadFor(r.between(3*time.Second, 8*time.Second))
			r.region.links.heal()
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
}

func (r *run) must(err error) {
	r.Helper()
	must.OK(r, err)
}
