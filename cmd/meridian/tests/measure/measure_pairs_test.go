//go:build measure

package measure

import (
	"flag"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

// pairRegions runs `meridian region pair` for two regions, and returns the CPU time of the command.
func pairRegions(r *harness.Regions) time.Duration {
	r.T.Helper()
	file := r.RegionsFile()
	c := exec.Command(harness.Binary, "region", "pair", file, "--regions", file, "--region", r.Layout.Regions[0].ID)
	if out, err := c.CombinedOutput(); err != nil {
		r.T.Fatalf("%v: %v: %s", c, err, out)
	}
	return c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}

// BenchmarkPairCalls checks whether pairing regions makes cryptographic calls more expensive. It compares the server's
// CPU time and allocations per call in the region that created a key, in that region's partner, and in an unpaired
// region. A second unpaired region shows the measurement's noise.
func BenchmarkPairCalls(b *testing.B) {
	pair := harness.StartRegions(b, 2, 1)
	atHome := newUser(pair)
	pairRegions(pair)
	inPartner := *atHome
	inPartner.region = pair.Layout.Regions[1]
	names := []string{"unpaired", "home", "partner", "control"}
	users := []*user{newUser(harness.StartRegions(b, 1, 1)), atHome, &inPartner, newUser(harness.StartRegions(b, 1, 1))}
	waitUntilIdle(pair)

	round := loadgen.Config{Connections: 16, Duration: 100 * time.Millisecond}
	for _, newCall := range []func(*user, int) loadgen.Call{(*user).encrypt, (*user).decrypt, (*user).generateDataKey} {
		var action string
		var loads []func() measured
		allocations := make([][]float64, len(users))
		for i, u := range users {
			call := newCall(u, smallSize)
			action = call.Action
			loads = append(loads, func() measured {
				before := countAllocations(u.regions, u.region.Nodes[0])
				result := u.load(round, call)
				made := countAllocations(u.regions, u.region.Nodes[0]) - before
				allocations[i] = append(allocations[i], made/float64(result.calls))
				return result
			})
		}
		results := alternate(loads...)
		for i, name := range names {
			b.ReportMetric(median(allocations[i]), action+"-allocs-"+name)
			if i > 0 {
				reportRatio(b, action+"-"+name+"/unpaired", cpuMicroseconds, results[i], results[0])
			}
		}
	}
}

// BenchmarkPairKeys measures `meridian region pair` for a region that has many keys and 1,000 users.
func BenchmarkPairKeys(b *testing.B) {
	for _, size := range []struct{ nodes, keys int }{{3, 1000}, {3, 10_000}, {1, 1000}, {1, 10_000}, {1, 100_000}} {
		b.Run(fmt.Sprintf("nodes=%d,keys=%d", size.nodes, size.keys), func(b *testing.B) {
			r := startFilled(b, size.nodes, size.keys)
			before := cpuOfAll(r)
			began := time.Now()
			command := pairRegions(r)
			b.ReportMetric(time.Since(began).Seconds(), "pair-s")
			b.ReportMetric((cpuOfAll(r) - before + command).Seconds(), "pair-cpu-s")
			b.ReportMetric(0, "ns/op")

			listed := harness.Must[struct{ TotalCount int }](b, r.Client(r.Layout.Regions[1]), protocol.ActionListKeys, nil)
			if listed.TotalCount != size.keys {
				b.Errorf("the partner has %d keys; want %d", listed.TotalCount, size.keys)
			}
		})
	}
}

// startFilled starts two unpaired regions. The first has the given number of keys, and 1,000 users with a policy and an
// access key each.
func startFilled(b *testing.B, nodes, keys int) *harness.Regions {
	const users = 1000
	r := harness.StartRegions(b, 2, nodes, "limits.keys=200000", "limits.key_versions=200000")
	for i := range users {
		newNamedUser(r, fmt.Sprint("application-", i)) // this also creates a KMS key for the user
	}
	c := r.Client(r.Layout.Regions[0])
	var callers errgroup.Group
	callers.SetLimit(64)
	for range keys - users {
		callers.Go(func() error {
			_, err := c.Call(b.Context(), protocol.ActionCreateKey, nil, nil)
			return err
		})
	}
	if err := callers.Wait(); err != nil {
		b.Fatal(err)
	}
	waitUntilIdle(r)
	return r
}

var idleTime = flag.Duration("pair.idle", replicate.CompareInterval, "how long BenchmarkPairIdle measures")

// BenchmarkPairIdle reports the CPU use of two idle regions, in percent of a core. It measures three set-ups at the
// same time: two unpaired regions, an empty pair, and a pair with 10,000 keys and 1,000 users. The default duration is
// long enough for each region to compare all its keys with its partner's once.
func BenchmarkPairIdle(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			filled := startFilled(b, nodes, 10_000)
			pairRegions(filled)
			empty := harness.StartRegions(b, 2, nodes)
			pairRegions(empty)
			cases := map[string]*harness.Regions{
				"filled":   filled,
				"empty":    empty,
				"unpaired": harness.StartRegions(b, 2, nodes),
			}
			waitUntilIdle(filled)
			before := map[string]time.Duration{}
			for name, r := range cases {
				before[name] = cpuOfAll(r)
			}
			time.Sleep(*idleTime)
			for name, r := range cases {
				b.ReportMetric(100*(cpuOfAll(r)-before[name]).Seconds()/idleTime.Seconds(), "%-of-a-core-"+name)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
