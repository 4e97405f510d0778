package lease

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// "Rule N" in a test's name refers to the numbered rules in doc.go. These tests also use that file's terms: "D" is the
// length of a lease (simLength), "m" is the margin for clock drift (simMargin), and "c" is the log index that a server
// must have applied to use a lease. A write is "released" when the leader may acknowledge it to the client.

// leased returns a simulation of three voters, each of which holds a read lease from the leader, server 0.
func leased(t *testing.T) *script {
	t.Helper()
	s := newScript(t, 3, 3, 0)
	for range 3 {
		for n := range 3 {
			s.renewal(n, 0)
		}
	}
	for _, x := range s.servers {
		if !x.lease.MayServe(x.fsm) {
			t.Fatalf("%s holds no grant", x.id)
		}
	}
	return s
}

// wait proposes a write. It returns the write's log index, and a variable in which the test can store the write's
// outcome. That variable starts as errWaiting.
func (s *script) wait(leader int) (index uint64, outcome *error) {
	s.t.Helper()
	x := s.servers[leader]
	s.must(x.propose(command, Members{}), "cannot propose")
	index = uint64(len(x.log))
	// Keep the simulation from calling Await for this write, because the test does that itself.
	delete(x.pending, index)
	outcome = new(error)
	*outcome = errWaiting
	return index, outcome
}

var errWaiting = errors.New("still waiting")

// If a server's wall clock and its time since boot move apart by more than the margin for clock drift, the server
// cannot tell how much time has passed. It must drop its read leases, ignore responses to its earlier renewal requests,
// and ask for a new lease immediately.
func TestRule1ClockJumpDropsEverything(t *testing.T) {
	for name, jump := range map[string]func(x *server){
		"boot clock jumps ahead":  func(x *server) { x.boot += simMargin + 1 },
		"boot clock stood still":  func(x *server) { x.wall += simMargin + 1 },
		"wall clock is set back":  func(x *server) { x.wall -= time.Hour },
		"wall clock is set ahead": func(x *server) { x.wall += 100 * time.Hour },
	} {
		t.Run(name, func(t *testing.T) {
			s := leased(t)
			late, _ := s.servers[1].lease.Renew()
			g, ok := s.servers[0].lease.OnRenew(simID(1), late)
			s.must(ok, "no grant")
			jump(s.servers[1])
			if s.servers[1].lease.MayServe(s.servers[1].fsm) {
				t.Error("the server serves under a grant from before the jump")
			}
			s.servers[1].lease.OnGrant(g)
			if s.servers[1].lease.MayServe(s.servers[1].fsm) {
				t.Error("the server accepted a grant for a renewal from before the jump")
			}
			if at := s.servers[1].lease.NextRenewal(); at > s.servers[1].boot {
				t.Error("the server does not renew immediately")
			}
			s.renewal(1, 0)
			if !s.servers[1].lease.MayServe(s.servers[1].fsm) {
				t.Error("the server does not serve under a grant from after the jump")
			}
		})
	}
	t.Run("within the margin", func(t *testing.T) {
		s := leased(t)
		s.servers[1].wall += simMargin
		if !s.servers[1].lease.MayServe(s.servers[1].fsm) {
			t.Error("a movement of no more than the margin drops the grants")
		}
	})
	// In each renewal request, a follower echoes the time of the last lease that it got from the leader. The leader
	// takes these echoes as proof that it still led at that time. After its clock has jumped, it must not use earlier
	// echoes to grant itself a lease.
	t.Run("leader forgets its echoes", func(t *testing.T) {
		s := leased(t)
		s.servers[0].wall += time.Hour
		s.servers[0].lease.SelfGrant()
		if s.servers[0].lease.MayServe(s.servers[0].fsm) {
			t.Error("the leader grants itself a lease by echoes from before the jump")
		}
	})
}

// pausedClock simulates a pause of the process between its readings of the boot clock and the wall clock.
type pausedClock struct {
	*server
	pause time.Duration // how long the process is paused before it next reads the wall clock
}

func (c *pausedClock) Wall() time.Duration {
	c.boot, c.wall, c.pause = c.boot+c.pause, c.wall+c.pause, 0
	return c.wall
}

// The process is paused between reading the boot clock and the wall clock, so the two seem to have moved apart. The
// server must keep its lease.
func TestRule1PauseIsNoJump(t *testing.T) {
	s := leased(t)
	x := s.servers[1]
	clock := &pausedClock{server: x}
	x.lease.cfg.Clock = clock
	clock.pause = 2 * simMargin
	if !x.lease.MayServe(x.fsm) {
		t.Error("a pause between two readings is taken for a jump of the clocks")
	}
	clock.pause = 2 * simMargin
	if _, ok := x.lease.Renew(); !ok || !x.lease.Live() {
		t.Error("a pause while renewing is taken for a jump of the clocks")
	}
}

// The leader must grant a lease only for a server's newest renewal request, and only once. A server's first request
// after a restart, which power() simulates, counts as newer than all its earlier ones.
func TestRule2LateRenewalsAreIgnored(t *testing.T) {
	s := leased(t)
	early, _ := s.servers[1].lease.Renew()
	s.renewal(1, 0)
	if _, ok := s.servers[0].lease.OnRenew(simID(1), early); ok {
		t.Error("a renewal got a grant although a newer one had arrived")
	}
	last, _ := s.servers[1].lease.Renew()
	if _, ok := s.servers[0].lease.OnRenew(simID(1), last); !ok {
		t.Error("the newest renewal got no grant")
	}
	if _, ok := s.servers[0].lease.OnRenew(simID(1), last); ok {
		t.Error("a duplicated renewal got a second grant")
	}
	s.servers[1].power()
	first, _ := s.servers[1].lease.Renew()
	if _, ok := s.servers[0].lease.OnRenew(simID(1), first); !ok {
		t.Error("the first renewal after a restart got no grant")
	}
}

// A renewal request and the leader's response are each delayed in the network. The lease must still end at most one
// lease length after the request was sent.
func TestRule3LeaseCountsFromTheSending(t *testing.T) {
	s := newScript(t, 3, 3, 0)
	s.renewal(1, 0)
	s.renewal(2, 0)
	m, _ := s.servers[1].lease.Renew()
	sent := s.servers[1].boot
	s.tick(50)
	g, ok := s.servers[0].lease.OnRenew(simID(1), m)
	s.must(ok && g.Length > 0, "no grant")
	s.tick(50)
	s.servers[1].lease.OnGrant(g)
	if end := s.servers[1].lease.Expiry(); end > sent+simLength {
		t.Errorf("the lease ends %v after the renewal was sent, %v is allowed", end-sent, time.Duration(simLength))
	}
}

// A lease counts from the time at which the server asked for it, and the server remembers only its most recent
// requests. It must ignore a response that arrives after 16 further requests, because it cannot compute that lease's
// expiry.
func TestRule4ForgottenRenewalsBringNoGrant(t *testing.T) {
	s := newScript(t, 3, 3, 0)
	s.renewal(1, 0)
	m, _ := s.servers[1].lease.Renew()
	g, _ := s.servers[0].lease.OnRenew(simID(1), m)
	for range 16 {
		s.servers[1].lease.Renew()
	}
	s.servers[1].lease.OnGrant(g)
	if s.servers[1].lease.Live() {
		t.Error("the server accepted a grant although it has forgotten when it sent the renewal")
	}
}

// The leader hears from no follower for a whole lease. It must then be unable to grant itself a lease.
func TestRule5NoAuthorityWithoutAQuorum(t *testing.T) {
	s := leased(t)
	s.tick(simLength)
	s.servers[0].lease.SelfGrant()
	if s.servers[0].lease.MayServe(s.servers[0].fsm) {
		t.Error("the leader serves although no quorum has echoed for a whole lease")
	}
}

// A server that is being removed is granted a lease of length 0. Once its previous lease has expired, it must count as
// having no lease, and must ask for a renewal again soon.
func TestRule7EmptyGrantIsOnlyEchoed(t *testing.T) {
	s := leased(t)
	s.must(s.servers[0].lease.MarkLeaving(simID(1)) == nil, "not the leader")
	s.tick(simLength - 1)
	s.renewal(2, 0)
	m, _ := s.servers[1].lease.Renew()
	g, ok := s.servers[0].lease.OnRenew(simID(1), m)
	if !ok || g.Length != 0 {
		t.Fatalf("a leaving server gets %+v, %v; want a grant of length 0", g, ok)
	}
	s.servers[1].lease.OnGrant(g)
	s.tick(1)
	if s.servers[1].lease.Live() {
		t.Error("a grant of length 0 counts as a lease")
	}
	if at := s.servers[1].lease.NextRenewal(); at > s.servers[1].boot+emptyGrantRetry {
		t.Error("the holder does not ask again soon")
	}
}

// Server 1 is granted a read lease right after a write. It may serve reads until just before the lease expires, and
// only from a state that includes the write.
func TestRule8ServingNeedsAnUnexpiredGrantAndARecentView(t *testing.T) {
	s := leased(t)
	s.tick(10)
	s.write(0, 1, 2)
	s.renewal(2, 0)
	// This renewal confirms that server 0 is still the leader now, so the next lease that it grants has its full
	// length.
	s.renewal(2, 0)
	s.renewal(1, 0)
	x := s.servers[1]
	s.tick(simLength - 1)
	if !x.lease.MayServe(x.fsm) {
		t.Error("the server does not serve just before its grant expires")
	}
	if x.lease.MayServe(x.fsm - 1) {
		t.Error("the server serves from a view below the grant's minimum index")
	}
	if !x.lease.Live() {
		t.Error("a view that is too old must not look like a lease that is over")
	}
	s.tick(1)
	if x.lease.MayServe(x.fsm) {
		t.Error("the server serves at the instant at which its grant expires")
	}
}

// Both followers hold read leases. The leader must not acknowledge a write to its client until both have reported that
// they applied it.
func TestRule10WritesWaitForHolders(t *testing.T) {
	s := leased(t)
	index, outcome := s.wait(0)
	s.spread(0, 1, 2)
	s.servers[0].lease.Await(1, index, func(err error) { *outcome = err })
	if *outcome == nil {
		t.Fatal("released before any ack")
	}
	s.servers[0].lease.OnAck(simID(1), Ack{index})
	if *outcome == nil {
		t.Fatal("released while a holder has not applied it")
	}
	s.servers[0].lease.OnAck(simID(2), Ack{index - 1})
	if *outcome == nil {
		t.Fatal("released by an ack of an earlier write")
	}
	s.servers[0].lease.OnAck(simID(2), Ack{index})
	if *outcome != nil {
		t.Fatalf("not released after the last ack: %v", *outcome)
	}
}

// Server 2 holds a read lease, and never applies a write. The leader must acknowledge the write to its client as soon
// as that lease has expired, and no earlier. That takes at most one lease length plus the margin for clock drift.
func TestRule10WriteWaitsForAnUnresponsiveHolderUntilItsGrantExpires(t *testing.T) {
	s := leased(t)
	index, outcome := s.wait(0)
	s.spread(0, 1)
	s.servers[0].lease.Await(1, index, func(err error) { *outcome = err })
	s.servers[0].lease.OnAck(simID(1), Ack{index})
	at, ok := s.servers[0].lease.NextRelease()
	if !ok || at > s.servers[0].boot+simLength+simMargin {
		t.Fatalf("NextRelease returned %v, %v; want at most D + m from now, which is %v",
			at, ok, s.servers[0].boot+simLength+simMargin)
	}
	s.tick(at - s.servers[0].boot - 1)
	s.servers[0].lease.Release()
	if *outcome == nil {
		t.Fatal("the write was released before the unresponsive holder's grant expired")
	}
	s.tick(1)
	s.servers[0].lease.Release()
	if *outcome != nil {
		t.Fatalf("not released at the end of the grant: %v", *outcome)
	}
}

// A write must end with ErrUnknown if its term is not the leader's current one, or if a new term begins while it waits.
func TestRule10WritesOfAnotherTermAreUnknown(t *testing.T) {
	s := leased(t)
	var err error
	s.servers[0].lease.Await(2, 9, func(e error) { err = e })
	if !errors.Is(err, ErrUnknown) {
		t.Errorf("a write of a term that the server has not opened ended with %v; want ErrUnknown", err)
	}
	index, outcome := s.wait(0)
	s.servers[0].lease.Await(1, index, func(err error) { *outcome = err })
	s.servers[0].role = follower
	s.lead(0, 1)
	if !errors.Is(*outcome, ErrUnknown) {
		t.Errorf("a write that was waiting when a new term opened ended with %v; want ErrUnknown", *outcome)
	}
}

func TestRule10SingleServerNeverWaits(t *testing.T) {
	s := newScript(t, 1, 1, 0)
	for range 2 {
		index, outcome := s.wait(0)
		s.applyAll(0)
		s.servers[0].lease.Await(s.servers[0].term, index, func(err error) { *outcome = err })
		if *outcome != nil {
			t.Fatalf("the write of a single server waits: %v; want nil", *outcome)
		}
		s.servers[0].lease.SelfGrant()
		if !s.servers[0].lease.MayServe(s.servers[0].fsm) {
			t.Fatal("a single server does not serve")
		}
		s.servers[0].power() // Restart the server for the second pass.
		s.lead(0)
	}
}

// Server 1 is elected without server 0, the old leader, which may still hold a lease. A write must wait until exactly
// one lease length plus the margin has passed since the election.
func TestRule11NewLeaderWaitsForOldHolders(t *testing.T) {
	s := leased(t)
	s.lead(1, 2)
	won := s.servers[1].boot
	index, outcome := s.wait(1)
	s.spread(1, 2)
	s.servers[1].lease.Await(2, index, func(err error) { *outcome = err })
	s.servers[1].lease.OnAck(simID(2), Ack{index})
	if *outcome == nil {
		t.Fatal("released although the old leader may hold a grant")
	}
	s.tick(simLength + simMargin - (s.servers[1].boot - won) - 1)
	s.servers[1].lease.Release()
	if *outcome == nil {
		t.Fatal("released before D + m have passed")
	}
	s.tick(1)
	s.servers[1].lease.Release()
	if *outcome != nil {
		t.Fatalf("not released after D + m: %v; want nil", *outcome)
	}
}

// A new leader delays writes until all leases from its predecessor must have expired. By default, that delay counts
// from the election. It can count from an earlier time once a majority of the servers has reported when they last
// accepted a lease. Here that was 100 clock units before the election of server 1.
func TestRule12ShortensTheWait(t *testing.T) {
	s := leased(t)
	// The new leader shortens its delay only if the Raft configuration has been stable for a lease length plus the
	// margin for clock drift. Let that time pass, which also lets the initial leases expire.
	s.tick(simLength + simMargin)
	kept := s.servers[1].boot
	for n := range 3 {
		s.renewal(n, 0)
	}
	s.tick(100)
	s.lead(1, 2)
	index, outcome := s.wait(1)
	s.spread(1, 2)
	s.servers[1].lease.Await(2, index, func(err error) { *outcome = err })
	s.renewal(2, 1)
	s.servers[1].lease.OnAck(simID(2), Ack{index})
	at, ok := s.servers[1].lease.NextRelease()
	if !ok || at != kept+simLength+simMargin {
		t.Errorf("the wait ends at %v, %v; D + m after the last grant that a quorum kept is %v",
			at, ok, kept+simLength+simMargin)
	}
}

// Server 1 keeps renewing, but does not apply a write. It must lose its lease, and get one again once it has caught up.
func TestRule16LaggardsGetNoLease(t *testing.T) {
	s := leased(t)
	s.write(0, 2)
	s.tick(simLength)
	s.renewal(2, 0)
	s.renewal(2, 0)
	// The next renewal still succeeds: a server only has to have applied the writes from before its previous renewal.
	s.renewal(1, 0)
	s.renewal(1, 0)
	s.tick(simLength)
	s.renewal(2, 0)
	s.renewal(1, 0)
	if s.servers[1].lease.Live() {
		t.Error("a server that does not apply what the leader has applied still gets leases")
	}
	s.replicate(0, 1)
	s.applyAll(1)
	s.renewal(1, 0)
	if !s.servers[1].lease.MayServe(s.servers[1].fsm) {
		t.Error("a server that has caught up gets no lease")
	}
}

func TestFirstLeaseBeforeAnyCommand(t *testing.T) {
	s := newScript(t, 3, 3, 0)
	for range 3 {
		for n := range 3 {
			s.renewal(n, 0)
		}
	}
	for _, x := range s.servers {
		if !x.lease.MayServe(x.fsm) {
			t.Errorf("%s does not serve in a region without a command", x.id)
		}
	}
}

// In a region of two voters, the follower stops renewing. One lease later, the leader must have no lease either.
func TestTwoServersOneKilled(t *testing.T) {
	s := newScript(t, 2, 2, 0)
	for range 3 {
		s.renewal(1, 0)
		s.renewal(0, 0)
	}
	s.tick(simLength)
	s.renewal(0, 0)
	if s.servers[0].lease.Live() {
		t.Error("a leader that has lost its only follower still serves after a whole lease")
	}
}

// The leader is lost, and another is elected within half a lease. The two remaining servers must keep serving reads:
// right after the election under their old leases, and later under leases from the new leader.
func TestReadsContinueThroughAnElection(t *testing.T) {
	s := leased(t)
	for n := range 3 {
		s.renewal(n, 0)
	}
	s.tick(simLength / 2) // Half a lease passes without the old leader, and then server 1 is elected.
	s.lead(1, 2)
	for _, n := range []int{1, 2} {
		if !s.servers[n].lease.MayServe(s.servers[n].fsm) {
			t.Errorf("%s does not serve right after the election", s.servers[n].id)
		}
	}
	for range 2 {
		s.renewal(2, 1)
		s.renewal(1, 1)
	}
	s.tick(simLength / 2)
	for _, n := range []int{1, 2} {
		if !s.servers[n].lease.MayServe(s.servers[n].fsm) {
			t.Errorf("%s does not serve under the new leader's grants", s.servers[n].id)
		}
	}
}

func TestConfigReportsEveryMistake(t *testing.T) {
	_, err := New(Config{Renewal: time.Second, Length: time.Second, Margin: -1, MaxMargin: -2})
	if err == nil {
		t.Fatal("New accepted an invalid configuration")
	}
	for _, want := range []string{"Self", "Start", "Margin must not", "MaxLength", "MaxMargin", "Renewal", "Clock"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not name %s", err, want)
		}
	}
}

func TestConfigWithASingleMistakeIsRejected(t *testing.T) {
	cfg := leased(t).servers[0].lease.cfg
	cfg.Self = ""
	const want = "lease: Self is empty"
	if _, err := New(cfg); err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func BenchmarkMayServe(b *testing.B) {
	s := newScript(b, 3, 3, 0)
	for range 3 {
		for n := range 3 {
			s.renewal(n, 0)
		}
	}
	x := s.servers[1]
	b.ReportAllocs()
	for b.Loop() {
		if !x.lease.MayServe(x.fsm) {
			b.Fatal("refused")
		}
	}
}
