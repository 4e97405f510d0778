//go:build faults && upgrade

package faults

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
)

var killedLeaders = flag.Int("stalls.kills", 20, "how many leaders BenchmarkLeaderLoss kills in each region")

// stallLimit is the longest call that does not count as stalled.
const stallLimit = 200 * time.Millisecond

// BenchmarkLeaderLoss kills leaders, and counts the Encrypt calls that stall or fail on the survivors. It alternates
// between a region of this build and one of an earlier release.
func BenchmarkLeaderLoss(b *testing.B) {
	if *earlier == "" {
		b.Fatal("-upgrade.from has to name the binary of an earlier release")
	}
	for _, heartbeat := range []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second} {
		for _, syncDelay := range []time.Duration{0, 30 * time.Millisecond} {
			b.Run(fmt.Sprintf("heartbeat=%v/sync=%v", heartbeat, syncDelay), func(b *testing.B) {
				before := newStallCounter(b, *earlier, heartbeat, syncDelay)
				now := newStallCounter(b, harness.Binary, heartbeat, syncDelay)
				for range *killedLeaders {
					before.killLeader()
					now.killLeader()
				}
				b.Log("earlier release:", before)
				b.Log("this build:", now)
			})
		}
	}
}

// stallCounter runs calls against a region, and counts those that stall or fail when its leader is killed.
type stallCounter struct {
	*load
	heartbeat time.Duration
	longest   []time.Duration // for each kill of the leader, the duration of the slowest call

	stalledKills, failedKills int
	stalledCalls, failedCalls int
}

func newStallCounter(b *testing.B, build string, heartbeat, syncDelay time.Duration) *stallCounter {
	dir := b.TempDir()
	r := layOut(b, dir, filepath.Join(dir, "data"), 3, 0, "raft.heartbeat_timeout="+heartbeat.String())
	if syncDelay > 0 {
		const calls = "fsync," + callSync
		inject := fmt.Sprintf("inject=%s:delay_enter=%d", calls, syncDelay.Microseconds())
		r.prefix = func(n *host) []string {
			return []string{"strace", "-f", "--seccomp-bpf", "-o", n.LogFile + ".strace", "-e", "trace=" + calls, "-e", inject}
		}
	}
	for _, n := range r.nodes {
		n.binary = build
	}
	r.start(r.nodes...)
	r.waitReady(r.nodes...)
	s := &stallCounter{load: newLoad(b, r, *seed), heartbeat: heartbeat}
	s.begin(sizes{})
	return s
}

// killLeader kills the leader, counts the stalled and failed calls on the surviving nodes, and starts the killed node
// again.
func (s *stallCounter) killLeader() {
	// Wait a random time, so that the kill falls at a random point between two renewals of the read leases.
	time.Sleep(rand.N(s.heartbeat))
	leader := s.region.leader()
	s.region.kill(leader)
	var longest time.Duration
	failedBefore := s.failedCalls
	for _, o := range s.encryptDuringElection(leader) {
		took := time.Duration(o.End - o.Start)
		longest = max(longest, took)
		if took > stallLimit {
			s.stalledCalls++
		}
		if o.Outcome != done {
			s.failedCalls++
		}
	}
	s.longest = append(s.longest, longest)
	if longest > stallLimit {
		s.stalledKills++
	}
	if s.failedCalls > failedBefore {
		s.failedKills++
	}
	s.region.start(leader)
	s.region.waitReady(leader)
}

// encryptDuringElection keeps encrypting on each surviving node, with one caller per node, until a second after a new
// leader is elected. It returns the calls.
func (s *stallCounter) encryptDuringElection(dead *host) (calls []op) {
	elected := make(chan struct{})
	var callers sync.WaitGroup
	defer callers.Wait()
	defer close(elected)
	for _, n := range s.region.without(dead) {
		c := s.caller("survivor")
		callers.Go(func() {
			defer c.close()
			for {
				params := map[string]string{"KeyId": s.stable, "Plaintext": plaintext}
				o := c.try(s.Ctx, n, op{Action: "Encrypt", Object: s.stable}, params, nil)
				s.mu.Lock()
				calls = append(calls, o)
				s.mu.Unlock()
				select {
				case <-elected:
					return
				case <-time.After(20 * time.Millisecond):
				}
			}
		})
	}
	survivors := s.region.without(dead)
	if !eventually(waitLimit, func() bool {
		time.Sleep(200 * time.Millisecond) // More frequent scrapes would load the nodes.
		return survivors[0].leads() || survivors[1].leads()
	}) {
		s.t.Fatal("no survivor was elected")
	}
	time.Sleep(time.Second)
	// The deferred function waits for the callers to finish. The result is named, so it includes the calls that they
	// append during that wait.
	return
}

func (s *stallCounter) String() string {
	median, longest := spread(s.longest)
	return fmt.Sprintf(
		"of %d kills, %d stalled %d calls and %d failed %d calls; the longest call of a kill: median %v, maximum %v",
		len(s.longest), s.stalledKills, s.stalledCalls, s.failedKills, s.failedCalls, median, longest,
	)
}
