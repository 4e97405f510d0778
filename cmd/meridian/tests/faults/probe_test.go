//go:build faults

package faults

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"
)

// probe measures the latency of writes on one node, with a key that nothing else writes to.
type probe struct {
	caller *caller
	key    string
	n      int64
}

func (r *run) prepareProbes() {
	r.Helper()
	for _, n := range r.region.nodes {
		c := r.load.caller("probe-" + n.ID)
		r.Cleanup(c.close)
		key, ok := r.load.createKey(context.Background(), c, "0")
		if !ok {
			r.Fatal("no key for a probe")
		}
		r.probes[n] = &probe{caller: c, key: key}
	}
}

// probeWrites sends one write to each of the nodes concurrently, and returns their latencies. Every write must succeed,
// because during an election a node makes writes wait instead of failing them.
func (r *run) probeWrites(nodes []*host) []time.Duration {
	took := make([]time.Duration, len(nodes))
	var group sync.WaitGroup
	for i, n := range nodes {
		group.Go(func() {
			p := r.probes[n]
			p.n++
			o := p.caller.try(context.Background(), n, op{Action: "UpdateKeyDescription", Object: p.key, Value: p.n},
				map[string]string{"KeyId": p.key, "Description": strconv.FormatInt(p.n, 10)}, nil)
			if o.Outcome != done {
				r.Errorf("a write at %s, at %v for %v, did not succeed: %s %s %s",
					n.ID, time.Duration(o.Start), time.Duration(o.End-o.Start), o.Outcome, o.Code, o.Error)
				// Each write stores the next number in the key's description. After a failed write, the stored number
				// may be unknown, so start again at 0 with a new key.
				key, _ := r.load.createKey(context.Background(), p.caller, "0")
				p.key, p.n = key, 0
			}
			took[i] = time.Duration(o.End - o.Start)
		})
	}
	group.Wait()
	return took
}

// spread returns the median and the maximum of durations.
func spread(durations []time.Duration) (median, longest time.Duration) {
	if len(durations) == 0 {
		return 0, 0
	}
	sorted := slices.Sorted(slices.Values(durations))
	return sorted[len(sorted)/2].Round(time.Millisecond), sorted[len(sorted)-1].Round(time.Millisecond)
}
