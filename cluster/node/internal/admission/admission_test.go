package admission

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The leader commits a barrier for the starting node b. Its response must describe its log after that barrier, and
// everything that it remembers of the previous run of b.
func TestResponseOfTheLeaderIsComplete(t *testing.T) {
	tier.Slow(t)
	r := &region{t: t}
	a := r.start("a", "a:1", openLog(t))
	previous := r.start("b", "b:1", openLog(t))
	if !r.handshake(previous, a).Healing {
		t.Error("before it asks for admission, node a does not report that it is rebuilding its state")
	}
	r.admit(a)
	r.admit(previous)
	a.RecordApplied("b", 6)
	must.OK(t, a.values.Abstain(3))
	r.leader = protocol.Peer{ID: "a", Address: "a:1"}
	a.cfg.Barrier = func(context.Context) error { return a.cfg.Log.StoreLog(&raft.Log{Index: 7, Term: 2}) }

	want := &clusterpb.EnterResponse{
		LetIn:         true,
		Called:        "b:1",
		Remembered:    previous.Identify(),
		Applied:       6,
		Run:           a.Identify(),
		Term:          3,
		LastTerm:      2,
		LastIndex:     7,
		LeaderId:      "a",
		LeaderAddress: "a:1",
		Book:          a.cfg.Peers.Marshal(),
	}
	got := r.handshake(r.start("b", "b:1", previous.cfg.Log), a)
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
		t.Errorf("the response (-want +got):\n%s", diff)
	}
}

// Both the handshake and its callback open a connection, which takes four round trips of 250 ms and some computation.
func TestCallbackReachesTheFarthestNode(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := &region{t: t}
		a := r.start("a", "a:1", openLog(t))
		b := r.start("b", "b:1", openLog(t))
		for _, n := range []*Admitter{a, b} {
			connect := n.cfg.Connect
			n.cfg.Connect = func(id, address string) (*grpc.ClientConn, error) {
				time.Sleep(1100 * time.Millisecond)
				return connect(id, address)
			}
		}
		if got := r.handshake(b, a).Unreached; got != "" {
			t.Errorf("the callback fails with %q; want no error", got)
		}
	})
}

// A node remembers the run of another from that node's request, and also from its response. The applied index belongs
// to one run, and would make the next one look rolled back.
func TestNewRunOfAPeerReplacesItsRecordedRunAndIndex(t *testing.T) {
	tier.Slow(t)
	for _, source := range []string{"request", "response"} {
		r := &region{t: t}
		a := r.start("a", "a:1", openLog(t))
		b := r.start("b", "b:1", openLog(t))
		a.RecordApplied("b", 6)
		must.OK(t, b.recordRun(new(runHistory)))
		if source == "request" {
			r.handshake(b, a)
		} else {
			r.handshake(a, b)
		}
		run, applied, err := a.peerRuns.lookup("b")
		must.OK(t, err)
		if !run.equal(*b.run.Load()) {
			t.Errorf("after a %s, the remembered run is %v; want %v", source, run, b.run.Load())
		}
		if applied != 0 {
			t.Errorf("after a %s, the remembered index is %d; want 0", source, applied)
		}
	}
}

// Node b is admitted without a leader, although it has lost entries that it had applied. A restart must not make it
// forget that. Once it has caught up, its disk no longer counts as rolled back.
func TestRollbackIsRememberedUntilTheLogHasCaughtUp(t *testing.T) {
	tier.Slow(t)
	r := &region{t: t}
	a := r.start("a", "a:1", openLog(t))
	lost := &raft.Log{Index: 7, Term: 2}
	must.OK(t, a.cfg.Log.StoreLog(lost))
	a.RecordApplied("b", lost.Index)
	log := openLog(t)
	for _, start := range []string{"first", "second"} {
		b := r.start("b", "b:1", log)
		r.admit(b)
		if b.RolledBackAt() == 0 {
			t.Errorf("the %s start reports no rollback; want one", start)
		}
		if b.Electable(lost.Term, lost.Index-1) {
			t.Errorf("after the %s start, the node votes for a log without the lost entry", start)
		}
	}

	must.OK(t, log.StoreLog(lost))
	b := r.start("b", "b:1", log)
	r.admit(b)
	if b.RolledBackAt() != 0 {
		t.Error("the node reports a rollback after it has caught up; want none")
	}
	var history runHistory
	must.OK(t, b.values.Load(keyHistory, &history))
	if history.RequiredLog != (protocol.LogPosition{}) {
		t.Errorf("the node still requires the log to reach %v; want no such position", history.RequiredLog)
	}
	// Older builds number their runs with this counter alone.
	if counter, err := b.values.Uint64(keyStart); err != nil || counter != 3 {
		t.Errorf("the stored number of runs is %d (%v); want 3", counter, err)
	}
}

// Node b moves to a new address, where it is unreachable at first. The other node lists it as rejected, then as
// arriving, and records the address only when b has been admitted. Each step must undo the one before.
func TestStepsOfAMoveToANewAddress(t *testing.T) {
	tier.Slow(t)
	r := &region{t: t}
	a := r.start("a", "a:1", openLog(t))
	b := r.start("b", "b:2", openLog(t))
	type view struct {
		Rejected          int
		Arriving, Address string
	}
	wantAfterHandshake := func(when string, want view) {
		t.Helper()
		arriving := r.handshake(b, a).Arriving["b"]
		if got := (view{len(a.RejectedNodes()), arriving, a.cfg.Peers.AddressOf("b")}); got != want {
			t.Errorf("%s: node a has %+v; want %+v", when, got, want)
		}
	}
	r.listening.Delete("b:2")
	wantAfterHandshake("unreachable", view{Rejected: 1, Address: "b:1"})
	r.listening.Store("b:2", b)
	wantAfterHandshake("reachable", view{Arriving: "b:2", Address: "b:1"})
	r.admit(b)
	wantAfterHandshake("admitted", view{Address: "b:2"})

	// The next start looks for a duplicate at the address of this run.
	var history runHistory
	must.OK(t, b.values.Load(keyHistory, &history))
	if history.Address != "b:2" {
		t.Errorf("node b has stored %q as the address of its last run; want b:2", history.Address)
	}
}
