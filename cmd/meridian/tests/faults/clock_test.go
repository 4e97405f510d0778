//go:build faults

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/must"
)

// clocks are one node's two clocks, which a test makes jump. The boot clock is the monotonic one that times leases.
type clocks struct {
	boot, wall atomic.Int64 // each clock's lead over the host's, in nanoseconds
	began      time.Time
}

func (c *clocks) bootTime() time.Duration {
	return time.Hour + time.Since(c.began) + time.Duration(c.boot.Load())
}

func (c *clocks) now() time.Time { return time.Now().Add(time.Duration(c.wall.Load())) }

// No read is stale while clocks jump under load. The wall clock of any node jumps by up to a day in either direction.
// A follower's boot clock, the monotonic clock that times leases, jumps forward by up to 30 s. The leader's boot clock
// is left alone: on a real machine it cannot jump unless that time also passes for its peers.
func TestClockSteps(t *testing.T) {
	source := rand.New(rand.NewPCG(*seed, 0))
	t.Logf("seed %d", *seed)
	began := time.Now()
	nodes := [3]clocks{{began: began}, {began: began}, {began: began}}
	region := clustertest.New(t, clustertest.Options{Region: regionID, Configure: func(i int, c *node.Config) {
		c.Now, c.BootTime = nodes[i].now, nodes[i].bootTime
	}})
	h := newHistory()
	workers := harness.NewLoad(t)
	ctx := workers.Ctx
	// Each node increments a counter in the description of its own key, and all nodes keep reading all counters.
	for i := range 3 {
		key, err := clustertest.CreateKey(ctx, region.Node(i), regionID)
		must.OK(t, err)
		workers.Go(func() { countInProcess(ctx, h, region, i, key) })
		for at := range 3 {
			workers.Go(func() { readInProcess(ctx, h, region, at, key) })
		}
	}
	// Step a random clock of a random node, about every 50 ms.
	steps := rounds(60, 1500)
	for range steps {
		time.Sleep(time.Duration(source.IntN(100)) * time.Millisecond)
		i := source.IntN(3)
		if source.IntN(2) == 0 {
			nodes[i].wall.Add(int64(time.Duration(source.IntN(2*24*3600)-24*3600) * time.Second))
		} else if region.Node(i).Status().Role == "follower" {
			nodes[i].boot.Add(int64(time.Duration(source.IntN(30_000)) * time.Millisecond))
		}
	}
	workers.Stop()
	// Every read must have returned a current value. v.bounded is the number of reads that were checked.
	ops := h.all()
	v := verify(ops)
	for _, text := range v.violations {
		t.Error(text)
	}
	writes := 0
	for _, o := range ops {
		if o.Action == "UpdateKeyDescription" && o.Outcome == done {
			writes++
		}
	}
	if writes < steps/2 || v.bounded < 10*steps {
		t.Errorf("too little load for %d clock steps: %d writes and %d reads, want at least %d and %d",
			steps, writes, v.bounded, steps/2, 10*steps)
	}
	result{
		Scenario: clockSteps.name, Seed: *seed, Short: *short, Seconds: int(time.Since(began).Seconds()), Rounds: steps, Requests: len(ops),
		Writes: writes, Overlapped: v.bounded, Bounded: v.bounded, Stale: len(v.violations),
	}.publish(t)
}

// countInProcess increments the number in a key's description until a write fails.
func countInProcess(ctx context.Context, h *history, region *clustertest.Cluster, i int, key crypto.KeyID) {
	part := h.part()
	for n := int64(1); ctx.Err() == nil; n++ {
		o := op{Worker: "writer", Action: "UpdateKeyDescription", Object: key.String(), Node: fmt.Sprint(i), Value: n,
			Start: h.now(), Outcome: unknown}
		err := clustertest.ResultError(region.Node(i).Propose(ctx, clustertest.Describe(key, strconv.FormatInt(n, 10))))
		o.End = h.now()
		if err == nil {
			o.Outcome = done
		}
		part.add(o)
		if err != nil {
			return
		}
	}
}

// readInProcess reads a key's description at one node.
func readInProcess(ctx context.Context, h *history, region *clustertest.Cluster, at int, key crypto.KeyID) {
	part := h.part()
	for ctx.Err() == nil {
		o := op{Worker: "reader", Action: "DescribeKey", Object: key.String(), Node: fmt.Sprint(at), Start: h.now(), Outcome: unavailable}
		err := region.Node(at).Read(ctx, func(v *store.View) error {
			k, err := v.Key(key)
			if err == nil {
				o.Value, _ = strconv.ParseInt(k.Description, 10, 64) // An empty description counts as 0.
			}
			return err
		})
		o.End = h.now()
		if err == nil {
			o.Outcome = done
			part.add(o)
		}
		time.Sleep(time.Millisecond)
	}
}
