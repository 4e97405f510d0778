//go:build measure

package measure

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

func startLinked(b *testing.B, nodes int, set ...string) (r *harness.Regions, primary, replica *devregion.Region) {
	r = harness.StartRegions(b, 2, nodes, set...)
	primary = r.Layout.Regions[0]
	replica = r.Layout.Regions[1]
	r.Link(r.DirectRoute(primary), r.DirectRoute(replica))
	return r, primary, replica
}

func createReplicatedKey(b *testing.B, c *client.Client, to *devregion.Region) string {
	id := harness.CreateKey(b, c)
	harness.MustMeridian[struct{}](b, c, protocol.ActionReplicateKey, map[string]string{"KeyId": id, "Region": to.ID})
	return id
}

// BenchmarkReplicaCalls checks whether a replica of another region's key costs more to use than an ordinary key. It
// compares a node's CPU time and allocations per Encrypt and Decrypt, in alternating rounds. The replica decrypts a
// ciphertext from the other region. A second ordinary key shows the measurement's noise.
func BenchmarkReplicaCalls(b *testing.B) {
	r, primary, replica := startLinked(b, 1)
	node := replica.Nodes[0]
	local := r.Client(replica)
	remote := r.Client(primary)
	keys := [3]string{harness.CreateKey(b, local), createReplicatedKey(b, remote, replica), harness.CreateKey(b, local)}
	var encrypt, decrypt [3]map[string]string
	for i, c := range []*client.Client{local, remote, local} {
		encrypt[i] = map[string]string{"KeyId": keys[i], "Plaintext": loadgen.RandomBase64(32)}
		blob := harness.Must[harness.CryptResponse](b, c, "Encrypt", encrypt[i]).CiphertextBlob
		decrypt[i] = map[string]string{"CiphertextBlob": blob}
	}
	waitUntilIdle(r)
	round := loadgen.Config{Connections: 16, Duration: 200 * time.Millisecond}
	for action, params := range map[string][3]map[string]string{"Encrypt": encrypt, "Decrypt": decrypt} {
		var cpu, allocations [3][]float64
		for n := range 45 {
			for offset := range params {
				i := (n + offset) % len(params)
				before := countAllocations(r, node)
				result := loadAs(r, rootKey, round, loadgen.Call{Action: action, Params: params[i]}, replica.Nodes)
				cpu[i] = append(cpu[i], float64(result.cpu.Nanoseconds())/1e3)
				allocations[i] = append(allocations[i], (countAllocations(r, node)-before)/float64(result.calls))
			}
		}
		b.ReportMetric(median(cpu[0]), action+"-µs-ordinary")
		b.ReportMetric(medianRatio(cpu[1], cpu[0]), action+"-replica/ordinary")
		b.ReportMetric(medianRatio(cpu[2], cpu[0]), action+"-ordinary/ordinary")
		b.ReportMetric(median(allocations[0]), action+"-allocs-ordinary")
		b.ReportMetric(median(allocations[1]), action+"-allocs-replica")
	}
	b.ReportMetric(0, "ns/op")
}

// countAllocations returns the number of heap allocations since a node's start.
func countAllocations(r *harness.Regions, n *devregion.Node) float64 {
	r.T.Helper()
	return metricOf(r, n, "go_memstats_mallocs_total")
}

// metricOf returns the value of a node's metric without labels.
func metricOf(r *harness.Regions, n *devregion.Node, name string) float64 {
	r.T.Helper()
	_, metrics := r.Get(n, "/metrics")
	_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
	value, _, _ := strings.Cut(rest, "\n")
	count, err := strconv.ParseFloat(value, 64)
	if err != nil {
		r.T.Fatal(err)
	}
	return count
}

// BenchmarkReplicaDisable times DisableKey with Scope=all, which also disables the key's replica in a second region. It
// compares that time with two local writes plus two round trips. Both regions have three nodes, and a proxy adds 0 or
// 100 ms to each round trip between them.
func BenchmarkReplicaDisable(b *testing.B) {
	for _, delay := range []time.Duration{0, 100 * time.Millisecond} {
		b.Run(fmt.Sprint("delay=", delay), func(b *testing.B) { measureDisable(b, delay) })
	}
}

// delayBy returns a filter that adds a delay to each round trip.
func delayBy(delay time.Duration) harness.Filter {
	return func(ctx context.Context, _ harness.Message) bool {
		return delay == 0 || wait.Sleep(ctx, delay/2, nil) == nil
	}
}

// linkThroughProxies links two regions, and returns a client that calls the second one through its proxies.
func linkThroughProxies(r *harness.Regions, filter harness.Filter) *client.Client {
	route := r.ProxyRoute(r.Layout.Regions[1], filter)
	r.Link(r.ProxyRoute(r.Layout.Regions[0], filter), route)
	remote, err := client.New(client.Config{
		Endpoints: route.Endpoints, CA: route.CA,
		AccessKeyID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret),
	})
	if err != nil {
		r.T.Fatal(err)
	}
	r.T.Cleanup(remote.Close)
	return remote
}

func measureDisable(b *testing.B, delay time.Duration) {
	r := harness.StartRegions(b, 2, 3)
	primary := r.Layout.Regions[0]
	replica := r.Layout.Regions[1]
	remote := linkThroughProxies(r, delayBy(delay))
	c := r.Client(primary)
	ordinary := map[string]string{"KeyId": harness.CreateKey(b, c)}
	everywhere := map[string]string{"KeyId": createReplicatedKey(b, c, replica), "Scope": "all"}
	waitUntilIdle(r)

	timed := func(c *client.Client, action string, params map[string]string) float64 {
		began := time.Now()
		response := harness.Must[harness.OrderResponse](b, c, action, params)
		took := time.Since(began)
		if params["Scope"] == "all" && response.Result(replica) != protocol.OrderDone {
			b.Fatalf("%s returned %+v; want the replica to have applied the change", action, response)
		}
		return took.Seconds() * 1e3
	}
	var writes, trips, orders, limits []float64
	for range 101 {
		write := timed(c, "DisableKey", ordinary)
		trip := timed(remote, protocol.ActionDescribeRegions, nil)
		orders = append(orders, timed(c, "DisableKey", everywhere))
		writes = append(writes, write)
		trips = append(trips, trip)
		limits = append(limits, 2*write+2*trip)
		timed(c, "EnableKey", everywhere)
		timed(c, "EnableKey", ordinary)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(writes), "ms-write")
	b.ReportMetric(median(trips), "ms-round-trip")
	b.ReportMetric(median(orders), "ms-everywhere")
	b.ReportMetric(medianRatio(orders, limits), "everywhere/limit")
}

// BenchmarkReplicaKeys replicates many keys with 64 callers, and then measures the CPU of the idle regions. It measures
// for replicate.CompareInterval, which includes one full comparison of the keys by each region. Two linked regions
// without keys are measured at the same time.
func BenchmarkReplicaKeys(b *testing.B) {
	for _, size := range []struct{ nodes, keys int }{{1, 10_000}, {3, 10_000}, {1, 100_000}} {
		name := fmt.Sprintf("nodes=%d,keys=%d", size.nodes, size.keys)
		b.Run(name, func(b *testing.B) { measureManyReplicas(b, size.nodes, size.keys) })
	}
}

func measureManyReplicas(b *testing.B, nodes, keys int) {
	r, primary, replica := startLinked(b, nodes, "limits.keys=200000", "limits.key_versions=200000")
	waitUntilIdle(r)
	c := r.Client(primary)
	ids := make([]string, keys)
	forEachKey := func(name string, call func(i int) error) {
		var callers errgroup.Group
		callers.SetLimit(64)
		before := cpu(r, primary.Nodes[0]) + cpu(r, replica.Nodes[0])
		began := time.Now()
		for i := range ids {
			callers.Go(func() error { return call(i) })
		}
		if err := callers.Wait(); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(began).Seconds(), name+"-s")
		b.ReportMetric((cpu(r, primary.Nodes[0]) + cpu(r, replica.Nodes[0]) - before).Seconds(), name+"-cpu-s")
	}
	forEachKey("create", func(i int) error {
		var created harness.KeyResponse
		_, err := c.Call(b.Context(), "CreateKey", nil, &created)
		ids[i] = created.KeyMetadata.KeyId
		return err
	})
	forEachKey("replicate", func(i int) error {
		params := map[string]string{"KeyId": ids[i], "Region": replica.ID}
		_, err := c.CallMeridian(b.Context(), protocol.ActionReplicateKey, params, nil)
		return err
	})

	empty, emptyPrimary, _ := startLinked(b, nodes)
	waitUntilIdle(r)
	waitUntilIdle(empty)
	used := func() map[string]time.Duration {
		return map[string]time.Duration{
			"primary": cpu(r, primary.Nodes[0]),
			"replica": cpu(r, replica.Nodes[0]),
			"empty":   cpu(empty, emptyPrimary.Nodes[0]),
		}
	}
	before := used()
	time.Sleep(replicate.CompareInterval)
	for name, after := range used() {
		b.ReportMetric(100*(after-before[name]).Seconds()/replicate.CompareInterval.Seconds(), "idle-%-"+name)
	}
	b.ReportMetric(0, "ns/op")
}
