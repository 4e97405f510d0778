package auditlog

import (
	"errors"
	"slices"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

func (n *node) ownCheckpoints() []Checkpoint {
	return slices.DeleteFunc(n.LatestCheckpoints(), func(c Checkpoint) bool { return c.Stream.Chain != n.Chain() })
}

func exchangeCheckpoints(t *testing.T, a, b *node) {
	t.Helper()
	must.OK(t, errors.Join(
		a.Checkpoint(), b.AddCheckpoints(a.ownCheckpoints()),
		b.Checkpoint(), a.AddCheckpoints(b.ownCheckpoints()),
	))
}

// Nodes sign checkpoints of their audit logs and exchange them. Each checkpoint is itself logged as an audit record.
// That record must not cause a new checkpoint, or two idle nodes would exchange checkpoints forever. In each round,
// node a writes one ordinary record, and the nodes exchange checkpoints four times. Each node must log only one more
// checkpoint.
func TestIdleNodesStopCreatingCheckpoints(t *testing.T) {
	a, b := newNode(t, "a"), newNode(t, "b")
	for round := 1; round <= 2; round++ {
		a.fill(Uses, 1)
		for range 4 {
			exchangeCheckpoints(t, a, b)
		}
		// Each node logs one checkpoint for the startup of node b, and one for each record that the test has written on
		// node a.
		ofA, ofB := a.events(Uses, EventCheckpoint), b.events(Uses, EventCheckpoint)
		if len(ofA) != round+1 || len(ofB) != round+1 {
			t.Fatalf("round %d: a logged %d checkpoints and b %d; want %d each", round, len(ofA), len(ofB), round+1)
		}
		// Each of the two nodes has two audit logs, one of changes and one of key uses. Node b stores the latest checkpoint
		// of each of these four logs.
		saved, err := ReadCheckpoints(b.chainDir())
		must.OK(t, err)
		if len(saved) != 4 {
			t.Fatalf("round %d: b saved the checkpoints %+v; want 4", round, saved)
		}
		records := a.records(Uses)
		if want := records[len(records)-1].Hash; saved[1].Hash != want {
			t.Errorf("round %d: b saved the hash %v; want that of a's last record, %v", round, saved[1].Hash, want)
		}
	}
}

// Nodes a and b have different signing keys, so node a must reject the checkpoints of node b. While node a is sealed,
// it has no signing key, and can neither sign nor verify checkpoints.
func TestCheckpointsAreAcceptedOnlyWithAVerifiedSignature(t *testing.T) {
	a, b := newNode(t, "a"), newNode(t, "b", func(c *Config) { c.Key = func() *SigningKey { return testKey(t, 2) } })
	must.OK(t, b.Checkpoint())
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

// A node restarts from an old copy of its disk. A peer's checkpoint reveals that audit records are missing, so the node
// begins a new hash chain, which refers to that checkpoint.
func TestRolledBackDiskBeginsANewChain(t *testing.T) {
	for _, meanwhile := range []int{0, 30} { // the number of records written before the peer's checkpoint arrives
		a, b := newNode(t, "a"), newNode(t, "b")
		exchangeCheckpoints(t, a, b)
		old, earlier, chain := copyOf(t, a.config.Dir), b.LatestCheckpoints(), a.Chain()
		a.fill(Uses, 5)
		exchangeCheckpoints(t, a, b)
		must.OK(t, a.AddCheckpoints(earlier))
		if a.Chain() != chain {
			t.Fatal("an earlier checkpoint has ended the chain")
		}

		// Node a restarts a second later, from the old copy of its disk.
		last := b.checkpoints[checkpointSlot{Stream{chain, Uses}, false}]
		must.OK(t, a.Abort())
		a.config.Dir = old
		a.clock.Add(1e9)
		a.open()
		a.fill(Uses, meanwhile)
		must.OK(t, errors.Join(a.AddCheckpoints(b.LatestCheckpoints()), a.AddCheckpoints(b.LatestCheckpoints())))
		a.fill(Uses, 1)
		chains, _ := ListChains(old)
		if len(chains) != 2 {
			t.Errorf("the chains are %q; want two", chains)
		}
		a.wantChainBegan(BeganBehind)
		if want := RecordID(last.Stream, last.LastRecord); !slices.Contains(a.follows(), want) {
			t.Errorf("the new chain follows %q; want it to follow %s", a.follows(), want)
		}
	}
}

// Node a loses its disk, and then either starts again under the same id or is replaced. The audit log on the new disk
// begins a new hash chain, which must record where the lost chain ended. The node learns that from the checkpoints that
// node b has kept.
func TestChainOnANewDiskRefersToThePeersCheckpointsOfTheLostOne(t *testing.T) {
	for _, id := range []string{"a", "c"} { // the same node, and its replacement
		a, b := newNode(t, "a"), newNode(t, "b")
		exchangeCheckpoints(t, a, b)
		next := newNode(t, id, func(c *Config) {
			c.Incarnation, c.Members = []byte("next"), func() []string { return []string{id, "b"} }
		})
		must.OK(t, next.AddCheckpoints(b.LatestCheckpoints()))
		if want := []string{a.Chain() + "/changes/2", a.Chain() + "/uses/1"}; !slices.Equal(next.follows(), want) {
			t.Errorf("%s follows %q; want %q", id, next.follows(), want)
		}
		// When exactly the retention time has passed, the node still holds four checkpoints: two from the lost disk, and
		// two from node b. A nanosecond later, those from the lost disk have expired. Those from node b stay, because it is
		// still a member.
		for age, want := range []int{4, 2} {
			must.OK(t, next.Trim(next.now().Add(DefaultKeepChanges+time.Duration(age))))
			if len(next.LatestCheckpoints()) != want {
				t.Errorf("%s holds %d; want %d", id, len(next.LatestCheckpoints()), want)
			}
		}
	}
}
