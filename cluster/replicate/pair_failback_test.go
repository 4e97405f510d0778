package replicate

import (
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// In a failback, a load balancer moves traffic from region b back to its partner, region a. CheckFailback allows that
// only if region a is up to date, and still manages its own keys and users (is their "home"). Each case changes one
// thing in a healthy pair, and gives the expected error, or "" if the failback is allowed.
func TestCheckFailback(t *testing.T) {
	const (
		catchingUp = "a region is catching up"
		noHomes    = "the region has handed over to its partner, or that has taken over"
		backlog    = "changes are still on their way"
	)
	// leaveUnsent creates a key in the first region that it is given, and waits for the given time without replicating
	// the key. Region a then asks its partner for a fresh status report.
	leaveUnsent := func(in, a *region, age time.Duration) {
		in.newKey(symmetric)
		time.Sleep(age)
		must.Do(a.CheckPartner(a.ctx))
	}
	tests := []struct {
		name   string
		change func(a, b *region)
		want   string
	}{
		{"a recent change is pending", func(a, _ *region) { leaveUnsent(a, a, maxBacklogAge-time.Second) }, ""},
		{"an old change is pending", func(a, _ *region) { leaveUnsent(a, a, maxBacklogAge+time.Second) }, backlog},
		{"an old change of the partner is pending", func(a, b *region) {
			leaveUnsent(b, a, maxBacklogAge+time.Second)
		}, backlog},
		{"the pair has ended", func(a, _ *region) {
			a.changePair(&storepb.ChangePair{State: storepb.Pair_ENDED, Partner: "b"})
		}, "the region is not in an active pair"},
		{"the partner is away", func(a, _ *region) { a.recordPartnerAway(true) }, "the regions do not exchange changes"},
		{"a transfer has arrived in part", func(a, b *region) {
			b.newKey(symmetric)
			b.newKey(symmetric)
			must.Get(b.callPartner(b.ctx, pairCall{changes: true, maxChanges: 1}))
		}, catchingUp},
		{"the partner awaits the rest of a transfer", func(a, _ *region) {
			a.changeMemory(func(m *partnerMemory) { m.report.AwaitsComplete = true })
		}, catchingUp},
		{"the region is handing over", func(a, b *region) {
			a.applyHandoverStep(storepb.ChangeHandover_START, b)
		}, noHomes},
		{"the partner has its homes from a takeover", func(a, _ *region) {
			a.changeMemory(func(m *partnerMemory) { m.comparison.partnerTookOver = new(true) })
		}, noHomes},
		{"the partner holds back a user", func(a, _ *region) {
			a.changeMemory(func(m *partnerMemory) { m.report.HeldUsers = 1 })
		}, "a region does not serve all users yet"},
		{"the partner has no room for a key", func(a, b *region) {
			a.exceedKeyLimitOf(b)
		}, "a region lacks a key, user or policy"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withPair(t, func(w *world, a, b *region) {
				w.ok(a.withView(a.CheckFailback))
				test.change(a, b)
				wantError(w.t, a.withView(a.CheckFailback), test.want)
			})
		})
	}
}

// Region a has disabled a key, and has not told its partner yet. At first, a load balancer may still move traffic back
// to region a, which enforces the disable itself. That is no longer allowed once the disable has been awaiting
// replication for longer than the timeout of one request (ReplyTimeout).
func TestFailbackWaitsForAnOverdueRevocation(t *testing.T) {
	withPair(t, func(w *world, a, _ *region) {
		id := a.newKey(symmetric)
		a.sendChanges()
		a.mustApply(&storepb.DisableKey{KeyId: id[:]})

		time.Sleep(ReplyTimeout)
		w.ok(a.withView(a.CheckFailback))

		time.Sleep(time.Millisecond)
		wantError(w.t, a.withView(a.CheckFailback), "a revocation is pending")
	})
}

// Two regions have just been paired. A load balancer may not move traffic to region a until that region has received
// the first changes from region b.
func TestFailbackWaitsForTheFirstTransferOfThePartner(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		a.pairWith(b)
		b.pairWith(a)
		a.sendChanges()
		w.ok(a.CheckPartner(a.ctx))
		wantError(w.t, a.withView(a.CheckFailback), "a region is catching up")

		b.sendChanges()
		w.ok(a.withView(a.CheckFailback))
	})
}

// hasHomes reports whether a region still manages its own keys and users, or has lost them to its partner. Here the
// partner has not reported either way. hasHomes must then be false until the region has counted the objects that it
// manages, and has found at least one.
func TestHomesMustBeCountedIfThePartnerReportsNoTakeover(t *testing.T) {
	p := &storepb.Pair{State: storepb.Pair_ACTIVE, Partner: "b"}
	if hasHomes(p, partnerMemory{}) {
		t.Error("before a count, hasHomes is true, want false")
	}
	counted := homeCount{state: p.State, homes: &protocol.PairHomes{Here: protocol.PairCounts{Keys: 1}}}
	if !hasHomes(p, partnerMemory{homes: counted}) {
		t.Error("after a count of one key, hasHomes is false, want true")
	}
}
