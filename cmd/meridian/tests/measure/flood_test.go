//go:build measure

package measure

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
)

// These tests check that a flood cannot keep a real server from serving other callers, or exhaust its memory.
//
//	go test -tags measure -run '^TestFlood' -v ./cmd/meridian/tests/measure [-args -floods.time 20s]

// runInShortModeIf skips the test under -short, unless its second argument is true.
func runInShortModeIf(t *testing.T, included bool) {
	if testing.Short() && !included {
		t.Skip("not in the short form")
	}
}

// Well-behaved callers are served while 2,000 connections without an access key flood the API port. In each subtest,
// those connections stay idle, send their requests slowly, or never read the responses.
func TestFloodWithoutKey(t *testing.T) {
	for _, n := range attacks() {
		t.Run(n.name, func(t *testing.T) {
			runInShortModeIf(t, slices.Contains([]string{"slow heads", "slow bodies", "unread answers", "h2 idle"}, n.name))
			startFlooded(t, 1, highConnectionLimit).wantServedDuringAttack(n)
		})
	}
}

// Well-behaved callers are served during a flood even if all connections arrive through one proxy, which passes on each
// client's address in a PROXY header. The table maps each attack to the connection limit that the node runs with.
func TestFloodBehindProxy(t *testing.T) {
	for name, limit := range map[string]string{
		"idle":              "limits.connections=1024",
		"slow bodies":       highConnectionLimit,
		"h2 unread answers": highConnectionLimit,
	} {
		t.Run(name, func(t *testing.T) {
			runInShortModeIf(t, name == "idle")
			f := startFlooded(t, 1, limit, "listen.api.proxies=["+proxyAddress+"/32]")
			f.proxied = true
			f.wantServedDuringAttack(attackNamed(name))
		})
	}
}

// With only 1,024 file descriptors and floods on all its ports, a node still serves, and warns about the low limit.
func TestFloodWithFewFiles(t *testing.T) {
	f := layOutFlooded(t, 1, highConnectionLimit)
	script := filepath.Join(t.TempDir(), "limited")
	f.check(os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nulimit -n 1024 && exec '%s' \"$@\"\n", f.Launcher.Binary), 0o700))
	f.Launcher.Binary = script
	// An empty attack{} opens TCP connections and leaves them idle.
	f.open().startAttack(attack{}, f.node.Cluster, 500)
	f.startAttack(attack{}, f.node.Ops, 500)
	f.wantServedDuringAttack(attackNamed("idle"))
	if !slices.Contains(harness.LogEvents(t, f.node), "few_files") {
		t.Error("the log has no few_files event")
	}
}

// wantServedDuringAttack floods the API port, and checks that well-behaved callers are served and that
// the node recovers.
func (f *flooded) wantServedDuringAttack(n attack) {
	var stop func()
	f.wantServedDuring(func() {
		stop = f.startAttack(n, f.node.API, floodSize)
		f.await("the flood has reached full strength", func() bool {
			return f.metric("connections_refused_total") > 0 || f.metric("request_memory_bytes") > protocol.DefaultRequestMemory/2 ||
				n.light && f.metric("connections") >= floodSize*3/4
		})
	}, apiCall{action: "CreateKey"})
	stop()
	f.awaitRelease()
}

// awaitRelease waits until the node has released a flood's connections and memory. It allows for the few connections
// that well-behaved callers keep open.
func (f *flooded) awaitRelease() {
	f.await("the flood's connections and memory are released", func() bool {
		return f.metric("connections") < 10 && f.metric("request_memory_bytes") == 0
	})
}

// While idle connections flood every node's cluster port, a restarted follower rejoins and serves reads and writes.
func TestFloodOfClusterPort(t *testing.T) {
	f := startFlooded(t, 3)
	for _, n := range f.region.Nodes {
		f.startAttack(attack{}, n.Cluster, floodSize/2)
	}
	f.Stop(f.node)
	began := time.Now()
	f.Start(f.node)
	f.capMemory(f.Running[f.node])
	f.WaitReady(f.node)
	t.Log("ready after", time.Since(began))
	f.wantServedDuring(func() {}, apiCall{action: "CreateKey"})
}

// During a flood of the ops port, both /readyz and the API keep responding.
func TestFloodOfOpsPort(t *testing.T) {
	for _, n := range []attack{
		{name: "idle"},
		{name: "slow bodies", first: []byte("GET /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 9999\r\n\r\n"), drip: []byte("a")},
		{name: "unread answers", first: []byte(strings.Repeat("GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", 30)),
			drip: []byte("\n"), neverReads: true},
	} {
		t.Run(n.name, func(t *testing.T) {
			runInShortModeIf(t, n.neverReads)
			f := startFlooded(t, 1)
			f.wantServedDuring(func() {
				f.startAttack(n, f.node.Ops, floodSize)
				repeatInBackground(t, 1, 20*time.Millisecond, func(context.Context) {
					http.DefaultClient.CloseIdleConnections()
					if status, body := harness.TryGet(f.node.OpsURL() + "/readyz"); status != http.StatusOK {
						t.Errorf("/readyz: %d %s; want 200", status, body)
					}
				})
			})
		})
	}
}

// While 1,000 callers flood a node with one access key, the calls of another access key do not fail. A subtest is named
// after the kind of request in the flood and the number of nodes in the region.
func TestFloodOfOneKey(t *testing.T) {
	run := func(name string, nodes int) {
		t.Run(fmt.Sprint(name, " at ", nodes), func(t *testing.T) {
			// Short mode skips the cases with three nodes. Sharing CPUs with the flood can make those nodes lose their read
			// leases.
			runInShortModeIf(t, nodes == 1)
			f := startFlooded(t, nodes, highConnectionLimit)
			flood, other := f.floodRequests(name)
			var calls *callCounts
			var stop func()
			f.wantServedDuring(func() { calls, stop = f.startAuthenticatedFlood(flood, floodSize/2) }, other)
			stop()
			t.Log("the flood's calls:", calls)
			f.awaitRelease()
		})
	}
	for _, name := range authenticatedFloods {
		run(name, 1)
	}
	run("symmetric", 3)
	run("writes", 3)
}

// More callers send CreateKey concurrently than the connection limit allows. Some must be throttled, and no caller may
// be left with an unknown outcome. The number of keys that the node has created must equal the number of successful
// calls.
func TestFloodOfWritesIsAnswered(t *testing.T) {
	for callers, limit := range map[int]int{1000: 100, 3000: 1024} {
		t.Run(fmt.Sprint(callers), func(t *testing.T) {
			runInShortModeIf(t, callers == 1000)
			f := startFlooded(t, 1, fmt.Sprint("limits.connections_per_address=", limit))
			calls := newCallCounts()
			start := make(chan struct{})
			var all sync.WaitGroup
			for range callers {
				c, _ := f.clientOf(floodKey, client.V3)
				all.Go(func() {
					<-start
					_, err := c.Call(t.Context(), "CreateKey", nil, nil)
					calls.add(err)
					if errors.Is(err, client.ErrOutcomeUnknown) {
						t.Errorf("CreateKey returned %v, want a definite outcome", err)
					}
				})
			}
			close(start)
			all.Wait()
			t.Log(calls)
			if calls.throttled == 0 {
				t.Error("no call was throttled, want at least one")
			}
			// Subtract the key that startFlooded created.
			if made := f.metric(`requests_total{action="CreateKey",code="OK"}`) - 1; int(made) != calls.done {
				t.Errorf("the node created %v keys, but callers saw %v successes", made, calls.done)
			}
		})
	}
}

// A burst of valid Encrypt calls arrives from up to 2,000 connections, or from 1,000 HTTP/2 streams on ten connections.
// Every call must succeed without a retry.
func TestFloodOfHonestCallsIsServed(t *testing.T) {
	// The function run takes the style of the calls, the number of connections, and the number of concurrent callers on
	// each connection.
	run := func(h callStyle, clients, each int) {
		t.Run(fmt.Sprintf("%dx%d %+v", clients, each, h), func(t *testing.T) {
			runInShortModeIf(t, h.HTTP2 == (each > 1))
			f := startFlooded(t, 1)
			q := f.encryption(4096)
			calls := newCallCounts()
			var all sync.WaitGroup
			for range clients {
				caller := f.goodCaller(h)
				caller.transport.MaxConnsPerHost = 1
				for range each {
					all.Go(func() {
						for range 4 {
							calls.add(caller.call(q))
						}
					})
				}
			}
			all.Wait()
			t.Log(calls)
			if len(calls.failed) > 0 {
				t.Errorf("calls failed: %v", calls.failed)
			}
		})
	}
	for _, query := range []bool{false, true} {
		run(callStyle{Query: query}, 2000, 1)
		run(callStyle{Query: query, HTTP2: true}, 1000, 1)
		run(callStyle{Query: query, HTTP2: true}, 10, 100)
	}
}
