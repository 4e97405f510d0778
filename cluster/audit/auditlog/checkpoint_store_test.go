package auditlog

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func (n *node) ownCheckpoints() []Checkpoint {
	return slices.DeleteFunc(n.LatestCheckpoints(), func(c Checkpoint) bool { return c.Stream.Chain != n.Chain() })
}

func exchangeCheckpoints(t *testing.T, a, b *node) {
	t.Helper()
	must(t, errors.Join(a.Checkpoint(), b.AddCheckpoints(a.ownCheckpoints()), b.Checkpoint(), a.AddCheckpoints(b.ownCheckpoints())))
}

func TestCheckpointsComeToRest(t *testing.T) {
	a, b := newNode(t, "a"), newNode(t, "b")
	for round := 1; round <= 2; round++ {
		a.fill(Uses, 1)
		for range 4 {
			exchangeCheckpoints(t, a, b)
		}
		// Each has those of b's beginning and of a's rounds.
		if ofA, ofB := a.events(Uses, EventCheckpoint), b.events(Uses, EventCheckpoint); len(ofA) != round+1 || len(ofB) != round+1 {
			t.Fatalf("round %d: %d and %d lines of checkpoints; want len(ofA) = %d and len(ofB) = %d",
				round, len(ofA), len(ofB), round+1, round+1)
		}
		saved, err := ReadCheckpoints(b.chainDir())
		if lines := a.records(Uses); err != nil || len(saved) != 4 || saved[1].Hash != lines[len(lines)-1].Hash {
			t.Errorf("round %d: b has %+v, %v; "+
				"want len(saved) = 4, saved[1].Hash = lines[len(lines)-1].Hash and no error", round, saved, err)
		}
	}
}

func TestOnlyTheRegionsCheckpointsAreHeld(t *testing.T) {
	a, b := newNode(t, "a"), newNode(t, "b", func(c *Config) { c.Key = func() *SigningKey { return testKey(t, 2) } })
	must(t, b.Checkpoint())
	if err := a.AddCheckpoints(b.ownCheckpoints()); !errors.Is(err, ErrInvalidCheckpoint) {
		t.Errorf("AddCheckpoints returned %v; want ErrInvalidCheckpoint", err)
	}
	a.sealed.Store(true)
	if err := a.Checkpoint(); err != nil {
		t.Errorf("Checkpoint on a sealed node returned %v; want it to sync without signing", err)
	}
	if err := a.AddCheckpoints(b.ownCheckpoints()); !errors.Is(err, ErrSealed) {
		t.Errorf("AddCheckpoints on a sealed node returned %v; want ErrSealed", err)
	}
	if held := a.LatestCheckpoints(); len(held) > 0 {
		t.Errorf("the node holds the checkpoints %+v; want none", held)
	}
}

func TestADiskThatWentBackBeginsAChain(t *testing.T) {
	for _, meanwhile := range []int{0, 30} { // lines before another node says so
		a, b := newNode(t, "a"), newNode(t, "b")
		exchangeCheckpoints(t, a, b)
		old, earlier, chain := copyOf(t, a.config.Dir), b.LatestCheckpoints(), a.Chain()
		a.fill(Uses, 5)
		exchangeCheckpoints(t, a, b)
		if must(t, a.AddCheckpoints(earlier)); a.Chain() != chain {
			t.Fatal("an earlier checkpoint has ended the chain")
		}
		last := b.checkpoints[checkpointSlot{Stream{chain, Uses}, false}]
		must(t, a.Abort())
		a.config.Dir = old
		a.clock.Add(1e9)
		a.open()
		a.fill(Uses, meanwhile)
		must(t, errors.Join(a.AddCheckpoints(b.LatestCheckpoints()), a.AddCheckpoints(b.LatestCheckpoints())))
		a.fill(Uses, 1)
		chains, _ := ListChains(old)
		if len(chains) != 2 || a.events(Uses, EventBegan)[0].Why != BeganBehind || !slices.Contains(a.follows(), RecordID(last.Stream, last.LastRecord)) {
			t.Errorf("%q follow %q, not line %d", chains, a.follows(), last.LastRecord)
		}
	}
}

func TestANewDiskNamesWhatOthersHold(t *testing.T) {
	for _, id := range []string{"a", "c"} { // the same node, and one in its place
		a, b := newNode(t, "a"), newNode(t, "b")
		exchangeCheckpoints(t, a, b)
		next := newNode(t, id, func(c *Config) {
			c.Incarnation, c.Members = []byte("next"), func() []string { return []string{id, "b"} }
		})
		must(t, next.AddCheckpoints(b.LatestCheckpoints()))
		if want := []string{a.Chain() + "/changes/2", a.Chain() + "/uses/1"}; !slices.Equal(next.follows(), want) {
			t.Errorf("%s follows %q; want %q", id, next.follows(), want)
		}
		for age, want := range []int{4, 2} { // b's stay, however old
			must(t, next.Trim(next.now().Add(DefaultKeepChanges+time.Duration(age))))
			if len(next.LatestCheckpoints()) != want {
				t.Errorf("%s holds %d; want %d", id, len(next.LatestCheckpoints()), want)
			}
		}
	}
}
