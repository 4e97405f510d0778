package node

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/raftnode"
)

// A follower has forwarded two writes, and decodes the leader's response. If the response does not have exactly two
// results, the outcomes of both writes are unknown. If one result is malformed or not recognized, only the outcome of
// that write is unknown.
func TestDecodingOfTheLeadersResponse(t *testing.T) {
	for name, c := range map[string]struct {
		proposed []*clusterpb.Proposed
		want     []outcome
	}{
		"one outcome for each write": {
			[]*clusterpb.Proposed{{Outcome: outcomeNotLeader}, {Outcome: outcomeThrottled}},
			[]outcome{outcomeNotLeader, outcomeThrottled},
		},
		"too few": {[]*clusterpb.Proposed{{Outcome: outcomeNotLeader}}, []outcome{outcomeUnknown, outcomeUnknown}},
		"too many": {
			[]*clusterpb.Proposed{{Outcome: outcomeNotLeader}, {Outcome: outcomeNotLeader}, {Outcome: outcomeNotLeader}},
			[]outcome{outcomeUnknown, outcomeUnknown},
		},
		"none": {nil, []outcome{outcomeUnknown, outcomeUnknown}},
		"a malformed result": {
			[]*clusterpb.Proposed{{Outcome: outcomeDecided, Result: []byte{0xff}}, {Outcome: outcomeDecided}},
			[]outcome{outcomeUnknown, outcomeDecided},
		},
		"unrecognized outcomes": {[]*clusterpb.Proposed{{Outcome: 99}, {}}, []outcome{outcomeUnknown, outcomeUnknown}},
		"rejections": {
			[]*clusterpb.Proposed{{Outcome: outcomeDiskFull, Reason: "n2"}, {Outcome: outcomeRejected}},
			[]outcome{outcomeDiskFull, outcomeRejected},
		},
	} {
		got := decodeAttempts("n1", c.proposed, 2)
		for i := range c.want {
			if len(got) != 2 || got[i].outcome != c.want[i] {
				t.Errorf("%s: %v, want %v", name, got, c.want)
				break
			}
			if got[i].outcome != outcomeDecided && got[i].reason == nil {
				t.Errorf("%s: %v without a reason", name, got[i].outcome)
			}
		}
	}
}

// The leader queues up to 4,096 writes and throttles any more. A throttled write does not occupy a slot.
func TestWaitingWritesAreBounded(t *testing.T) {
	w := newWriter(&Node{raft: new(raftnode.Replica)})
	for i := range 4096 {
		if a, ok := w.reserve(); !ok {
			t.Fatalf("write %d was rejected with %v; want it accepted", i+1, a.reason)
		}
	}
	for range 2 {
		if a, ok := w.reserve(); ok || a.outcome != outcomeThrottled || !errors.Is(a.reason, ErrThrottled) {
			t.Errorf("a write beyond the limit got %v, %v; want ErrThrottled", a.outcome, a.reason)
		}
	}
	w.finish(newProposal(nil, time.Time{}), attempt{})
	if a, ok := w.reserve(); !ok {
		t.Errorf("after one write finished, the next was rejected with %v; want it accepted", a.reason)
	}
}
