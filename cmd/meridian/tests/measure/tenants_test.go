//go:build measure

package measure

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest"
)

// BenchmarkTenants measures a pair of regions that has a key for each tenant. Each sub-benchmark starts from a copy of
// a saved state, which is built first if -tenants.dir lacks it. They can therefore run separately:
//
//	go test -tags measure -run '^$' -bench Tenants/SignUps -benchtime 1x -timeout 0 ./cmd/meridian/tests/measure \
//		-tenants.keys 1000000 -tenants.dir /var/tmp/tenants
func BenchmarkTenants(b *testing.B) {
	states := tenantStates{dir: *tenantDir}
	if states.dir == "" {
		states.dir = b.TempDir()
	}
	if err := os.MkdirAll(states.dir, 0o700); err != nil {
		b.Fatal(err)
	}
	for _, row := range []struct {
		name    string
		measure func(b *testing.B, states tenantStates, keys int)
	}{
		{"Pair", measurePairing},
		{"SignUps", measureSignUps},
		{"Calls", measureTenantCalls},
		{"Commands", measureTenantCommands},
		{"Rotations", measureRotations},
		{"Rejoin", measureRejoin},
		{"Handover", measureHandover},
		{"Users", measureManyUsers},
	} {
		b.Run(row.name, func(b *testing.B) {
			b.ReportMetric(0, "ns/op")
			row.measure(b, states, *tenantKeys)
		})
	}
}

// reportGrowth reports a command's cost in a region with the full number of keys. It also reports the ratio of that
// cost to the cost in a region with a tenth as many keys.
func reportGrowth(b *testing.B, name string, all, tenth commandCost) {
	b.ReportMetric(all.took.Seconds(), name+"-s")
	b.ReportMetric(all.took.Seconds()/tenth.took.Seconds(), name+"-time/tenth")
	b.ReportMetric(all.cpu.Seconds()/tenth.cpu.Seconds(), name+"-cpu/tenth")
	b.ReportMetric(float64(all.nodeMemory)/1e6, name+"-node-MB")
	b.Logf("%s: %+v; with a tenth of the keys: %+v", name, all, tenth)
}

func measurePairing(b *testing.B, states tenantStates, keys int) {
	pair := func(keys int) commandCost {
		t := states.unpaired(b, keys).run()
		cost := t.command(t.home, "", "region", "pair", t.RegionsFile())
		t.requireKeys(t.partner)
		t.Stop(t.Layout.Nodes()...)
		states.save(t, "paired")
		return cost
	}
	tenth := pair(keys / 10)
	reportGrowth(b, "pair", pair(keys), tenth)
}

// loseHome kills the region that owns the pair's keys (their home region), and has its partner take over the ownership.
// It then restarts the killed region, lets it rejoin the pair, and stops both. It returns the costs of `region
// takeover` and `region rejoin`.
func (t *tenants) loseHome() (takeover, rejoin commandCost) {
	lost := t.home.Nodes[0]
	t.Kill(lost)
	delete(t.Running, lost)
	takeover = t.command(t.partner, "", "region", "takeover", "--lost", t.home.ID, "--yes", "--reason", "benchmark")
	t.start(lost)
	rejoin = t.command(t.partner, "", "region", "rejoin", t.RegionsFile(), "--yes", "--reason", "benchmark")
	t.requireKeys(t.home)
	t.Stop(t.Layout.Nodes()...)
	return takeover, rejoin
}

func measureRejoin(b *testing.B, states tenantStates, keys int) {
	takeoverTenth, rejoinTenth := states.paired(b, keys/10).run().loseHome()
	takeover, rejoin := states.paired(b, keys).run().loseHome()
	reportGrowth(b, "takeover", takeover, takeoverTenth)
	reportGrowth(b, "rejoin", rejoin, rejoinTenth)
}

// measureHandover moves control of all keys to the partner region with `region handover`, and then back. It compares
// the mean CPU time of such a planned handover with that of the emergency path on the same nodes: `region takeover`
// followed by `region rejoin`.
func measureHandover(b *testing.B, states tenantStates, keys int) {
	var costs []float64
	for _, keys := range []int{keys / 10, keys} {
		t := states.paired(b, keys).run()
		var cost, pause time.Duration
		for _, to := range []string{t.partner.ID, t.home.ID} {
			cost += t.command(t.home, "", "region", "handover", "--to", to, "--yes", "--reason", "benchmark").cpu / 2
			h := t.nodeStatus(t.home).Pair.Handover
			if h.Moved < keys {
				b.Fatalf("the handover has moved %d objects, want all %d keys", h.Moved, keys)
			}
			pause = max(pause, h.Duration)
		}
		takeover, rejoin := t.loseHome()
		b.ReportMetric(cost.Seconds()/(takeover.cpu+rejoin.cpu).Seconds(), fmt.Sprint("cpu/takeover+rejoin-", keys))
		b.ReportMetric(cost.Seconds(), fmt.Sprint("cpu-s-", keys))
		b.ReportMetric(pause.Seconds(), fmt.Sprint("pause-s-", keys))
		costs = append(costs, cost.Seconds())
	}
	b.ReportMetric(costs[1]/costs[0], "cpu/tenth")
}

// measureSignUps creates one key a second, as when new tenants sign up. It reports the CPU use of the busier node in
// percent of a core, over one whole backup cycle: from the end of one backup to the end of the next.
func measureSignUps(b *testing.B, states tenantStates, keys int) {
	t := states.paired(b, keys).run()
	c := t.Client(t.home)
	type backupEnd struct {
		file string
		at   time.Time
		cpu  time.Duration
	}
	ends := make([][]backupEnd, len(t.Layout.Regions))
	var memory int64
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	// Wait until each region has reported three backups. The first came with the saved state that the region started
	// from, and its end time is unknown. So the measured backup cycle runs from the second to the third.
	for tenant := keys; len(ends[0]) < 3 || len(ends[1]) < 3; tenant++ {
		<-ticker.C
		if _, err := t.createKey(c, tenant); err != nil {
			b.Fatal(err)
		}
		memory = max(memory, t.nodeMemory())
		for i, region := range t.Layout.Regions {
			file := t.nodeStatus(region).Backups.Newest.File
			if len(ends[i]) == 0 || ends[i][len(ends[i])-1].file != file {
				ends[i] = append(ends[i], backupEnd{file, time.Now(), cpu(t.Regions, region.Nodes[0])})
			}
		}
	}
	var share float64
	for _, e := range ends {
		share = max(share, (e[2].cpu-e[1].cpu).Seconds()/e[2].at.Sub(e[1].at).Seconds())
	}
	b.ReportMetric(100*share, "%-of-a-core")
	b.ReportMetric(ends[0][2].at.Sub(ends[0][1].at).Seconds(), "s-between-backups")
	b.ReportMetric(float64(t.nodeStatus(t.home).Backups.Newest.Bytes)/1e6, "backup-MB")
	b.ReportMetric(float64(memory)/1e6, "node-MB")
}

// measureTenantCalls measures the CPU time per Encrypt and per CreateKey in a pair of regions with the given number of
// keys. It compares that with a pair that has 10,000 keys. Backups are postponed, because a backup would distort any
// round of measurement that it overlapped. The function measureSignUps measures the cost of backups.
func measureTenantCalls(b *testing.B, states tenantStates, keys int) {
	var encrypts, creates []func() measured
	for _, keys := range []int{keys, 10_000} {
		t := states.paired(b, keys)
		t.Launcher.Args = append(t.Launcher.Args, "--set", "backups.max_delay=24h", "--set", "backups.every=8760h")
		c := t.run().Client(t.home)
		round := func(calls int, call func(int) error) func() measured {
			return func() measured {
				before := t.cpu()
				t.concurrently(calls, call)
				return measured{cpu: (t.cpu() - before) / time.Duration(calls)}
			}
		}
		encrypts = append(encrypts, round(5000, func(int) error { return t.encrypt(c, rand.IntN(keys)) }))
		creates = append(creates, round(200, func(i int) error {
			_, err := t.createKey(c, keys+i)
			return err
		}))
	}
	results := alternate(encrypts...)
	reportRatio(b, "Encrypt/10000", cpuMicroseconds, results[0], results[1])
	results = alternate(creates...)
	reportRatio(b, "CreateKey/10000", cpuMicroseconds, results[0], results[1])
}

// measureTenantCommands reports the time and memory of `key list` and `alias list`. It also compares the CPU time of
// `policy put` with a baseline: a search that has to read every key's record, because no key matches.
func measureTenantCommands(b *testing.B, states tenantStates, keys int) {
	t := states.paired(b, keys).run()
	c := t.Client(t.home)
	var puts, scans []float64
	var added string
	for _, action := range []string{"GenerateDataKey", "DescribeKey", "ListKeyVersions"} {
		before := t.cpu()
		harness.MustMeridian[struct{}](b, c, protocol.ActionSearchKeys, map[string]string{"Description": "absent"})
		scans = append(scans, (t.cpu() - before).Seconds())
		// Each round only adds a permission, so the command needs no --yes, which would skip its check.
		added += `,"kms:` + action + `"`
		put := t.command(t.home, fmt.Sprintf(tenantPolicy, added), "policy", "put", "use")
		puts = append(puts, put.cpu.Seconds())
	}
	b.ReportMetric(median(puts), "policy-put-cpu-s")
	b.ReportMetric(medianRatio(puts, scans), "policy-put/scan")
	for _, noun := range []string{"key", "alias"} {
		list := t.command(t.home, "", noun, "list", "--output", "json")
		if list.outputLines < keys {
			b.Errorf("%s list printed %d lines for %d keys", noun, list.outputLines, keys)
		}
		b.ReportMetric(list.took.Seconds(), noun+"-list-s")
		b.ReportMetric(float64(list.ownMemory)/1e6, noun+"-list-MB")
	}
}

// measureRotations makes the automatic rotation of up to 100,000 keys due at the same moment. It reports how long the
// paired regions take until all new key versions are primary. It also reports the p99 of Encrypt, at 200 calls a
// second, during and after the rotations.
func measureRotations(b *testing.B, states tenantStates, keys int) {
	due := min(keys, 100_000)
	t := states.paired(b, keys)
	node := t.home.Nodes[0]
	if err := storetest.MakeRotationsDue(filepath.Join(node.DataDir, "state.db"), due); err != nil {
		b.Fatal(err)
	}
	t.start(t.Layout.Nodes()...)
	c := t.Client(t.home)
	var memory int64
	p99Until := func(isDone func() bool) (ms float64) {
		var latency loadgen.Histogram
		ticker := time.NewTicker(5 * time.Millisecond)
		defer ticker.Stop()
		for calls := 1; calls%200 != 0 || !isDone(); calls++ {
			<-ticker.C
			began := time.Now()
			if err := t.encrypt(c, rand.IntN(keys)); err != nil {
				b.Fatal(err)
			}
			latency.Record(time.Since(began))
		}
		return latency.Quantile(0.99).Seconds() * 1e3
	}
	began := time.Now()
	during := p99Until(func() bool {
		memory = max(memory, t.nodeMemory())
		hasAllVersions := metricOf(t.Regions, node, "meridian_cluster_key_versions") == float64(keys+due)
		replication := t.nodeStatus(t.home).Replication
		return hasAllVersions && (replication == nil || replication.Pending == 0) &&
			metricOf(t.Regions, t.partner.Nodes[0], "meridian_cluster_key_versions") == float64(keys+due)
	})
	ended := time.Now()
	after := p99Until(func() bool { return time.Since(ended) > 20*time.Second })
	b.ReportMetric(ended.Sub(began).Seconds(), "s")
	b.ReportMetric(during, "p99-ms-during")
	b.ReportMetric(after, "p99-ms-after")
	b.ReportMetric(float64(memory)/1e6, "node-MB")
}

// measureManyUsers runs the commands that read all users, in a region with 20,000 users and few keys.
func measureManyUsers(b *testing.B, states tenantStates, _ int) {
	const users = 20_000
	const keys = 100
	limit := fmt.Sprint("limits.users=", users)
	if !states.has(b, keys, "users") {
		t := states.prepare(b, keys, "", limit).run()
		t.addUsers(users)
		t.addKeys()
		states.save(t, "users")
	}
	t := states.prepare(b, keys, "users", limit).run()
	var memory int64
	run := func(name string, region *devregion.Region, stdin string, args ...string) commandCost {
		cost := t.command(region, stdin, args...)
		b.ReportMetric(cost.took.Seconds(), name+"-s")
		memory = max(memory, cost.nodeMemory)
		return cost
	}
	const yes, reason = "--yes", "--reason=benchmark"
	run("pair", t.home, "", "region", "pair", t.RegionsFile())
	if list := run("user-list", t.partner, "", "user", "list", "--quiet"); list.outputLines != users {
		b.Errorf("the partner lists %d users; want %d", list.outputLines, users)
	}
	run("policy-put", t.home, fmt.Sprintf(tenantPolicy, `,"kms:GenerateDataKey"`), "policy", "put", "use", yes, reason)
	run("user-disable", t.home, "", "user", "disable", "u7", yes, reason)
	run("key-disable", t.home, "", "key", "disable", tenantAlias(7), yes, reason)
	run("takeover", t.partner, "", "region", "takeover", "--lost", t.home.ID, yes, reason)
	run("rejoin", t.partner, "", "region", "rejoin", t.RegionsFile(), yes, reason)
	b.ReportMetric(float64(memory)/1e6, "node-MB")
}
