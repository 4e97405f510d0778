package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// If only the leader's clock jumps ahead, the leader must not destroy or rotate the keys that now look due. To notice
// the jump, it has to ask the other voters for their time again, even if no client sends a request.
func TestLeaderWhoseClockJumpsDestroysAndRotatesNothing(t *testing.T) {
	t.Parallel()
	runSimulated(t, "quiet region", func(t *testing.T) { leaderClockJumps(t, false) })
	runSimulated(t, "one voter down", func(t *testing.T) { leaderClockJumps(t, true) })
}

func leaderClockJumps(t *testing.T, voterDown bool) {
	const jobInterval = 200 * time.Millisecond
	clocks, registries := make([]shiftedClock, 3), make([]*prometheus.Registry, 3)
	r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) {
		registries[i] = prometheus.NewRegistry()
		c.Now = clocks[i].now
		c.Metrics = registries[i]
		c.Timing.Jobs = jobInterval
	}})
	ctx := within(t, time.Minute)
	doomed, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
	must.OK(t, err)
	must.OK(t, clustertest.ResultError(r.Node(1).Propose(ctx, &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
		ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: doomed[:], Days: 7},
	}})))
	rotating, version := crypto.NewKeyID(), crypto.NewVersionID()
	binding := crypto.MaterialBinding(regionName, rotating, version, crypto.AlgorithmXAES256GCM)
	wrapped, err := r.Node(0).Wrap(binding, crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
	must.OK(t, err)
	must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId: rotating[:], VersionId: version[:], Algorithm: uint32(crypto.AlgorithmXAES256GCM), Wrapped: wrapped,
		Creator:            clustertest.Account,
		RotationIntervalMs: (7 * 24 * time.Hour).Milliseconds(),
	}}})))
	versionsOf := func(i int) (versions int) {
		_ = r.Node(i).Read(ctx, func(v *store.View) error {
			k, err := v.Key(rotating)
			if err == nil {
				versions = int(k.Versions)
			}
			return err
		})
		return versions
	}

	leader := r.Leader()
	for range 20 { // During these reads, the leader learns that all clocks agree.
		_, err := stateOf(ctx, r, leader, doomed)
		must.OK(t, err)
	}
	time.Sleep(2 * jobInterval) // The leader's jobs run while all clocks agree.
	down := -1
	if voterDown {
		down = r.Follower()
		r.Kill(down)
	}

	// One key is due for deletion in seven days, and the other for rotation. Only the leader's clock jumps ahead, by
	// eight days.
	const jump = int64(8 * 24 * time.Hour)
	clocks[leader].offset.Store(jump)
	time.Sleep(10 * jobInterval) // The leader's background jobs run ten times, without any client call.
	if gather(t, registries[leader])["meridian_cluster_clock_alarm"] != 1 {
		t.Error("the leader did not notice that its clock jumped")
	}
	if state, err := stateOf(ctx, r, leader, doomed); err != nil || state != store.PendingDeletion {
		t.Fatalf("the leader's clock alone destroyed a key: %v, %v", state, err)
	}
	if versions := versionsOf(leader); versions != 1 {
		t.Fatalf("the leader's clock alone rotated a key: %d versions", versions)
	}

	// Once all clocks have jumped, the deletion and the rotation are really due, and the leader's clock alarm ends.
	for i := range clocks {
		clocks[i].offset.Store(jump)
	}
	waitFor(t, func() bool {
		_, err := stateOf(ctx, r, leader, doomed)
		return errors.Is(err, store.ErrKeyNotFound) && versionsOf(leader) == 2
	})
	for i := range r.Len() {
		if i == down {
			continue
		}
		waitFor(t, func() bool { return gather(t, registries[i])["meridian_cluster_clock_alarm"] == 0 })
	}
}

// Leader or follower, only the node with the wrong clock finds an offset. It needs both other voters for that.
func TestClockOffsetComparesWithTheMajority(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		clocks := make([]shiftedClock, 3)
		r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) { c.Now = clocks[i].now }})
		check := func(node int, want time.Duration, wantOK bool) {
			t.Helper()
			if got, ok := r.Node(node).ClockOffset(t.Context()); got.Round(time.Second) != want || ok != wantOK {
				t.Errorf("node %d: got %v, %v; want %v, %v", node, got, ok, want, wantOK)
			}
		}
		leader, follower := r.Leader(), r.Follower()
		clocks[leader].offset.Store(int64(8 * time.Hour))
		check(leader, -8*time.Hour, true)
		check(follower, 0, true)

		clocks[leader].offset.Store(0)
		clocks[follower].offset.Store(int64(-7 * time.Minute))
		check(leader, 0, true)
		check(follower, 7*time.Minute, true)

		r.Kill(leader)
		check(follower, 0, false)
	})
}
