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

// A deposed leader that counted as active would make its successor wait for leases that do not exist.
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
