//go:build measure

package measure

import (
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// These benchmarks compare a region with a baseline in alternating rounds, because only ratios are meaningful on a
// shared machine:
//
//	go test -tags measure -run '^$' -bench Region -benchtime 1x -timeout 30m ./cmd/meridian/tests/measure
//
// docs/reference/performance.md has the figures.
const (
	measureRounds = 7
	measureTime   = 3 * time.Second
)

// measured is the result of one round of load.
type measured struct {
	cpu   time.Duration // the servers' CPU time per call
	rate  float64       // calls a second
	p50   time.Duration
	p99   time.Duration
	calls int64
}

// rootKey is the access key of a test region's root user.
var rootKey = loadgen.Key{
	ID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret), Signature: client.V1,
}

// loadAs runs one round of load: it calls one action on the given nodes, over plain HTTP and signed with the given
// access key.
func loadAs(
	r *harness.Regions, key loadgen.Key, cfg loadgen.Config, call loadgen.Call, nodes []*devregion.Node,
) measured {
	r.T.Helper()
	var c loadgen.Case
	for _, n := range nodes {
		cfg.Endpoints = append(cfg.Endpoints, loadgen.Endpoint{Address: n.HTTP})
		s := loadgen.NewSigner(n.HTTP, key, call)
		if call.Action != protocol.ActionUpdateKeyDescription {
			s.Presign(int(cfg.Duration.Milliseconds()) * presignedPerMillisecond / len(nodes))
		}
		c.Signers = append(c.Signers, s)
	}
	return runRound(r.T, cfg, c, func() time.Duration { return cpu(r, nodes[0]) })
}

// presignedPerMillisecond is how many requests are signed in advance for each millisecond of a round. It is about the
// highest rate of calls that a round reaches.
const presignedPerMillisecond = 30

// runRound makes the calls of one case. serverCPU returns the CPU time that the servers have used so far.
func runRound(t testing.TB, cfg loadgen.Config, c loadgen.Case, serverCPU func() time.Duration) measured {
	t.Helper()
	c.Weight = 1
	cfg.Cases = []loadgen.Case{c}
	cfg.Timeout = clitest.Timeout
	before := serverCPU()
	result, err := loadgen.Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	used := serverCPU() - before
	if n := result.Cases[0].Failed(); n > 0 {
		t.Errorf("%d calls failed: %v; want 0", n, result.Cases[0].Errors)
	}
	return measured{
		cpu:   used / time.Duration(result.Calls()),
		rate:  float64(result.Calls()) / result.Elapsed.Seconds(),
		calls: int64(result.Calls()),
		p50:   result.Cases[0].Latency.Quantile(0.5),
		p99:   result.Cases[0].Latency.Quantile(0.99),
	}
}

// waitUntilIdle waits until all servers together use less than a fifth of a core for two seconds.
func waitUntilIdle(r *harness.Regions) {
	r.T.Helper()
	waitUntilIdleWithin(r, 2*time.Minute)
}

func waitUntilIdleWithin(r *harness.Regions, timeout time.Duration) {
	r.T.Helper()
	const rest = 2 * time.Second
	for limit, before := time.Now().Add(timeout), cpuOfAll(r); ; {
		time.Sleep(rest)
		used := cpuOfAll(r) - before
		before += used
		if used < rest/5 {
			return
		}
		if time.Now().After(limit) {
			r.T.Fatalf("the regions are busy: %v of CPU in %v", used, rest)
		}
	}
}

// cpu returns the CPU time that all running servers of a node's region have used so far.
func cpu(r *harness.Regions, n *devregion.Node) time.Duration {
	r.T.Helper()
	var used time.Duration
	for node, p := range r.Running {
		if node.Region == n.Region {
			used += cpuOf(r.T, p.PID())
		}
	}
	return used
}

// cpuOfAll returns the CPU time that the servers of all regions have used.
func cpuOfAll(r *harness.Regions) (used time.Duration) {
	for _, region := range r.Layout.Regions {
		used += cpu(r, region.Nodes[0])
	}
	return used
}

// cpuOf is the CPU time that a process has used.
func cpuOf(t testing.TB, pid int) time.Duration {
	t.Helper()
	used, err := loadgen.ProcessCPUTime(pid)
	if err != nil {
		t.Fatal(err)
	}
	return used
}

// median returns the median of values.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// medianRatio is the median of a/b, round by round.
func medianRatio(a, b []float64) float64 {
	var ratios []float64
	for i := range a {
		ratios = append(ratios, a[i]/b[i])
	}
	return median(ratios)
}

// BenchmarkRegionIdle reports the CPU of three idle nodes, in percent of a core.
func BenchmarkRegionIdle(b *testing.B) {
	r := harness.StartRegions(b, 1, 3)
	waitUntilIdle(r)
	const look = 30 * time.Second
	before := cpu(r, r.Layout.Nodes()[0])
	time.Sleep(look)
	used := cpu(r, r.Layout.Nodes()[0]) - before
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(100*used.Seconds()/look.Seconds(), "%-of-a-core")
}

// BenchmarkRegionTrail compares the CPU of a call with and without the audit log, including compression and
// checkpoints. It also reports the median latency of a single caller in both cases.
func BenchmarkRegionTrail(b *testing.B) {
	nodes := [2]*harness.Regions{harness.StartRegions(b, 1, 1, "audit.trail=off"), harness.StartRegions(b, 1, 1)}
	users := [2]*user{newUser(nodes[0]), newUser(nodes[1])}
	waitUntilIdle(nodes[1])
	round := func(i, connections int, context string) measured {
		call := users[i].encrypt(smallSize)
		call.Params["EncryptionContext"] = context
		return users[i].load(loadgen.Config{Connections: connections, Duration: 300 * time.Millisecond}, call)
	}
	used := func(i int) float64 { return float64(cpu(nodes[i], nodes[i].Layout.Nodes()[0]).Microseconds()) }
	for name, context := range map[string]string{"plain": "", "context": `{"app":"pay","customer":"42"}`} {
		// Count the CPU between rounds too, because audit files are compressed in the background.
		before := [2]float64{used(0), used(1)}
		made := [2]float64{}
		for n := range 120 {
			// Alternate between the two nodes in the order 0, 1, 1, 0, so that a drift in the machine's speed favors
			// neither.
			i := (n + 1) / 2 % 2
			made[i] += float64(round(i, 16, context).calls)
		}
		off, on := (used(0)-before[0])/made[0], (used(1)-before[1])/made[1]
		b.ReportMetric(off, name+"-µs-off")
		b.ReportMetric(on/off, name+"-on/off")
	}
	var alone [2][]float64
	for n := range 30 {
		alone[n%2] = append(alone[n%2], float64(round(n%2, 1, "").p50.Nanoseconds())/1e3)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(alone[0]), "µs-alone-off")
	b.ReportMetric(median(alone[1]), "µs-alone-on")
}
