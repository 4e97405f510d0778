package lease

import (
	"errors"
	"testing"
)

// Server 1 stops and notifies the leader. It must then neither serve reads nor renew its read lease, and writes must no
// longer wait for that lease to expire.
func TestRule13StopIsClean(t *testing.T) {
	s := leased(t)
	left := s.servers[1].lease.Leave()
	if s.servers[1].lease.MayServe(s.servers[1].fsm) {
		t.Error("the server serves reads after Leave")
	}
	if _, ok := s.servers[1].lease.Renew(); ok {
		t.Error("the server renews its lease after Leave")
	}
	s.servers[0].lease.OnLeft(simID(1), left)
	index, outcome := s.wait(0)
	s.spread(0, 2)
	s.servers[0].lease.Await(1, index, func(err error) { *outcome = err })
	s.servers[0].lease.OnAck(simID(2), Ack{index})
	if *outcome != nil {
		t.Errorf("a write waits for a server that has left: %v; want nil", *outcome)
	}
}

// A server notifies the leader that it has stopped, but the notice arrives only after the server has got a newer read
// lease. The leader must ignore the notice, and keep writes waiting for that server.
func TestRule13LateStopNoticeIsIgnored(t *testing.T) {
	for _, tt := range []struct {
		name  string
		older func(Name) Name
	}{
		{"of an earlier process", func(n Name) Name { return Name{n.Start - 1, n.Seq + 100} }},
		{"of an earlier renewal", func(n Name) Name { return Name{n.Start, n.Seq - 1} }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := leased(t)
			name := s.servers[0].lease.leader.record(simID(1)).newest
			s.must(name.Start > 0 && name.Seq > 1, "server 1 has no lease")
			s.servers[0].lease.OnLeft(simID(1), Left{Term: 1, Name: tt.older(name)})
			index, outcome := s.wait(0)
			s.spread(0, 2)
			s.servers[0].lease.Await(1, index, func(err error) { *outcome = err })
			s.servers[0].lease.OnAck(simID(2), Ack{index})
			if *outcome == nil {
				t.Error("a write was released although server 1 may still serve reads without it")
			}
		})
	}
}

// Server 0 transfers leadership to server 2, and stops before server 2 has begun to act as leader. It notifies server 2
// that it has stopped. If that notice has the new Raft term, writes need not wait for server 0's read lease to expire.
func TestRule13LeaderStops(t *testing.T) {
	for _, tt := range []struct {
		name string
		term uint64 // the Raft term in server 0's notice that it has stopped; server 2 leads term 2
		want bool   // whether a write completes without waiting for server 0
	}{
		{"in the successor's term", 2, true},
		{"in a term before", 1, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := leased(t)
			s.elect(2, 0, 1)
			left := s.servers[0].lease.Leave()
			s.must(left.Term == 2, "0 is not in the term of its successor")
			left.Term = tt.term
			s.servers[2].lease.OnLeft(simID(0), left)
			s.spread(2, 1)
			s.servers[2].open()
			s.must(s.servers[2].lease.OpenedTerm() == 2, "2 has not opened its term")
			index, outcome := s.wait(2)
			s.spread(2, 1)
			s.servers[2].lease.Await(2, index, func(err error) { *outcome = err })
			s.servers[2].lease.OnAck(simID(1), Ack{index})
			if released := *outcome == nil; released != tt.want {
				t.Errorf("released: %v, want %v (%v)", released, tt.want, *outcome)
			}
		})
	}
}

// A server may be removed only after the leader has called MarkLeaving for it, and its last read lease has expired. The
// leader cannot call MarkLeaving for itself.
func TestRule15RemovalWaits(t *testing.T) {
	s := leased(t)
	l := s.servers[0].lease
	if err := l.MarkLeaving(simID(0)); !errors.Is(err, ErrOwnRemoval) {
		t.Errorf("a leader that removes itself: %v; want ErrOwnRemoval", err)
	}
	if ok, err := l.Removable(simID(1)); ok || err != nil {
		t.Errorf("removable without having been marked: %v, %v; want false and no error", ok, err)
	}
	if err := l.MarkLeaving(simID(1)); err != nil {
		t.Fatal(err)
	}
	s.tick(simLength + simMargin - 1)
	if ok, _ := l.Removable(simID(1)); ok {
		t.Error("removable while it may hold a grant")
	}
	s.tick(1)
	if ok, _ := l.Removable(simID(1)); !ok {
		t.Error("not removable after its grant has ended")
	}
}

// Server 0 is ready to remove server 1, but loses its leadership first. It does not know which leases its successor has
// granted, so it must return ErrNotLeader from MarkLeaving and Removable, like any follower.
func TestRule15OnlyTheLeaderRemovesAServer(t *testing.T) {
	s := leased(t)
	deposed := s.servers[0].lease
	if err := deposed.MarkLeaving(simID(1)); err != nil {
		t.Fatal(err)
	}
	s.tick(simLength + simMargin)
	if ok, err := deposed.Removable(simID(1)); !ok || err != nil {
		t.Fatalf("while server 0 leads, Removable returned %t, %v; want true, nil", ok, err)
	}
	s.elect(2, 0, 1)
	for name, n := range map[string]*Node{"the deposed leader": deposed, "a follower": s.servers[1].lease} {
		if err := n.MarkLeaving(simID(2)); !errors.Is(err, ErrNotLeader) {
			t.Errorf("%s: MarkLeaving returned %v, want ErrNotLeader", name, err)
		}
		if ok, err := n.Removable(simID(1)); ok || !errors.Is(err, ErrNotLeader) {
			t.Errorf("%s: Removable returned %t, %v; want false, ErrNotLeader", name, ok, err)
		}
	}
	if deposed.leader.leaving[simID(2)] {
		t.Error("the deposed leader has marked a server as leaving")
	}
}
