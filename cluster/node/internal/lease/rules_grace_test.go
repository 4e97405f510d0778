package lease

import (
	"testing"
	"time"
)

// leasedWithGrace returns a simulation of three voters that hold read leases from the leader, server 0. The leader
// keeps renewing the lease of a lagging server for the given grace period.
func leasedWithGrace(t testing.TB, grace time.Duration) *script {
	s := newScript(t, 3, 3, 0)
	s.servers[0].grace = grace
	s.servers[0].power()
	s.lead(0, 1, 2)
	for range 3 {
		s.renewal(1, 0)
		s.renewal(2, 0)
	}
	return s
}

// Server 1 keeps renewing its read lease, but never applies a write. During the grace period for slow servers, it must
// keep serving reads, so the leader must not acknowledge the write. One lease duration after the grace period, server 1
// must have stopped serving, and the write must be acknowledged.
func TestRule16SlowServerServesUntilItsGracePeriodEnds(t *testing.T) {
	const grace = 3 * simLength
	s := leasedWithGrace(t, grace)
	slow := s.servers[1]
	renewFor := func(period Instant) {
		for range period / simTick {
			s.renewal(1, 0)
			s.renewal(2, 0)
			s.tick(simTick)
		}
	}
	s.write(0, 2)

	renewFor(grace)
	if !slow.lease.MayServe(slow.fsm) {
		t.Error("the slow server does not serve at the end of its grace period")
	}
	if s.acked != 0 {
		t.Error("the write was released while the slow server had a lease")
	}

	renewFor(simLength + simTick)
	if slow.lease.MayServe(slow.fsm) {
		t.Error("the slow server still serves one lease after its grace period")
	}
	if s.acked == 0 {
		t.Error("the write still waits one lease after the grace period")
	}
}

// Server 1 always applies writes late, so it never has the newest one. It keeps its lease if its lag is within the
// grace period, and loses the lease if the lag is longer.
func TestRule16ServerThatStaysBehindMustKeepPace(t *testing.T) {
	const grace = simLength
	for name, c := range map[string]struct {
		lag        Instant
		wantServes bool
	}{
		"it applies each write within the grace period": {grace, true},
		"its lease expires first":                       {2*grace + simLength, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := leasedWithGrace(t, grace)
			slow := s.servers[1]
			s.write(0, 2)
			for range 5 {
				s.replicate(0, 1)
				for range c.lag / simTick {
					s.renewal(1, 0)
					s.renewal(2, 0)
					s.tick(simTick)
				}
				s.write(0, 2)
				s.renewal(1, 0)
				s.applyAll(1) // The newest write has not reached server 1 yet, so it stays one write behind.
			}
			s.renewal(1, 0)
			if got := slow.lease.Live(); got != c.wantServes {
				t.Errorf("the server has a lease: %v, want %v", got, c.wantServes)
			}
		})
	}
}

// Server 1 never applies a write. While commits are fast, the write must wait only for the lease that it already has.
func TestRule16NoGraceWhileCommitsAreFast(t *testing.T) {
	s := leasedWithGrace(t, 3*simLength)
	s.servers[0].commitsFast = true
	s.write(0, 2)
	for range (simLength + simMargin + 2*simTick) / simTick {
		s.renewal(1, 0)
		s.renewal(2, 0)
		s.tick(simTick)
	}
	if s.servers[1].lease.Live() {
		t.Error("the slow server still has a lease")
	}
	if s.acked == 0 {
		t.Error("the write still waits after one lease")
	}
}
