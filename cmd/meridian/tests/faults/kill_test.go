//go:build faults

package faults

import (
	"context"
	"syscall"
	"time"

	verifier "meridian/cluster/audit/verify"
)

// The default length and safety margin of a read lease.
const (
	leaseLength = 2 * time.Second
	leaseMargin = 100 * time.Millisecond
)

// slack is how far a measured time may exceed its limit on a busy machine.
const slack = 500 * time.Millisecond

// killLeader kills the leader repeatedly. Writes sent to the other nodes meanwhile must wait and then succeed.
//
// Only every second kill counts towards the median failover time. Before those kills, the test waits until all
// processes have run for longer than a read lease, as is usual in production. Otherwise the new leader would not know
// when the old leader's last leases expire.
func killLeader(r *run) {
	var first, settled, held []time.Duration
	r.runLoadFor(leaseLength + time.Second)
	for i := range rounds(3, 60) {
		leader := r.region.leader()
		others := r.region.without(leader)
		r.withFault("kill leader", []*host{leader}, func() {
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
			r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
		} else {
			r.runLoadFor(leaseLength + time.Second)
		}
	}
	median, _ := spread(settled)
	_, longest := spread(first)
	r.addResult("writes resumed, median", "%v", median)
	r.addResult("writes resumed, longest", "%v", longest)
	r.atMost("the longest failover of writes", longest, 5*time.Second)
	r.atMost("the median failover of writes", median, 3*time.Second)
	_, longest = spread(held)
	r.addResult("held write, longest", "%v", longest)
}

// killFollower kills a follower repeatedly. After each kill, writes may stall once, until its lease expires.
func killFollower(r *run) {
	var stalls []time.Duration
	for range rounds(2, 60) {
		leader := r.region.leader()
		others := r.region.without(leader)
		victim := others[r.rand.IntN(len(others))]
		r.withFault("kill follower", []*host{victim}, func() {
			r.region.kill(victim)
			stalls = append(stalls, r.probeWrites(r.region.without(victim))...)
			time.Sleep(r.between(0, time.Second))
			r.region.start(victim)
			r.region.waitReady(victim)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2500*time.Millisecond))
	}
	median, longest := spread(stalls)
	r.addResult("write stall, median", "%v", median)
	r.addResult("write stall, longest", "%v", longest)
	r.atMost("a write after a follower was killed", longest, leaseLength+leaseMargin+slack)
}

// killAll kills all servers at the same instant. In every second round it first pauses a follower, so that some writes
// are committed but not yet acknowledged.
func killAll(r *run) {
	var back []time.Duration
	for i := range rounds(2, 40) {
		r.withFault("kill all", r.region.nodes, func() {
			if i%2 == 1 {
				r.victim(i).proc.signal(syscall.SIGSTOP)
				r.runLoadFor(leaseLength / 4)
			}
			r.region.kill(r.region.nodes...)
			began := time.Now()
			r.region.start(r.region.nodes...)
			r.region.waitReady(r.region.nodes...)
			back = append(back, time.Since(began))
		})
		r.runLoadFor(r.between(500*time.Millisecond, 2*time.Second))
	}
	median, longest := spread(back)
	r.addResult("all ready again, median", "%v", median)
	r.addResult("all ready again, longest", "%v", longest)
}

// wantRecovered checks that at least one write took effect although its node was killed before responding, and that the
// node recorded this success in its audit log after the restart.
func wantRecovered(r *run, _ *verifier.Result) {
	if r.recovered == 0 {
		r.Error("no restart recorded the success of a write whose response was lost, want at least one")
	}
}

// killTwo kills two of three nodes. Once its lease has expired, the third must reject requests.
func killTwo(r *run) {
	for range rounds(1, 30) {
		left := r.region.nodes[r.rand.IntN(3)]
		gone := r.region.without(left)
		r.withFault("kill two", r.region.nodes, func() {
			r.region.kill(gone...)
			time.Sleep(leaseLength + 100*time.Millisecond)
			r.mustRefuse(left)
			time.Sleep(r.between(0, time.Second))
			r.region.start(gone...)
			r.region.waitReady(r.region.nodes...)
		})
		r.runLoadFor(r.between(500*time.Millisecond, 2*time.Second))
	}
}

// mustRefuse checks that a node is unavailable. The node must have been isolated for longer than a lease.
func (r *run) mustRefuse(n *host) {
	c := r.load.caller("alone")
	defer c.close()
	for range 5 {
		o := c.try(context.Background(), n, op{Action: "GenerateDataKey", Object: r.load.stable},
			map[string]string{"KeyId": r.load.stable}, nil)
		if o.Outcome != unavailable {
			r.Errorf("%s has been isolated for longer than a lease, and responded %s %s, want %s",
				n.ID, o.Outcome, o.Code, unavailable)
		}
	}
}

// restartRolling stops and starts every server in turn, cleanly.
func restartRolling(r *run) {
	var stalls []time.Duration
	for range rounds(1, 15) {
		for _, n := range r.region.nodes {
			r.withFault("restart", []*host{n}, func() {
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
			r.runLoadFor(r.between(300*time.Millisecond, time.Second))
		}
	}
	median, longest := spread(stalls)
	r.addResult("write, median", "%v", median)
	r.addResult("write, longest", "%v", longest)
	r.atMost("a write during clean restarts, which waits for no lease,", longest, leaseLength)
	r.countUnanswered(0)
}

// countUnanswered reports how many requests failed in each way. It fails the test if more than the given number of
// requests had no definite outcome.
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
				r.Errorf("%s of %s at %s at %v for %v: %s %s %s", o.Action, o.Worker, o.Node, time.Duration(o.Start),
					time.Duration(o.End-o.Start), o.Outcome, o.Code, o.Error)
			}
		case unavailable:
			failed["503"]++
		case unreachable:
			failed["refused connections"]++
		}
	}
	for name, count := range failed {
		r.addResult(name, "%d", count)
	}
	if stops := r.rounds; failed[resets] > stops {
		r.Errorf("%d new connections were reset by %d stops, want at most one for each stop", failed[resets], stops)
	}
}
