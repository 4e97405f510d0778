package lease

import (
	"math/rand/v2"
	"testing"
)

// TestMutants inserts bugs into the lease code. Random simulations rarely trigger some of those bugs, so each such bug
// has a script here, under the bug's name. With correct code, no script leads to a stale read. TestMutants checks that
// a script does lead to one once its bug is inserted.

// script is a simulated Raft region in which the test chooses every step.
type script struct {
	*world
	t testing.TB
}

// newScript returns a simulation in which server 0 leads. Its arguments are the numbers of all servers, of voters and
// of non-voters. The voters come first, then the non-voters, and any remaining servers are not members.
func newScript(t testing.TB, servers, voters, others int) *script {
	w := newWorld(rand.New(rand.NewPCG(1, 1)), servers, voters, others, false)
	w.inside = true // This turns off the random steps.
	s := &script{w, t}
	for _, x := range w.servers {
		x.commit = min(2, uint64(len(x.log)))
	}
	s.servers[0].open()
	return s
}

func (s *script) must(ok bool, what string) {
	s.t.Helper()
	if !ok {
		s.t.Fatal("the schedule is broken: " + what)
	}
}

// tick advances every server's clocks by d.
func (s *script) tick(d Instant) {
	for _, x := range s.servers {
		x.boot, x.wall = x.boot+d, x.wall+d
	}
}

// take returns the newest message with the given sender and receiver, and removes it from the simulated network.
func (s *script) take(from, to int) simMessage {
	s.t.Helper()
	for i := len(s.messages) - 1; i >= 0; i-- {
		if m := s.messages[i]; m.from == from && m.to == to {
			s.messages = append(s.messages[:i], s.messages[i+1:]...)
			return m
		}
	}
	s.t.Fatalf("the schedule is broken: no message from %d to %d", from, to)
	return simMessage{}
}

// renewal makes one server (holder) ask another (leader) for a lease, and delivers the grant, if there is one.
func (s *script) renewal(holder, leader int) {
	s.t.Helper()
	if holder == leader {
		s.servers[holder].lease.SelfGrant()
		return
	}
	m, ok := s.servers[holder].lease.Renew()
	s.must(ok, "no renewal")
	if g, ok := s.servers[leader].lease.OnRenew(simID(holder), m); ok {
		s.servers[holder].lease.OnGrant(g)
	}
}

// replicate sends the leader's log to a server, and delivers the response.
func (s *script) replicate(leader, to int) {
	s.t.Helper()
	s.must(s.servers[leader].replicate(s.servers[to], false), "not the leader, or not a server")
	s.deliver(s.take(leader, to))
	s.deliver(s.take(to, leader))
}

func (s *script) applyAll(n int) {
	for s.servers[n].apply() {
	}
}

// elect makes server n the leader, with the votes of the given servers.
func (s *script) elect(n int, voters ...int) {
	s.t.Helper()
	s.must(s.servers[n].elect(), "cannot stand for election")
	for _, v := range voters {
		s.deliver(s.take(n, v))
		s.deliver(s.take(v, n))
	}
	s.must(s.servers[n].role == leading, "not elected")
}

// lead makes the given servers elect server n and commit its no-op entry. Server n then starts granting leases.
func (s *script) lead(n int, voters ...int) {
	s.t.Helper()
	s.elect(n, voters...)
	s.spread(n, voters...)
	s.servers[n].open()
	s.must(s.servers[n].lease.OpenedTerm() == s.servers[n].term, "term not open")
}

// spread replicates the leader's log to the named servers, twice so that they learn the commit index. All of them, and
// the leader, then apply the committed entries.
func (s *script) spread(leader int, to ...int) {
	s.t.Helper()
	for range 2 {
		for _, x := range to {
			s.replicate(leader, x)
		}
		s.applyAll(leader)
	}
	for _, x := range to {
		s.applyAll(x)
	}
}

// write makes the leader propose a command. It replicates the command to the listed servers only, commits it, and
// delivers those servers' acknowledgements.
func (s *script) write(leader int, to ...int) {
	s.t.Helper()
	s.must(s.servers[leader].propose(command, Members{}), "cannot propose")
	s.spread(leader, to...)
	for _, x := range to {
		s.servers[leader].lease.OnAck(simID(x), Ack{s.servers[x].fsm})
	}
	s.servers[leader].lease.Release()
}

// tryRead makes a server attempt a read. A stale result is recorded in world.bad.
func (s *script) tryRead(n int) {
	for range 4 {
		s.servers[n].read(0)
		if !s.servers[n].reads[0].active {
			return
		}
	}
}

// scripts maps the name of each rare bug to a sequence of steps that exposes it. Server 0 leads at the start.
var scripts = map[string]func(t testing.TB) *world{
	// Server 1 lags, but may still renew its lease for a grace period. The lease expires, and the leader acknowledges a
	// write that server 1 lacks. Server 1's next lease must not let it serve reads until it has applied that write.
	"grant to a slow server does not cover the released writes": func(t testing.TB) *world {
		s := leasedWithGrace(t, 3*simLength)
		s.write(0, 2)
		s.renewal(1, 0)
		s.tick(simLength + simMargin)
		s.servers[0].lease.Release()
		s.renewal(1, 0)
		s.renewal(1, 0)
		s.tryRead(1)
		return s.world
	},
	// After a lease expires, the leader waits for a safety margin, because a server cannot notice a suspension that
	// short. Here the leader, server 2, has a third of the usual lease and margin. Server 0 has the usual margin, and
	// is suspended for that long. The leader must wait for server 0's margin, not only for its own shorter one.
	"leader allows only for its own margin": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.servers[2].powerWithShorterLease(3)
		s.lead(2, 0, 1)
		s.tick(2 * simLength)
		for range 3 {
			s.renewal(0, 2)
		}
		s.tick((simLength + simMargin) / 3)
		s.servers[0].boot -= simMargin
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Server 1 asks the leader, server 0, to renew its lease, and then votes for server 2. It must ignore the lease that
	// server 0 grants after that vote. Otherwise its next renewal would confirm server 0 as the leader, and server 0
	// would keep serving reads although server 2 leads.
	"term read before the receipt of the grant": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		asked, ok := s.servers[1].lease.Renew()
		s.must(ok, "no renewal")
		s.lead(2, 1)
		s.tick(120)
		g, ok := s.servers[0].lease.OnRenew(simID(1), asked)
		s.must(ok, "no grant")
		s.servers[1].lease.OnGrant(g)
		s.renewal(1, 0)
		s.renewal(0, 0)
		s.tick(simLength + simMargin - 120)
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Server 1 votes for server 2, but keeps renewing its lease with the old leader, server 0. It must ignore the leases
	// that it gets. Otherwise its renewals would confirm server 0 as the leader, and server 0 would keep serving reads
	// although server 2 leads.
	"echo without a look at the term after the receipt": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		s.renewal(1, 0)
		s.lead(2, 1)
		for range 3 {
			s.tick(40)
			s.renewal(1, 0)
			s.renewal(0, 0)
		}
		s.tick(simLength + simMargin - 120)
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Server 1's request to renew its lease is delayed, and meanwhile server 1 votes for server 2. When the request
	// arrives, server 0 must not take it as proof that it still leads.
	"authority measured at the receipt of the echo": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		late, ok := s.servers[1].lease.Renew()
		s.must(ok, "no renewal")
		s.lead(2, 1)
		s.tick(120)
		s.servers[0].lease.OnRenew(simID(1), late)
		s.renewal(0, 0)
		s.tick(simLength + simMargin - 120)
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Server 1 stops, and sends the leader a message that gives up its lease. That message arrives only after server 1
	// has restarted and got a new lease. The leader must not treat the new lease as given up.
	"late left message ends a newer lease": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		left := s.servers[1].lease.Leave()
		s.servers[1].power()
		for range 3 {
			s.renewal(2, 0)
			s.renewal(1, 0)
		}
		s.servers[0].lease.OnLeft(simID(1), left)
		s.write(0, 2)
		s.tryRead(1)
		return s.world
	},
	// Server 1 gets a lease from server 0, and forgets it in a restart. It then votes for server 2. Server 1 must not
	// tell that new leader that its last lease was long ago. Otherwise the new leader would acknowledge writes at once,
	// while server 0 may still serve reads.
	"fast rule: a restarted node reports a great age": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.tick(4 * simLength)
		for range 3 {
			s.renewal(1, 0)
			s.renewal(0, 0)
		}
		s.servers[1].power()
		s.lead(2, 1)
		s.renewal(1, 2)
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Server 1 has just been elected, and tries to remove server 0 from the cluster. It must wait, because server 0 still
	// holds a lease from the previous term.
	"new leader removes a server that has no grant of its own": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		for range 2 {
			s.renewal(1, 0)
			s.renewal(0, 0)
		}
		s.lead(1, 2)
		s.must(s.servers[1].lease.MarkLeaving(simID(0)) == nil, "not the leader")
		ok, err := s.servers[1].lease.Removable(simID(0))
		s.must(err == nil, "not the leader")
		if !ok {
			return s.world
		}
		m := s.servers[1].Latest()
		s.must(s.servers[1].propose(configuration, Members{Voters: without(m.Voters, simID(0))}), "no removal")
		s.spread(1, 2)
		s.lead(2, 1)
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Servers 3 and 4 become voters, but the leader, server 0, has not applied that change. Servers 2, 3 and 4 elect a
	// new leader. Server 0 must stop serving, although it and server 1 are a quorum of the old configuration.
	"authority over the applied configuration": func(t testing.TB) *world {
		s := newScript(t, 5, 3, 2)
		old := s.servers[0].members
		for _, z := range []int{3, 4} {
			m := s.servers[0].Latest()
			grown := Members{Voters: append(append([]NodeID{}, m.Voters...), simID(z)), NonVoters: without(m.NonVoters, simID(z))}
			s.must(s.servers[0].propose(configuration, grown), "no change")
			for _, x := range []int{2, 3, 4} {
				s.replicate(0, x)
			}
		}
		s.spreadNoApply(0, 2, 3, 4)
		s.must(s.servers[0].members.Index == old.Index, "0 has applied")
		s.lead(2, 3, 4)
		for range 4 {
			s.tick(40)
			s.renewal(1, 0)
			s.renewal(0, 0)
		}
		s.tick(simLength + simMargin - 160)
		s.write(2, 3, 4)
		s.tryRead(0)
		return s.world
	},
	// The leader, server 0, has proposed to remove server 1 from the cluster, but has not applied the removal yet. It
	// must not renew server 1's lease in that time. The next leader does not know server 1, and would acknowledge
	// writes without waiting for that lease to expire.
	"grants go on while the removal is in flight": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		for range 2 {
			s.renewal(1, 0)
			s.renewal(2, 0)
		}
		s.must(s.servers[0].lease.MarkLeaving(simID(1)) == nil, "not the leader")
		s.tick(simLength + simMargin)
		s.renewal(2, 0)
		s.renewal(2, 0)
		ok, err := s.servers[0].lease.Removable(simID(1))
		s.must(ok && err == nil, "not removable")
		m := s.servers[0].Latest()
		s.must(s.servers[0].propose(configuration, Members{Voters: without(m.Voters, simID(1))}), "no removal")
		s.replicate(0, 2)
		s.renewal(1, 0)
		s.renewal(1, 0)
		s.lead(2, 0)
		s.write(2, 0)
		s.tryRead(1)
		return s.world
	},
	// Server 0 adds server 3 to the cluster, but replicates that change to no voter. It must not grant server 3 a lease
	// yet, because server 1 is then elected without knowing of server 3.
	"lease to a server whose configuration is not committed": func(t testing.TB) *world {
		s := newScript(t, 4, 3, 0)
		m := s.servers[0].Latest()
		s.must(s.servers[0].propose(configuration, Members{Voters: m.Voters, NonVoters: []NodeID{simID(3)}}), "no change")
		s.replicate(0, 3)
		s.applyAll(3)
		for range 3 {
			s.renewal(3, 0)
			s.renewal(1, 0)
			s.renewal(2, 0)
		}
		s.lead(1, 2)
		s.spread(1, 0)
		s.tick(1)
		s.write(1, 0, 2)
		s.tryRead(3)
		return s.world
	},
	// Server 1 stops, and sends a message that gives up its lease. It restarts, and gets a new lease from server 0. The
	// old message then reaches the next leader, which must still wait for the new lease to expire.
	"left of an older term ends what an older leader granted": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		left := s.servers[1].lease.Leave()
		s.servers[1].power()
		s.renewal(2, 0)
		for range 2 {
			s.renewal(1, 0)
		}
		s.lead(2, 0)
		s.servers[2].lease.OnLeft(simID(1), left)
		s.write(2, 0)
		s.tryRead(1)
		return s.world
	},
	// A request to renew a lease says how long ago its sender last got one. A new leader uses that age to shorten its
	// wait for the old leases to expire. Here server 1's request is delayed, and server 1 meanwhile gets more leases
	// from server 0. When the new leader, server 2, receives the request, it must ignore the outdated age.
	"fast rule counts an age reported in an older term": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.tick(4 * simLength)
		late, ok := s.servers[1].lease.Renew()
		s.must(ok, "no renewal")
		for range 3 {
			s.tick(10)
			s.renewal(1, 0)
			s.renewal(0, 0)
		}
		s.lead(2, 1)
		s.servers[2].lease.OnRenew(simID(1), late)
		s.write(2, 1)
		s.tryRead(0)
		return s.world
	},
	// Two voters are added within one lease period. The majority that elects the new leader may then share no server
	// with the majority that confirmed the old leader. So the new leader must not rely on its own majority to conclude
	// that the old leases have expired.
	"fast rule over a configuration that just changed": func(t testing.TB) *world {
		s := newScript(t, 5, 3, 2)
		s.tick(4 * simLength)
		for range 2 {
			s.renewal(1, 0)
			s.renewal(0, 0)
		}
		for _, z := range []int{3, 4} {
			m := s.servers[0].Latest()
			grown := Members{Voters: append(append([]NodeID{}, m.Voters...), simID(z)), NonVoters: without(m.NonVoters, simID(z))}
			s.must(s.servers[0].propose(configuration, grown), "no change")
			s.spread(0, 2, 3, 4)
		}
		s.lead(2, 3, 4)
		for range 2 {
			s.renewal(3, 2)
			s.renewal(4, 2)
		}
		s.write(2, 3, 4)
		s.tryRead(0)
		s.tryRead(1)
		return s.world
	},
	// An old snapshot reaches server 1 after a later write was acknowledged. No read may then miss that write.
	"an older snapshot takes the state backwards": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		s.renewal(1, 0)
		s.must(s.servers[0].replicate(s.servers[1], true), "not the leader")
		snapshot := s.take(0, 1)
		s.write(0, 1, 2)
		s.deliver(snapshot)
		s.tryRead(1)
		return s.world
	},
	// Server 0 leads, grants server 1 a lease, and then votes for server 2. It tells server 2 how long ago it last had
	// a lease. Leading must count as having a lease, or server 2 would not wait for server 1's lease to expire.
	"fast rule: an ex-leader reports only what it heard": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.tick(4 * simLength)
		for range 3 {
			s.renewal(1, 0)
		}
		s.lead(2, 0)
		s.renewal(0, 2)
		s.write(2, 0)
		s.tryRead(1)
		return s.world
	},
	// The leader tries to acknowledge a write in the middle of granting server 1 a lease. Server 1 lacks that write, so
	// its new lease must not let it serve a read.
	"c read before the record": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.renewal(1, 0)
		s.renewal(1, 0)
		s.tick(simLength + simMargin)
		s.renewal(2, 0)
		s.renewal(2, 0)
		l := s.servers[0].lease
		l.cfg.interleave = func() {
			// The leader cannot acknowledge a write while this lock is held, so write only if the lock is free.
			if l.mu.TryLock() {
				l.mu.Unlock()
				l.cfg.interleave = nil
				s.write(0, 2)
			}
		}
		s.renewal(1, 0)
		s.tryRead(1)
		return s.world
	},
	// Server 2 leads for a term and grants server 1 a lease. Server 0 is then elected again, and commits a write before
	// its lease code learns of the new term. That code still has the state of server 0's first term, and does not know
	// of server 1's lease. It must not acknowledge the write.
	"a deposed leader releases a later term's write": func(t testing.TB) *world {
		s := newScript(t, 3, 3, 0)
		s.tick(simLength + simMargin)
		s.lead(2, 0, 1)
		for range 3 {
			s.renewal(1, 2)
		}
		s.elect(0, 2)
		s.write(0, 2)
		s.tryRead(1)
		return s.world
	},
}

// spreadNoApply replicates the leader's log to the given servers. They apply it, but the leader itself does not.
func (s *script) spreadNoApply(leader int, to ...int) {
	s.t.Helper()
	for _, x := range to {
		s.replicate(leader, x)
		s.applyAll(x)
	}
}

// No script may lead to a read that misses an acknowledged write.
func TestScripts(t *testing.T) {
	for name, run := range scripts {
		t.Run(name, func(t *testing.T) {
			if w := run(t); w.bad != "" {
				t.Fatal(w.bad)
			}
		})
	}
}
