package cluster

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/raftnode"
)

// The leader's answer is believed only when it is whole and says what this node
// knows: all else leaves the outcome open.
func TestAnswersOfTheLeader(t *testing.T) {
	for name, c := range map[string]struct {
		proposed []*clusterpb.Proposed
		want     []outcome
	}{
		"one each":             {[]*clusterpb.Proposed{{Outcome: outcomeNotLeader}, {Outcome: outcomeThrottled}}, []outcome{outcomeNotLeader, outcomeThrottled}},
		"too few":              {[]*clusterpb.Proposed{{Outcome: outcomeNotLeader}}, []outcome{outcomeUnknown, outcomeUnknown}},
		"too many":             {[]*clusterpb.Proposed{{Outcome: outcomeNotLeader}, {Outcome: outcomeNotLeader}, {Outcome: outcomeNotLeader}}, []outcome{outcomeUnknown, outcomeUnknown}},
		"none":                 {nil, []outcome{outcomeUnknown, outcomeUnknown}},
		"a broken result":      {[]*clusterpb.Proposed{{Outcome: outcomeDecided, Result: []byte{0xff}}, {Outcome: outcomeDecided}}, []outcome{outcomeUnknown, outcomeDecided}},
		"outcomes of tomorrow": {[]*clusterpb.Proposed{{Outcome: 99}, {}}, []outcome{outcomeUnknown, outcomeUnknown}},
		"all kinds of refusal": {[]*clusterpb.Proposed{{Outcome: outcomeDiskFull, Reason: "n2"}, {Outcome: outcomeRejected}}, []outcome{outcomeDiskFull, outcomeRejected}},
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

// The writes that wait at the leader are bounded: at the bound one is taken, past
// it none, and the refusal leaves the count as it was.
func TestWaitingWritesAreBounded(t *testing.T) {
	w := newWriter(&Node{raft: new(raftnode.Replica)})
	for i := range 4096 {
		if a, ok := w.reserve(); !ok {
			t.Fatalf("write %d: reserve() returned %v; want ok = true", i+1, a.reason)
		}
	}
	for range 2 {
		if a, ok := w.reserve(); ok || a.outcome != outcomeThrottled || !errors.Is(a.reason, ErrThrottled) {
			t.Errorf("one past the bound: %v, %v", a.outcome, a.reason)
		}
	}
	w.finish(newProposal(nil, time.Time{}), attempt{})
	if a, ok := w.reserve(); !ok {
		t.Errorf("after one was answered: %v", a.reason)
	}
}
