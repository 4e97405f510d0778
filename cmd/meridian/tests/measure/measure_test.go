//go:build measure

package measure

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// These benchmarks compare a region with something else in alternating rounds of
// one run, since only ratios mean much on a shared machine:
//
//	go test -tags measure -run '^$' -bench Region -benchtime 1x -timeout 30m ./cmd/meridian
//
// docs/reference/performance.md has the figures.
const (
	measureRounds = 7
	measureTime   = 3 * time.Second
)

// measured is what one round of load came to.
type measured struct {
	cpu   time.Duration // of the server processes, for each call
	rate  float64       // calls a second
	p50   time.Duration
	calls int64
}

// load makes calls of one action to nodes for a round, over plain HTTP.
func load(r *harness.Regions, action string, params map[string]string, connections int, nodes ...*devregion.Node) measured {
	r.T.Helper()
	return loadAs(r, loadgen.Config{Connections: connections}, action, params, nodes)
}

func loadAs(r *harness.Regions, cfg loadgen.Config, action string, params map[string]string, nodes []*devregion.Node) measured {
	r.T.Helper()
	var c loadgen.Case
	cfg.Duration = cmp.Or(cfg.Duration, measureTime)
	key := loadgen.Key{ID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret), Signature: client.V1}
	for _, n := range nodes {
		cfg.Endpoints = append(cfg.Endpoints, loadgen.Endpoint{Address: n.HTTP})
		s := loadgen.NewSigner(n.HTTP, key, loadgen.Call{Action: action, Params: params})
		if action != "UpdateKeyDescription" {
			s.Presign(int(cfg.Duration.Milliseconds()) * 30 / len(nodes))
		}
		c.Signers = append(c.Signers, s)
	}
	c.Weight = 1
	cfg.Cases, cfg.Timeout = []loadgen.Case{c}, clitest.Timeout
	before := cpu(r, nodes[0])
	result, err := loadgen.Run(r.T.Context(), cfg)
	if err != nil {
		r.T.Fatal(err)
	}
	used := cpu(r, nodes[0]) - before
	if n := result.Cases[0].Failed(); n > 0 {
		r.T.Errorf("%d calls failed: %v", n, result.Cases[0].Errors)
	}
	return measured{
		cpu:   used / time.Duration(result.Calls()),
		rate:  float64(result.Calls()) / result.Elapsed.Seconds(),
		calls: int64(result.Calls()),
		p50:   result.Cases[0].Latency.Quantile(0.5),
	}
}

// settle waits until the regions are idle. Ten seconds after its start, a node generates key pairs in advance.
func settle(r *harness.Regions) {
	r.T.Helper()
	all := func() (used time.Duration) {
		for _, region := range r.Layout.Regions {
			used += cpu(r, region.Nodes[0])
		}
		return used
	}
	const rest = 11 * time.Second // longer than the delay before the first key pair
	for limit, before := time.Now().Add(2*time.Minute), all(); ; {
		time.Sleep(rest)
		used := all() - before
		if before += used; used < rest/5 {
			return
		}
		if time.Now().After(limit) {
			r.T.Fatalf("the regions are busy: %v of CPU in %v", used, rest)
		}
	}
}

// cpu is the CPU time that all servers of a node's region have used.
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

// cpuOf is the CPU time that a process has used.
func cpuOf(t testing.TB, pid int) time.Duration {
	t.Helper()
	used, err := loadgen.ProcessCPUTime(pid)
	if err != nil {
		t.Fatal(err)
	}
	return used
}

// middle is the median of values in any order.
func middle(values []float64) float64 {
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
	return middle(ratios)
}

// BenchmarkRegionReads compares the CPU of a call to a region of one node, to all
// of three nodes, to the leader of three and to a follower, leases and all idle
// work included. A server with fewer connections sleeps more often for the same
// number of calls, so one node is also loaded with a third of them. Roaming callers ask the three in turn.
func BenchmarkRegionReads(b *testing.B) {
	lone, three := harness.StartRegions(b, 1, 1), harness.StartRegions(b, 1, 3)
	one := lone.Layout.Nodes()[0]
	all := three.Layout.Regions[0].Nodes
	leader := three.Leader(three.Layout.Regions[0])
	follower := harness.Others(three.Layout.Regions[0], leader)[0]
	params := func(r *harness.Regions) map[string]string {
		return map[string]string{"KeyId": harness.CreateKey(b, r.Client(r.Layout.Regions[0])), "Plaintext": loadgen.RandomBase64(32)}
	}
	lonely, shared := params(lone), params(three)
	settle(three)
	var cpu [6][]float64
	for round := range measureRounds + 1 {
		now := [6]measured{
			load(lone, "Encrypt", lonely, 16, one),
			load(three, "Encrypt", shared, 16, all...),
			load(three, "Encrypt", shared, 16, leader),
			load(three, "Encrypt", shared, 16, follower),
			load(lone, "Encrypt", lonely, 5, one),
			loadAs(three, loadgen.Config{Connections: 3 * 16, Roaming: true}, "Encrypt", shared, all),
		}
		if round == 0 {
			continue // warms up
		}
		for i := range now {
			cpu[i] = append(cpu[i], float64(now[i].cpu.Nanoseconds())/1e3)
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(middle(cpu[0]), "µs-one-node")
	b.ReportMetric(medianRatio(cpu[1], cpu[0]), "all-three/one")
	b.ReportMetric(medianRatio(cpu[1], cpu[4]), "all-three/one-with-5-connections")
	b.ReportMetric(medianRatio(cpu[5], cpu[0]), "roaming/one")
	b.ReportMetric(medianRatio(cpu[2], cpu[0]), "leader-of-three/one")
	b.ReportMetric(medianRatio(cpu[3], cpu[2]), "follower/leader")
}

// BenchmarkRegionWrites compares writes through HTTP, which are answered when
// they are visible on every node, with those of bare Raft: the rate of 64 callers,
// and the median time of one alone.
func BenchmarkRegionWrites(b *testing.B) {
	r := harness.StartRegions(b, 1, 3)
	region := r.Layout.Regions[0]
	bare := startBareRaft(b)
	description := map[string]string{"KeyId": harness.CreateKey(b, r.Client(region)), "Description": loadgen.RandomBase64(100)}
	var rate, bareRate, alone, bareAlone []float64
	for round := range measureRounds + 1 {
		var values [4]float64
		values[0] = load(r, "UpdateKeyDescription", description, 64, region.Nodes...).rate
		values[1] = bare.load(b, 64, measureTime)
		values[2] = float64(load(r, "UpdateKeyDescription", description, 1, r.Leader(region)).p50.Microseconds())
		values[3] = float64(bare.alone(b, measureTime).Microseconds())
		if round == 0 {
			continue // warms up
		}
		rate, bareRate = append(rate, values[0]), append(bareRate, values[1])
		alone, bareAlone = append(alone, values[2]), append(bareAlone, values[3])
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(middle(rate), "writes/s")
	b.ReportMetric(middle(bareRate), "bare-writes/s")
	b.ReportMetric(medianRatio(rate, bareRate), "writes/bare")
	b.ReportMetric(middle(alone), "µs-alone")
	b.ReportMetric(middle(bareAlone), "bare-µs-alone")
	b.ReportMetric(medianRatio(alone, bareAlone), "alone/bare")
}

// alone is the median time of writes one after the other.
func (r *bareRaft) alone(b *testing.B, d time.Duration) time.Duration {
	b.Helper()
	var all loadgen.Histogram
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		if err := r.write(); err != nil {
			b.Fatal(err)
		}
		all.Record(time.Since(began))
	}
	return all.Quantile(0.5)
}

// BenchmarkRegionIdle reports the CPU of three nodes that nobody asks, in percent
// of a core.
func BenchmarkRegionIdle(b *testing.B) {
	r := harness.StartRegions(b, 1, 3)
	settle(r)
	const look = 30 * time.Second
	before := cpu(r, r.Layout.Nodes()[0])
	time.Sleep(look)
	used := cpu(r, r.Layout.Nodes()[0]) - before
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(100*used.Seconds()/look.Seconds(), "%-of-a-core")
}

// BenchmarkRegionTrail compares the CPU of a call to a node that writes its audit trail, packing and checkpoints included, with that
// of one to a node that does not; and the median time of a caller who is alone.
func BenchmarkRegionTrail(b *testing.B) {
	nodes := [2]*harness.Regions{harness.StartRegions(b, 1, 1, "audit.trail=off"), harness.StartRegions(b, 1, 1)}
	keys := [2]string{harness.CreateKey(b, nodes[0].Client(nodes[0].Layout.Regions[0])), harness.CreateKey(b, nodes[1].Client(nodes[1].Layout.Regions[0]))}
	settle(nodes[1])
	round := func(i, connections int, context string) measured {
		call := map[string]string{"KeyId": keys[i], "Plaintext": loadgen.RandomBase64(32), "EncryptionContext": context}
		return loadAs(nodes[i], loadgen.Config{Connections: connections, Duration: 300 * time.Millisecond}, "Encrypt", call, nodes[i].Layout.Nodes())
	}
	used := func(i int) float64 { return float64(cpu(nodes[i], nodes[i].Layout.Nodes()[0]).Microseconds()) }
	for name, context := range map[string]string{"plain": "", "context": `{"app":"pay","customer":"42"}`} {
		// All CPU counts, also that between the rounds: files are packed behind the calls.
		before, made := [2]float64{used(0), used(1)}, [2]float64{}
		for n := range 120 {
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
	b.ReportMetric(middle(alone[0]), "µs-alone-off")
	b.ReportMetric(middle(alone[1]), "µs-alone-on")
}
