//go:build faults

package faults

import (
	"context"
	"syscall"
	"time"

	verifier "meridian/cluster/audit/verify"
)

// The sizes of a region in one place, from the lease protocol: length, margin.
const (
	leaseLength = 2 * time.Second
	leaseMargin = 100 * time.Millisecond
)

// slack is what a measured time may exceed its bound by on a busy machine.
const slack = 500 * time.Millisecond

// killLeader kills the leader again and again. Writes that the others took
// meanwhile are held and succeed. Every other time all processes have run for
// longer than a lease before, as they usually have; a new leader then knows when
// the last grants of the old one end.
func killLeader(r *run) {
	var first, settled, held []time.Duration
	r.settle(leaseLength + time.Second)
	for i := range rounds(3, 60) {
		leader := r.region.leader()
		others := r.region.without(leader)
		r.broken("kill leader", []*node{leader}, func() {
			r.region.kill(leader)
			took := r.probeWrites(others)
			held = append(held, took...)
			first = append(first, min(took[0], took[1]))
			if i%2 == 0 {
				settled = append(settled, min(took[0], took[1]))
			}
			time.Sleep(r.between(0, time.Second))
			r.region.start(leader)
			r.region.waitReady(leader)
		})
		if i%2 == 0 {
			r.settle(r.between(200*time.Millisecond, 2*time.Second))
		} else {
			r.settle(leaseLength + time.Second)
		}
	}
	median, _ := spread(settled)
	_, longest := spread(first)
	r.number("writes resumed, median", "%v", median)
	r.number("writes resumed, longest", "%v", longest)
	r.atMost("the longest failover of writes", longest, 5*time.Second)
	r.atMost("the median failover of writes", median, 3*time.Second)
	_, longest = spread(held)
	r.number("held write, longest", "%v", longest)
}

// killFollower kills a follower again and again. Writes wait for its lease once.
func killFollower(r *run) {
	var stalls []time.Duration
	for range rounds(2, 60) {
		leader := r.region.leader()
		others := r.region.without(leader)
		victim := others[r.rand.IntN(len(others))]
		r.broken("kill follower", []*node{victim}, func() {
			r.region.kill(victim)
			stalls = append(stalls, r.probeWrites(r.region.without(victim))...)
			time.Sleep(r.between(0, time.Second))
			r.region.start(victim)
			r.region.waitReady(victim)
		})
		r.settle(r.between(200*time.Millisecond, 2500*time.Millisecond))
	}
	median, longest := spread(stalls)
	r.number("write stall, median", "%v", median)
	r.number("write stall, longest", "%v", longest)
	r.atMost("a write after a follower was killed", longest, leaseLength+leaseMargin+slack)
}

// killAll kills all servers at one instant. Every other time a follower has stood still before, so that writes are committed and
// not answered.
func killAll(r *run) {
	var back []time.Duration
	for i := range rounds(2, 40) {
		r.broken("kill all", r.region.nodes, func() {
			if i%2 == 1 {
				r.victim(i).proc.signal(syscall.SIGSTOP)
				r.settle(leaseLength / 4)
			}
			r.region.kill(r.region.nodes...)
			began := time.Now()
			r.region.start(r.region.nodes...)
			r.region.waitReady(r.region.nodes...)
			back = append(back, time.Since(began))
		})
		r.settle(r.between(500*time.Millisecond, 2*time.Second))
	}
	median, longest := spread(back)
	r.number("all ready again, median", "%v", median)
	r.number("all ready again, longest", "%v", longest)
}

func wantRecovered(r *run, _ *verifier.Result) {
	if r.recovered == 0 {
		r.Error("no write was found done by the start after a kill")
	}
}

// killTwo kills two of three. The one that is left refuses once its lease has
// ended, and takes no write.
func killTwo(r *run) {
	for range rounds(1, 30) {
		left := r.region.nodes[r.rand.IntN(3)]
		gone := r.region.without(left)
		r.broken("kill two", r.region.nodes, func() {
			r.region.kill(gone...)
			time.Sleep(leaseLength + 100*time.Millisecond)
			r.mustRefuse(left)
			time.Sleep(r.between(0, time.Second))
			r.region.start(gone...)
			r.region.waitReady(r.region.nodes...)
		})
		r.settle(r.between(500*time.Millisecond, 2*time.Second))
	}
}

// mustRefuse asks a node that has been alone for longer than a lease.
func (r *run) mustRefuse(n *node) {
	c := r.load.caller("alone")
	defer c.close()
	for range 5 {
		o := c.try(context.Background(), n, op{Action: "GenerateDataKey", Object: r.load.stable}, map[string]string{"KeyId": r.load.stable}, nil)
		if o.Outcome != unavailable {
			r.Errorf("%s, left alone for longer than a lease, answered: %s %s; want o.Outcome = %s",
				n.id, o.Outcome, o.Code, unavailable)
		}
	}
}

// restartRolling stops and starts every server in turn, cleanly.
func restartRolling(r *run) {
	var stalls []time.Duration
	for range rounds(1, 15) {
		for _, n := range r.region.nodes {
			r.broken("restart", []*node{n}, func() {
				stopped := make(chan struct{})
				go func() {
					defer close(stopped)
					r.region.stop(n)
				}()
				stalls = append(stalls, r.probeWrites(r.region.without(n))...)
				<-stopped
				stalls = append(stalls, r.probeWrites(r.region.without(n))...)
				r.region.start(n)
				r.region.waitReady(n)
			})
			r.settle(r.between(300*time.Millisecond, time.Second))
		}
	}
	median, longest := spread(stalls)
	r.number("write, median", "%v", median)
	r.number("write, longest", "%v", longest)
	r.atMost("a write during clean restarts, which waits for no lease,", longest, leaseLength)
	r.countUnanswered(0)
}

// countUnanswered counts the requests that a node did not answer, and allows for
// some without a definite outcome.
func (r *run) countUnanswered(allowed int) {
	failed := map[string]int{}
	const resets = "reset before they were accepted"
	for _, o := range r.load.history.all() {
		if o.Reset {
			failed[resets]++
			continue
		}
		switch o.Outcome {
		case unknown, broken:
			failed["without an answer"]++
			if n := failed["without an answer"]; n > allowed && n <= allowed+20 {
				r.Errorf("%s of %s at %s at %v for %v: %s %s %s", o.Action, o.Worker, o.Node, time.Duration(o.Start), time.Duration(o.End-o.Start), o.Outcome, o.Code, o.Error)
			}
		case unavailable:
			failed["503"]++
		case unreachable:
			failed["refused connections"]++
		}
	}
	for name, count := range failed {
		r.number(name, "%d", count)
	}
	if stops := r.rounds; failed[resets] > stops {
		r.Errorf("%d new connections were reset by %d stops: that is not rare", failed[resets], stops)
	}
}
