//go:build faults

package faults

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"
)

// pauseLeader repeatedly pauses the leader's process and resumes it. A pause lasts from half to twenty times the length
// of a lease, so the node has usually lost its leadership by the time it resumes.
func pauseLeader(r *run) {
	longest := 4 * leaseLength
	if !*short {
		longest = 20 * leaseLength
	}
	for range rounds(2, 40) {
		leader := r.region.leader()
		c := r.load.caller("waker")
		r.withFault("pause leader", []*host{leader}, func() {
			leader.proc.signal(syscall.SIGSTOP)
			time.Sleep(r.between(leaseLength/2, longest))
			r.wake(c, leader, 8)
			r.region.waitReady(leader)
		})
		c.close()
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
}

// wake resumes a paused process. Some reads are already waiting in its sockets, and more arrive immediately afterwards.
// The responses are recorded, and a later check finds any stale one.
func (r *run) wake(c *caller, n *host, requests int) {
	var group sync.WaitGroup
	ask := func() {
		one := r.load.counters.random(c.rand)
		if one == nil {
			return
		}
		group.Go(func() { r.load.readCounter(context.Background(), c, n, one.key) })
	}
	for range requests {
		ask()
	}
	time.Sleep(2 * time.Millisecond) // Let the requests reach the socket.
	n.proc.signal(syscall.SIGCONT)
	for range requests {
		ask()
	}
	group.Wait()
}

// pauseFollower pauses a follower while keys are disabled elsewhere, and tries to use those keys on it
// just as it resumes.
func pauseFollower(r *run) {
	const keysAtOnce = 24
	c := r.load.caller("pauser")
	defer c.close()
	var keys []string
	for range keysAtOnce {
		keys = append(keys, r.load.mustCreateKey(c))
	}
	var waits []time.Duration
	trials := 0
	for i := range rounds(4, 300) {
		leader := r.region.leader()
		others := r.region.without(leader)
		paused := others[r.rand.IntN(2)]
		running := r.region.without(paused)
		r.withFault("pause follower", []*host{paused}, func() {
			paused.proc.signal(syscall.SIGSTOP)
			if i%2 == 0 {
				// The follower stays paused until every write is acknowledged.
				began := time.Now()
				r.setKeys(c, running, keys, "DisableKey", nil)
				waits = append(waits, time.Since(began))
				trials += r.useAtWake(c, paused, keys)
				return
			}
			// The follower resumes at a random moment. Once DisableKey has returned for a key, the follower must reject every
			// Encrypt with that key.
			go func(d time.Duration) {
				time.Sleep(d)
				paused.proc.signal(syscall.SIGCONT)
			}(r.between(0, leaseLength+500*time.Millisecond))
			r.setKeys(c, running, keys, "DisableKey", func(key string) {
				r.load.checkEncrypt(context.Background(), c, paused, expectation{after: "DisableKey", use: key, code: "Rejected.Disabled"})
			})
		})
		r.region.waitReady(paused)
		r.setKeys(c, r.region.nodes, keys, "EnableKey", nil)
		for _, key := range keys {
			r.load.checkEncrypt(context.Background(), c, paused, expectation{after: "EnableKey", use: key, key: key})
		}
	}
	median, longest := spread(waits)
	r.addResult("DisableKey beside a stopped node, median", "%v", median)
	r.addResult("DisableKey beside a stopped node, longest", "%v", longest)
	r.addResult("uses at SIGCONT", "%d", trials)
	r.atMost("DisableKey beside a stopped follower", longest, leaseLength+leaseMargin+time.Second)
}

// setKeys applies an action to all keys concurrently, and waits for the acknowledgements. If the callback "then" is not
// nil, it is called for each key after its acknowledgement.
func (r *run) setKeys(c *caller, at []*host, keys []string, action string, then func(key string)) {
	var group sync.WaitGroup
	for i, key := range keys {
		group.Go(func() {
			o := op{Action: action, Object: key}
			for {
				o = c.try(context.Background(), at[i%len(at)], o, map[string]string{"KeyId": key}, nil)
				if o.Outcome == done {
					break
				}
				// A definite rejection fails the test. Any other failure is retried, which is safe because the key has no other
				// writer.
				if o.Outcome == refused {
					r.load.fail(fmt.Sprintf("%s of %s was refused: %s", action, key, o.Code))
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
			if then != nil {
				then(key)
			}
		})
	}
	group.Wait()
}

// useAtWake resumes a paused node, and calls Encrypt on it with keys that were disabled during the pause. Half of the
// requests are already waiting in the node's socket when it resumes, and half arrive just after that.
func (r *run) useAtWake(c *caller, n *host, keys []string) (trials int) {
	var group sync.WaitGroup
	var mu sync.Mutex
	use := func(key string) {
		group.Go(func() {
			o := r.load.checkEncrypt(context.Background(), c, n, expectation{after: "DisableKey", use: key, code: "Rejected.Disabled"})
			mu.Lock()
			defer mu.Unlock()
			if o.Outcome == refused || o.Outcome == unavailable {
				trials++
			}
		})
	}
	half := len(keys) / 2
	for _, key := range keys[:half] {
		use(key)
	}
	time.Sleep(2 * time.Millisecond)
	n.proc.signal(syscall.SIGCONT)
	for _, key := range keys[half:] {
		use(key)
	}
	group.Wait()
	return trials
}
