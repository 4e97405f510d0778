package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// A follower forwards several commands in one RPC. The leader rejects the invalid ones and still applies the others.
func TestForwardedCommandsAreValidatedSeparately(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		n := r.Node(r.Follower())
		key, err := clustertest.CreateKey(within(t, time.Minute), n, regionName)
		must.OK(t, err)
		describe := func(origin string) *storepb.Command {
			id := crypto.NewKeyID() // Any 16 random bytes will do.
			return &storepb.Command{
				Id: id[:], Version: store.CommandVersion, Origin: &storepb.Origin{Node: origin, Principal: "test"},
				Body: &storepb.Command_UpdateKeyDescription{
					UpdateKeyDescription: &storepb.UpdateKeyDescription{KeyId: key[:], Description: "described"},
				},
			}
		}
		self := n.Status().NodeID
		shortID := describe(self)
		shortID.Id = shortID.Id[1:]
		// The middle three are invalid: one claims to come from another node, one has a short id, and one is empty.
		got, err := n.Forward(describe(self), describe("another"), shortID, &storepb.Command{}, describe(self))
		must.OK(t, err)
		want := []string{"OUTCOME_DECIDED", "OUTCOME_REFUSED", "OUTCOME_REFUSED", "OUTCOME_REFUSED", "OUTCOME_DECIDED"}
		if !slices.Equal(got, want) {
			t.Errorf("outcomes %v, want %v", got, want)
		}

		// The size limit applies to the encoded bytes, which the log stores. ForwardPadded repeats a protobuf field,
		// which makes a command large when encoded, but small once decoded.
		const maxSize = 256 << 10
		for padded, want := range map[int]string{maxSize: "OUTCOME_DECIDED", maxSize + 1: "OUTCOME_REFUSED"} {
			if got, err := n.ForwardPadded(describe(self), padded); err != nil || got != want {
				t.Errorf("a command of %d bytes: %s, %v; want %s", padded, got, err, want)
			}
		}
	})
}

// A result can be much larger than its command. The response to a full batch must arrive even if every result contains
// the longest possible description.
func TestLargestResponseToForwardedCommandsArrives(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		n := r.Node(r.Follower())
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, n, regionName)
		must.OK(t, err)
		must.OK(t, clustertest.ResultError(n.Propose(ctx, clustertest.Describe(key, strings.Repeat("\U0001f511", 8192)))))
		// The result of each of these small commands includes the key, with its description of 8,192 4-byte characters.
		var commands []*storepb.Command
		for range 64 {
			c, id := clustertest.Enable(key), crypto.NewKeyID()
			c.Id, c.Version, c.Origin = id[:], store.CommandVersion, &storepb.Origin{Node: n.Status().NodeID, Principal: "test"}
			commands = append(commands, c)
		}
		got, err := n.Forward(commands...)
		must.OK(t, err)
		for _, outcome := range got {
			if outcome != "OUTCOME_DECIDED" {
				t.Fatalf("got the outcomes %v; want only OUTCOME_DECIDED", got)
			}
		}
	})
}

// If the leader dies after it has received a forwarded write, the follower must report an unknown outcome, and not a
// failure.
func TestForwardedWriteToALeaderThatDiesIsUnknown(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Timing.Hold = 4 * time.Second }})
		h := hangLeader(t, r, func(_, follower *node.Node) error {
			_, err := clustertest.CreateKey(t.Context(), follower, regionName)
			return err
		})
		// End the hang shortly, because the leader cannot be stopped below while its disk hangs.
		free := time.AfterFunc(100*time.Millisecond, h.release)
		defer free.Stop()
		for i := range r.Len() {
			if i != h.follower {
				r.Kill(i)
			}
		}
		if err := <-h.ended; !errors.Is(err, node.ErrOutcomeUnknown) {
			t.Errorf("the write returned %v, want ErrOutcomeUnknown", err)
		}
	})
}

// Writes that are queued at a hung leader never reach Raft. The follower that forwarded them can therefore report a
// definite failure, instead of an unknown outcome.
func TestForwardedWritesBehindAHungLeaderAreNotBegun(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Timing.Hold = time.Second }})
		// Kill one follower. The hung leader would step down if a healthy majority could replace it.
		r.Kill(r.Follower())
		h := hangLeader(t, r, func(leader, _ *node.Node) error {
			_, err := clustertest.CreateKey(t.Context(), leader, regionName)
			return err
		})
		var wg sync.WaitGroup
		defer wg.Wait()
		defer h.release()
		const writes = 20
		ends := make(chan error, writes)
		for range writes {
			wg.Go(func() {
				_, err := clustertest.CreateKey(t.Context(), r.Node(h.follower), regionName)
				ends <- err
			})
		}
		for range writes {
			if err := <-ends; !errors.Is(err, node.ErrUnavailable) || errors.Is(err, node.ErrOutcomeUnknown) {
				t.Errorf("the write returned %v, want ErrUnavailable and a known outcome", err)
			}
		}
	})
}

// A follower gets more concurrent writes than fit in one RPC to the leader. Each caller gets its own write's result.
func TestManyWritesThroughAFollower(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Hold = time.Minute
		}})
		n := r.Node(r.Follower())
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, n, regionName)
		must.OK(t, err)
		var wg sync.WaitGroup
		for i := range 300 {
			wg.Go(func() {
				name := fmt.Sprintf("alias/many-%d", i%250)
				create := &storepb.CreateAlias{Name: name, KeyId: key[:]}
				result, err := n.Propose(ctx, &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: create}})
				switch {
				case err != nil:
					t.Error(err)
				case i < 50 || i >= 250: // Two callers create each of these aliases, so either may fail.
				case result.Code != storepb.Code_OK:
					t.Errorf("%s: Propose returned %v; want OK", name, result.Code)
				}
			})
		}
		wg.Wait()
		leader := r.Node(r.Leader())
		waitFor(t, func() bool { return leader.Pending() == 0 && leader.Waiting() == 0 })
		must.OK(t, n.Read(ctx, func(v *store.View) error {
			for i := range 250 {
				if got, err := v.Alias(fmt.Sprintf("alias/many-%d", i)); err != nil || got != key {
					return fmt.Errorf("alias %d: %v, %w", i, got, err)
				}
			}
			return nil
		}))
	})
}
