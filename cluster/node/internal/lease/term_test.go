package lease

import "testing"

func TestOnlyARunningLeaderBeginsATerm(t *testing.T) {
	s := leased(t)
	if _, ok := s.servers[1].lease.BeginTerm(); ok {
		t.Error("a follower begins a term")
	}
	s.elect(2, 0, 1)
	elected := s.servers[2].lease
	if _, ok := elected.BeginTerm(); !ok {
		t.Fatal("the new leader begins no term")
	}
	elected.Leave()
	if _, ok := elected.BeginTerm(); ok {
		t.Error("a stopped leader begins a term")
	}
}

// A follower's request to renew its lease reaches a deposed leader. The deposed leader must grant no lease, and must
// not record that it was still leading at that time. Otherwise its successor would wait for the expiry of leases that
// were never granted.
func TestDeposedLeaderIgnoresRenewals(t *testing.T) {
	s := leased(t)
	s.elect(2, 0, 1)
	deposed := s.servers[0].lease
	lastLed := deposed.lastLed
	s.tick(1)
	renewal, ok := s.servers[1].lease.Renew()
	s.must(ok, "no renewal")
	if g, ok := deposed.OnRenew(simID(1), renewal); ok {
		t.Errorf("the deposed leader grants %+v", g)
	}
	if deposed.lastLed != lastLed {
		t.Errorf("the deposed leader last led at %v, want %v", deposed.lastLed, lastLed)
	}
}

// The leader renews its own lease with SelfGrant. It must ignore a renewal request that names itself as the sender.
func TestLeaderIgnoresARenewalFromItself(t *testing.T) {
	s := leased(t)
	leader := s.servers[0].lease
	s.tick(1)
	renewal, ok := s.servers[1].lease.Renew()
	s.must(ok, "no renewal")
	if g, ok := leader.OnRenew(simID(0), renewal); ok {
		t.Errorf("the leader grants itself %+v, want no grant", g)
	}
	if _, ok := leader.OnRenew(simID(1), renewal); !ok {
		t.Error("the leader ignores the same renewal from a follower, want a grant")
	}
}

// deposedAfterOneCheck is a Raft that loses its leadership right after the first call of Leading.
type deposedAfterOneCheck struct {
	Raft
	isDeposed bool
}

func (r *deposedAfterOneCheck) Leading() uint64 {
	if r.isDeposed {
		return 0
	}
	r.isDeposed = true
	return r.Raft.Leading()
}

// Raft deposes the leader while it handles a follower's lease renewal, right after its first check that it still leads.
// The leader must check again after it has read the clock, and grant no lease.
func TestLeaderThatIsDeposedDuringARenewalGrantsNothing(t *testing.T) {
	s := leased(t)
	leader := s.servers[0].lease
	renew := func() (Grant, bool) {
		s.tick(1)
		renewal, ok := s.servers[1].lease.Renew()
		s.must(ok, "no renewal")
		return leader.OnRenew(simID(1), renewal)
	}
	if g, ok := renew(); !ok || g.Length == 0 {
		t.Fatalf("while it leads, the leader returns %+v, %t; want a grant", g, ok)
	}
	leader.cfg.Raft = &deposedAfterOneCheck{Raft: leader.cfg.Raft}
	if g, ok := renew(); ok {
		t.Errorf("the deposed leader grants %+v", g)
	}
}

// A new leader calls BeginTerm, waits for a Raft barrier, and calls OpenTerm before it grants leases. Each case changes
// something during the barrier.
func TestTermOpensOnlyIfTheServerStillLeadsIt(t *testing.T) {
	for name, tc := range map[string]struct {
		duringBarrier func(*script)
		want          bool
	}{
		"it still leads":        {func(*script) {}, true},
		"it has stopped":        {func(s *script) { s.servers[2].lease.Leave() }, false},
		"it has been deposed":   {func(s *script) { s.servers[2].role = follower }, false},
		"it leads a later term": {func(s *script) { s.servers[2].term++ }, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := leased(t)
			s.elect(2, 0, 1)
			elected := s.servers[2].lease
			opening, ok := elected.BeginTerm()
			s.must(ok, "the new leader begins no term")
			tc.duringBarrier(s)
			if got := elected.OpenTerm(opening); got != tc.want {
				t.Errorf("OpenTerm returned %t, want %t", got, tc.want)
			}
			if got := elected.leader != nil; got != tc.want {
				t.Errorf("the server has the state of an open term: %t, want %t", got, tc.want)
			}
		})
	}
}
