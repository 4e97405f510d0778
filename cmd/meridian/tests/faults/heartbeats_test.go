//go:build faults

package faults

import "time"

// heartbeats lists Raft heartbeat timeouts in ascending order, for the scenarios that give the nodes different ones.
var heartbeats = []time.Duration{300 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second}

// mixHeartbeats gives each server a new random heartbeat timeout whenever it starts.
func mixHeartbeats(r *run) {
	r.region.nextHeartbeat = func(n *host) time.Duration {
		heartbeat := heartbeats[r.rand.IntN(len(heartbeats))]
		r.Logf("%s starts with a heartbeat timeout of %v", n.ID, heartbeat)
		return heartbeat
	}
}

// slowFirstHeartbeat gives the first node the longest heartbeat timeout, and the others the shortest.
func slowFirstHeartbeat(r *run) {
	r.region.nextHeartbeat = func(n *host) time.Duration {
		if n == r.region.nodes[0] {
			return heartbeats[len(heartbeats)-1]
		}
		return heartbeats[0]
	}
}

// cutFirstNode makes the first node the leader, cuts it off, and disables a key through the other nodes. The first node
// must not use that key afterwards.
func cutFirstNode(r *run) {
	first := r.region.nodes[0]
	for range rounds(2, 10) {
		r.transferTo(first)
		r.runLoadFor(leaseLength + slack)
		r.disableWithout(first, func() {})
	}
}

// disturbMixedRegion forces changes of leader in a region whose nodes have different heartbeat timeouts. It makes each
// node the leader in turn, and then deposes it in three ways: by cutting it off, by transferring leadership while a
// follower is cut off, and by killing it while a follower is cut off. After each, it disables a key, which the node
// that is cut off must no longer use.
func disturbMixedRegion(r *run) {
	for round := range rounds(3, 24) {
		leader := r.region.nodes[round%len(r.region.nodes)]
		followers := r.region.without(leader)
		for _, disturb := range []func(){
			func() { r.disableWithout(leader, func() {}) },
			func() { r.disableWithout(followers[0], func() { r.transferTo(followers[1], followers[0]) }) },
			func() { r.disableWithout(followers[1], func() { r.killAndStart(leader) }) },
		} {
			r.transferTo(leader)
			r.runLoadFor(r.between(slack, leaseLength+slack))
			disturb()
		}
	}
}

func (r *run) killAndStart(n *host) {
	r.region.kill(n)
	r.region.start(n)
}

// transferTo makes a node the leader, without calling the nodes that are cut off.
func (r *run) transferTo(n *host, cutOff ...*host) {
	r.Helper()
	r.retry(func() error {
		leader := r.region.leader(cutOff...)
		if leader == n {
			return nil
		}
		return r.callMeridian(leader, "TransferLeadership", map[string]string{"NodeId": n.member}, nil)
	})
}

// disableWithout cuts a node off, calls the function afterCut, and disables a key through the other nodes. The node
// that is cut off must not use that key once DisableKey has returned.
func (r *run) disableWithout(victim *host, afterCut func()) {
	r.Helper()
	c := r.load.caller("disable")
	defer c.close()
	key := r.load.mustCreateKey(c)
	r.withFault("cut off", []*host{victim}, func() {
		r.must(r.region.links.isolate(victim))
		afterCut()
		other := r.region.without(victim)[0]
		r.retry(func() error {
			o := c.try(r.Context(), other, op{Action: "DisableKey", Object: key}, map[string]string{"KeyId": key}, nil)
			return checkEqual("the outcome of DisableKey", o.Outcome, done)
		})
		params := map[string]string{"KeyId": key, "Plaintext": plaintext}
		if o := c.try(r.Context(), victim, op{Action: "Encrypt", Object: key}, params, nil); o.Outcome == done {
			r.Errorf("%s encrypted after DisableKey had returned", victim.ID)
		}
		r.region.links.heal()
		r.region.waitReady(r.region.nodes...)
	})
}
