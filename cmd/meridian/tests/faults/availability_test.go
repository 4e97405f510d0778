//go:build faults

package faults

import (
	"context"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// The time limits on availability. Scenarios that run concurrently with others are exempt from them.
const (
	// majorityLimit is the longest time without an acknowledged write while a majority is healthy and connected.
	majorityLimit = 30 * time.Second
	// recoveryLimit is the longest time after a fault for which a node may still reject reads or writes.
	recoveryLimit = 15 * time.Second
)

// awaitRecovery waits until every running member serves reads and writes, after a fault has been repaired. The last
// parameter is how long the scenario has already waited for its nodes. That time counts towards recoveryLimit.
func (r *run) awaitRecovery(fault string, waited time.Duration) {
	r.Helper()
	nodes := slices.DeleteFunc(slices.Clone(r.region.nodes), func(n *host) bool { return !n.proc.Running() })
	r.atMost("recovery from "+fault, waited+r.awaitService(nodes, ""), recoveryLimit)
}

// awaitService waits until each node has created a key with the given description, and has encrypted with it. It
// returns how long that took.
func (r *run) awaitService(nodes []*host, description string) time.Duration {
	r.Helper()
	began := time.Now()
	var all sync.WaitGroup
	for _, n := range nodes {
		c := r.load.caller("service-" + n.ID)
		all.Go(func() {
			defer c.close()
			var last op
			served := eventually(waitLimit, func() bool {
				ctx := context.Background()
				var created response
				last = c.try(ctx, n, op{Action: "CreateKey"}, map[string]string{"Description": description}, &created)
				if last.Outcome == done {
					key := created.KeyMetadata.KeyId
					last = c.try(ctx, n, op{Action: "Encrypt", Object: key}, map[string]string{"KeyId": key, "Plaintext": plaintext}, nil)
				}
				return last.Outcome == done
			})
			if !served {
				r.Errorf("%s does not serve %s: %s %s %s%s", n.ID, last.Action, last.Outcome, last.Code, last.Error, n.LogTail())
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

// longestWriteGap returns the longest time without an acknowledged write, up to the given end time. It excludes periods
// in which at least half of the voters were broken.
func longestWriteGap(ops []op, breaks []breakage, voters int, end int64) time.Duration {
	type span struct{ start, end int64 }
	excused := []span{{end, end}}
	for _, o := range ops {
		if o.write() && o.Outcome == done {
			excused = append(excused, span{o.End, o.End})
		}
	}
	for _, b := range breaks {
		if 2*len(b.nodes) >= voters {
			excused = append(excused, span{b.start, b.end})
		}
	}
	slices.SortFunc(excused, func(a, b span) int { return int(a.start - b.start) })
	var longest int64
	covered := excused[0].start
	for _, s := range excused {
		longest = max(longest, s.start-covered)
		covered = max(covered, s.end)
	}
	return time.Duration(longest)
}

// The measured gap between acknowledged writes ignores reads and failed writes, and excludes any time in which a
// majority of the nodes was broken. Here, writes are acknowledged at times 10 and 60.
func TestLongestWriteGap(t *testing.T) {
	ops := []op{
		{Action: "CreateKey", Outcome: done, End: 10},
		{Action: "Encrypt", Outcome: done, End: 30},
		{Action: "CreateKey", Outcome: unavailable, End: 40},
		{Action: "CreateKey", Outcome: done, End: 60},
	}
	for _, c := range []struct {
		broken int // how many nodes are broken from time 15 to time 50
		end    int64
		want   time.Duration
	}{
		{broken: 1, end: 60, want: 50}, // from the write at 10 to the write at 60
		{broken: 2, end: 60, want: 10}, // from the repair at 50 to the write at 60
		{broken: 2, end: 90, want: 30}, // from the write at 60 to the end
	} {
		breaks := []breakage{{nodes: make([]*host, c.broken), start: 15, end: 50}}
		if got := longestWriteGap(ops, breaks, 3, c.end); got != c.want {
			t.Errorf("with %d of 3 nodes broken and the end at %d, the longest gap is %d, want %d", c.broken, c.end, got, c.want)
		}
	}
}

// largeText is a key description that makes a write exceed 1,280 bytes, the packet size above which the
// dropLargePackets fault drops packets.
var largeText = strings.Repeat("x", 8000)

// stallSyncs makes each disk sync of a node take three seconds. That is below disk.stall_limit, so the node does not
// exit.
func (r *run) stallSyncs(n *host) *tracer {
	const calls = "fsync," + callSync
	return r.trace(n, calls, nil, "-e", "inject="+calls+":delay_enter=3000000")
}

// wantStepDown checks that the other nodes take over from the given faulty leader, and accept writes. It also checks
// that a transfer of leadership back to that node fails.
func (r *run) wantStepDown(old *host) {
	r.Helper()
	others := r.region.without(old)
	took := r.awaitService(others, largeText)
	r.atMost("a write at the healthy majority", took, majorityLimit)
	r.addResult("writes resumed", "%v", took.Round(time.Millisecond))
	successor := r.region.leader(old)
	r.runLoadFor(5 * leaseLength)
	if r.callMeridian(successor, "TransferLeadership", map[string]string{"NodeId": old.member}, nil) == nil {
		r.Errorf("%s accepted leadership while its fault lasted", old.ID)
	}
	r.atMost("a later write at the healthy majority", r.awaitService(others, largeText), 2*(leaseLength+slack))
}

// stallLeader makes the leader's disk too slow for any write to succeed.
func stallLeader(r *run) {
	for range rounds(1, 5) {
		leader := r.region.leader()
		r.withFault("stalled leader", []*host{leader}, func() {
			stall := r.stallSyncs(leader)
			r.wantStepDown(leader)
			stall.detach()
			r.region.waitReady(leader)
		})
		r.runLoadFor(7 * leaseLength) // The repaired node avoids leadership for a while, so wait.
	}
}

// stallFollowers makes the disks of both followers too slow for any write to succeed. The leader is not at fault, so it
// must stay the leader and keep serving reads.
func stallFollowers(r *run) {
	for range rounds(1, 5) {
		leader := r.region.leader()
		followers := r.region.without(leader)
		r.withFault("stalled followers", followers, func() {
			first := r.stallSyncs(followers[0])
			second := r.stallSyncs(followers[1])
			r.runLoadFor(majorityLimit * 2 / 3)
			if !*safety && !leader.leads() {
				r.Errorf("%s has stepped down, although no follower could take over%s", leader.ID, leader.LogTail())
			}
			first.detach()
			second.detach()
			r.region.waitReady(followers...)
		})
	}
}

// failTransfer kills the target of a leadership transfer after TransferLeadership has found it healthy. The transfer
// must fail, and the region must accept writes again promptly.
//
// To leave time for the kill, another voter is cut off, and TransferLeadership waits a second for that voter's status.
// The wait ends early if the leader happens to replace its connection to that voter. The transfer then succeeds before
// the kill, and the attempt is repeated.
func failTransfer(r *run) {
	const maxMissed = 5
	missed := 0
	for round := 0; round < rounds(1, 10)+missed; round++ {
		leader := r.region.leader()
		target := r.region.without(leader)[0]
		cutOff := r.region.without(leader)[1]
		r.withFault("failed transfer", []*host{target, cutOff}, func() {
			r.must(r.region.links.isolate(cutOff))
			r.runLoadFor(leaseLength + slack)
			kill := time.AfterFunc(slack, func() { target.proc.signal(syscall.SIGKILL) })
			defer kill.Stop()
			err := r.callMeridian(leader, "TransferLeadership", map[string]string{"NodeId": target.member}, nil)
			if err == nil && missed < maxMissed && kill.Stop() {
				missed++
				r.region.links.heal()
				r.region.waitReady(cutOff)
				return
			}
			if !*safety && (err == nil || !strings.Contains(err.Error(), "ServiceUnavailable")) {
				r.Errorf("the transfer returned %v; want it to begin and then fail", err)
			}
			r.region.kill(target)
			took := r.awaitService(r.region.without(target, cutOff), "")
			r.atMost("a write after the transfer", took, leaseLength+2*slack)
			r.region.links.heal()
			r.region.start(target)
			r.region.waitReady(target, cutOff)
		})
	}
}
