package node_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func createAlias(name string, key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: &storepb.CreateAlias{Name: name, KeyId: key[:]}}}
}

func TestSameCommandIDTakesEffectOnce(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 30*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		if err != nil {
			t.Fatal(err)
		}
		command := createAlias("alias/once", key)
		first, err := r.Node(0).Propose(ctx, command)
		if err := clustertest.ResultError(first, err); err != nil {
			t.Fatal(err)
		}
		if len(command.Id) != 16 || command.Origin.Node != "n1" {
			t.Fatalf("id and origin not filled in: %v", command)
		}
		// Resending the command returns the first result, through any node and under any leader.
		again := func(when string) {
			for i := range r.Len() {
				result, err := r.Node(i).Propose(ctx, command)
				if err != nil || result.Code != storepb.Code_OK || result.CommandIndex != first.CommandIndex {
					t.Errorf("%s, node %d: %v, %v; want the first result", when, i, result, err)
				}
			}
		}
		again("same leader")
		leader := r.Leader()
		r.Kill(leader)
		if err := r.Start(leader); err != nil {
			t.Fatal(err)
		}
		r.WaitReady()
		again("next leader")
		// With a new id it is a new command, which fails because the alias exists.
		result, err := r.Node(0).Propose(ctx, createAlias("alias/once", key))
		if err != nil || result.Code != storepb.Code_ALIAS_EXISTS {
			t.Errorf("with another id, Propose returned %v, %v; want ALIAS_EXISTS", result, err)
		}
	})
}

// history tracks a counter that one writer stores in its key's description. A read must return at least the last value
// acknowledged before it began, and at most the last value sent before it ended.
type history struct {
	acknowledged, invoked atomic.Int64
	// starting is 0 unless a node is restarting, and then that node's index plus one. That node may be unavailable.
	starting *atomic.Int64
}

// write stores the counter's next value. If a node stops and the outcome is unknown, it resends the same command to
// another node.
func (h *history) write(ctx context.Context, t *testing.T, r *clustertest.Cluster, key crypto.KeyID, prefer int) {
	next := h.invoked.Add(1)
	command := clustertest.Describe(key, strconv.FormatInt(next, 10))
	for try := prefer; ctx.Err() == nil; try++ {
		n := r.Node(try % r.Len())
		if n == nil {
			continue
		}
		err := clustertest.ResultError(n.Propose(ctx, command))
		switch {
		case err == nil:
			h.acknowledged.Store(next)
			return
		case errors.Is(err, node.ErrStopped), errors.Is(err, node.ErrOutcomeUnknown) && r.Node(try%r.Len()) != n:
		default:
			t.Errorf("write %d on node %d: %v", next, try%r.Len(), err)
			return
		}
	}
	t.Errorf("write %d was not acknowledged in time: %v", next, ctx.Err())
}

func (h *history) read(ctx context.Context, t *testing.T, r *clustertest.Cluster, key crypto.KeyID, i int) {
	n := r.Node(i)
	if n == nil {
		return
	}
	isStarting := func() bool { return h.starting != nil && h.starting.Load() == int64(i)+1 }
	wasStarting := isStarting()
	lowest := h.acknowledged.Load()
	text, err := descriptionOf(ctx, n, key)
	highest := h.invoked.Load()
	if err != nil {
		if (wasStarting || isStarting()) && errors.Is(err, node.ErrUnavailable) {
			return
		}
		if r.Node(i) == n && !errors.Is(err, node.ErrStopped) {
			t.Errorf("read on node %d: %v", i, err)
		}
		return
	}
	got, _ := strconv.ParseInt(text, 10, 64)
	if got < lowest || got > highest {
		t.Errorf("node %d read %d; want between %d (last acknowledged) and %d (last sent)", i, got, lowest, highest)
	}
}

// With the default timeouts, killing the leader fails no call on the other nodes, and writes resume within the
// documented five seconds.
func TestLeaderKillsLoseNothingAndFailNothing(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: asDeployed})
		ctx := within(t, 2*time.Minute)
		const writers, kills = 6, 3
		var over atomic.Bool
		var starting atomic.Int64
		var wg sync.WaitGroup
		keys, histories := make([]crypto.KeyID, writers), make([]history, writers)
		for w := range writers {
			histories[w].starting = &starting
			var err error
			if keys[w], err = clustertest.CreateKey(ctx, r.Node(0), regionName); err != nil {
				t.Fatal(err)
			}
			h := &histories[w]
			wg.Go(func() {
				for !over.Load() && ctx.Err() == nil {
					h.write(ctx, t, r, keys[w], w)
				}
			})
			wg.Go(func() {
				for i := w; !over.Load() && ctx.Err() == nil; i++ {
					h.read(ctx, t, r, keys[w], i%r.Len())
					time.Sleep(2 * clustertest.Latency)
				}
			})
		}
		acknowledged := func() (sum int64) {
			for w := range histories {
				sum += histories[w].acknowledged.Load()
			}
			return sum
		}
		for range kills {
			leader := r.Leader()
			before := acknowledged()
			r.Kill(leader)
			killed := time.Now()
			for acknowledged() < before+2*writers && ctx.Err() == nil {
				time.Sleep(time.Millisecond)
			}
			if took := time.Since(killed); took > 5*time.Second {
				t.Errorf("writes resumed %v after the leader was killed, want 5s at most", took)
			}
			starting.Store(int64(leader) + 1)
			if err := r.Start(leader); err != nil {
				t.Fatal(err)
			}
			r.WaitReady()
			starting.Store(0)
		}
		over.Store(true)
		wg.Wait()
		for w := range histories {
			for i := range r.Len() {
				histories[w].read(ctx, t, r, keys[w], i)
			}
		}
		t.Logf("%d writes acknowledged", acknowledged())
	})
}

// All nodes are killed and restarted, and then all are stopped gracefully and restarted. Each time, every node must
// still have every key.
func TestAllNodesKilledAndRestarted(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, time.Minute)
		var keys []crypto.KeyID
		for i := range 30 {
			key, err := clustertest.CreateKey(ctx, r.Node(i%r.Len()), regionName)
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, key)
		}
		for round := range 2 {
			for i := range r.Len() {
				if round == 0 {
					r.Kill(i)
				} else if err := r.Stop(i); err != nil {
					t.Fatal(err)
				}
			}
			for i := range r.Len() {
				if err := r.Start(i); err != nil {
					t.Fatal(err)
				}
			}
			r.WaitReady()
			for i := range r.Len() {
				for _, key := range keys {
					if state, err := stateOf(ctx, r, i, key); err != nil || state != store.Enabled {
						t.Fatalf("round %d, node %d, key %s: %v, %v; want Enabled and no error",
							round, i, key, state, err)
					}
				}
			}
		}
	})
}

// Without a quorum, reads and writes fail. A write that has entered the log reports an unknown outcome, because it may
// still commit. A write that reports a definite failure never takes effect.
func TestLostQuorum(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const hold = 700 * time.Millisecond
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Timing.Hold = hold }})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		leader := r.Leader()
		n := r.Node(leader)
		command := clustertest.Disable(key)
		// The leader does not know yet that it is alone, so the write enters its log.
		waitFor(t, func() bool { return n.Pending() == 0 })
		r.Cut(leader)
		err = clustertest.ResultError(n.Propose(ctx, command))
		r.Reconnect(leader)
		if !errors.Is(err, node.ErrOutcomeUnknown) {
			t.Fatalf("write that entered the log: %v, want ErrOutcomeUnknown", err)
		}

		// With both followers down, reads and writes wait for a leader, and then fail.
		for i := range r.Len() {
			if i != leader {
				r.Kill(i)
			}
		}
		if _, err := stateOf(ctx, r, leader, key); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("read without a quorum: %v, want ErrUnavailable", err)
		}
		started := time.Now()
		later := clustertest.Describe(key, "never")
		err = clustertest.ResultError(n.Propose(ctx, later))
		if !errors.Is(err, node.ErrUnavailable) || errors.Is(err, node.ErrOutcomeUnknown) {
			t.Errorf("write without a leader: %v, want ErrUnavailable", err)
		}
		if held := time.Since(started); held < hold/2 {
			t.Errorf("the write waited only %v for a leader; want at least %v", held, hold/2)
		}
		if err := n.Ready(ctx); err == nil {
			t.Error("ready without a quorum")
		}
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		started = time.Now()
		if _, err := stateOf(short, r, leader, key); !errors.Is(err, context.DeadlineExceeded) || time.Since(started) > hold {
			t.Errorf("a caller's deadline does not end the wait: %v after %v", err, time.Since(started))
		}

		// The quorum returns.
		for i := range r.Len() {
			if i != leader {
				if err := r.Start(i); err != nil {
					t.Fatal(err)
				}
			}
		}
		r.WaitReady()
		// Resending the first command with its id gives a definite result.
		if err := clustertest.ProposeWithRetry(ctx, r.Node(leader), command); err != nil {
			t.Errorf("the same command afterwards: %v", err)
		}
		if state, err := stateOf(ctx, r, leader, key); err != nil || state != store.Disabled {
			t.Errorf("state %v, %v; want Disabled and no error", state, err)
		}
		if text, err := descriptionOf(ctx, r.Node(leader), key); err != nil || text != "" {
			t.Errorf("a write that failed as not started took effect: %q, %v", text, err)
		}
	})
}

// Every node must reject a command that exceeds the size limit, and one with a format version that it does not know.
func TestOversizedAndForeignCommandsAreRefused(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 30*time.Second)
		for i := range r.Len() {
			command := clustertest.Describe(crypto.NewKeyID(), string(make([]byte, 256<<10)))
			if _, err := r.Node(i).Propose(ctx, command); !errors.Is(err, node.ErrRejected) {
				t.Errorf("node %d, oversized: %v, want ErrRejected", i, err)
			}
		}
		for i := range r.Len() {
			command := clustertest.Describe(crypto.NewKeyID(), "")
			command.Version = 99
			if _, err := r.Node(i).Propose(ctx, command); !errors.Is(err, node.ErrRejected) {
				t.Errorf("node %d, newer version: %v, want ErrRejected", i, err)
			}
		}
	})
}

func TestNearlyFullDiskAcceptsOnlyWritesThatRevokeOrProtect(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(100 << 20)
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Disk.MinFree = 50 << 20
			c.Disk.Free = func(string) (uint64, error) { return free.Load(), nil }
		}})
		ctx := within(t, 30*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		if err != nil {
			t.Fatal(err)
		}
		imported, err := clustertest.ImportKey(ctx, r.Node(0), regionName, time.Time{})
		must.OK(t, err)
		setUser := func(c *storepb.SetUser) (*storepb.Result, error) {
			return r.Node(0).Propose(ctx, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: c}})
		}
		made, err := setUser(&storepb.SetUser{Name: "ann", User: &storepb.User{Id: "1", Name: "ann"}, Limit: 1})
		must.OK(t, clustertest.ResultError(made, err))
		free.Store(40 << 20)
		// Restart the node, so that it measures the free space immediately.
		if err := r.Stop(0); err != nil {
			t.Fatal(err)
		}
		if err := r.Start(0); err != nil {
			t.Fatal(err)
		}
		r.WaitReady()
		err = clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Describe(key, "x")))
		if !errors.Is(err, node.ErrDiskFull) {
			t.Errorf("write: %v, want ErrDiskFull", err)
		}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Disable(key))); err != nil {
			t.Errorf("disabling a key: %v", err)
		}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, schedule(key))); err != nil {
			t.Errorf("scheduling a deletion: %v", err)
		}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, cancelDeletion(key))); err != nil {
			t.Errorf("canceling a deletion: %v", err)
		}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Protect(key, true))); err != nil {
			t.Errorf("protecting a key: %v", err)
		}
		err = clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Protect(key, false)))
		if !errors.Is(err, node.ErrDiskFull) {
			t.Errorf("ending a key's protection: %v, want ErrDiskFull", err)
		}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.DeleteMaterial(imported))); err != nil {
			t.Errorf("deleting material: %v", err)
		}
		_, err = setUser(&storepb.SetUser{Name: "bob", User: &storepb.User{Id: "2", Name: "bob"}, Limit: 2})
		if !errors.Is(err, node.ErrDiskFull) {
			t.Errorf("creating a user: %v, want ErrDiskFull", err)
		}
		deleteAnn := &storepb.SetUser{Name: "ann", Revision: made.CommandIndex, Withdraws: true}
		if err := clustertest.ResultError(setUser(deleteAnn)); err != nil {
			t.Errorf("deleting a user: %v", err)
		}
		if s := r.Node(0).Status(); !s.Disk.Low || s.Disk.Free != 40<<20 {
			t.Errorf("the disk's status is %+v; want it low, with %v bytes free", s.Disk, 40<<20)
		}
	})
}

// While the disk is nearly full, the leader postpones the destruction of a key that is due.
func TestDiskNearlyFullDestroysNothing(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Uint64
		var ahead atomic.Int64
		free.Store(100 << 20)
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Disk.MinFree = 50 << 20
			c.Disk.Free = func(string) (uint64, error) { return free.Load(), nil }
			c.Timing.Jobs = 5 * time.Millisecond
			c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		}})
		ctx := within(t, 60*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, schedule(key))))
		imported, err := clustertest.ImportKey(ctx, r.Node(0), regionName, time.Now().Add(7*24*time.Hour))
		must.OK(t, err)
		// restart sets the free space, and restarts the node so that it measures that space immediately.
		restart := func(left uint64) {
			t.Helper()
			must.OK(t, r.Stop(0))
			free.Store(left)
			must.OK(t, r.Start(0))
			r.WaitReady()
		}
		keyExists := func() bool {
			err := r.Node(0).Read(ctx, func(v *store.View) error { _, err := v.Key(key); return err })
			if err != nil && !errors.Is(err, store.ErrKeyNotFound) {
				t.Fatalf("Read returned %v; want no error or ErrKeyNotFound", err)
			}
			return err == nil
		}
		ahead.Store(int64(8 * 24 * time.Hour))
		restart(40 << 20)
		destroy := &storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: [][]byte{key[:]}}}}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, destroy)); !errors.Is(err, node.ErrDiskFull) {
			t.Errorf("destroying: %v, want ErrDiskFull", err)
		}
		// Imported material still expires on a nearly full disk, because it can be imported again.
		waitFor(t, func() bool {
			state, err := stateOf(ctx, r, 0, imported)
			return err == nil && state == store.PendingImport
		})
		for range 40 { // The leader's job runs every 5 ms, so it gets about 40 chances.
			if !keyExists() {
				t.Fatal("a key was destroyed while the disk was nearly full")
			}
			time.Sleep(5 * time.Millisecond)
		}
		restart(100 << 20)
		for keyExists() {
			if ctx.Err() != nil {
				t.Fatal("the key was not destroyed after space was freed")
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
}

// If only the leader's disk is nearly full, a write through any node fails with an error that names the leader.
func TestDiskNearlyFullNamesTheLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var low [3]atomic.Bool
		r := clustertest.New(t, clustertest.Options{Nodes: 3, Configure: func(i int, c *node.Config) {
			c.Disk.MinFree = 50 << 20
			c.Disk.Free = func(string) (uint64, error) {
				if low[i].Load() {
					return 40 << 20, nil
				}
				return 100 << 20, nil
			}
		}})
		ctx := within(t, 60*time.Second)
		leader := r.Leader()
		low[leader].Store(true)
		for !r.Node(leader).Status().Disk.Low { // The node measures its free space periodically.
			if ctx.Err() != nil {
				t.Fatal("the leader did not notice that its disk is nearly full")
			}
			time.Sleep(20 * time.Millisecond)
		}
		name := r.Node(leader).Status().NodeID
		for i := range r.Len() {
			err := clustertest.ResultError(r.Node(i).Propose(ctx, clustertest.Describe(crypto.NewKeyID(), "x")))
			var full *node.DiskFullError
			if !errors.As(err, &full) || !errors.Is(err, node.ErrDiskFull) || full.Leader != name {
				t.Errorf("node %d: %v, want a full disk at %s", i, err, name)
			}
		}
	})
}

func schedule(key crypto.KeyID) *storepb.Command {
	body := &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: 7}
	return &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: body}}
}

func cancelDeletion(key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_CancelKeyDeletion{CancelKeyDeletion: &storepb.CancelKeyDeletion{KeyId: key[:]}}}
}

func deleteAlias(name string) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_DeleteAlias{DeleteAlias: &storepb.DeleteAlias{Name: name}}}
}

// A replication request from another region becomes one Raft command, which must not exceed the cluster's size limit.
func TestLargestRequestOfLinkedRegionFitsInCommand(t *testing.T) {
	if replicate.MaxCommandBytes > node.MaxCommandSize {
		t.Errorf("a request can become a command of %d bytes, but the limit is %d",
			replicate.MaxCommandBytes, node.MaxCommandSize)
	}
}
