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
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/tests/harness"
)

// Nobody can push the others out of a real server:
//
//	go test -tags measure -run '^TestFlood' -v ./cmd/meridian [-args -floods.time 20s]

func inShortForm(t *testing.T, is bool) {
	if testing.Short() && !is {
		t.Skip("not in the short form")
	}
}

func TestFloodWithoutKey(t *testing.T) {
	for _, n := range nuisances() {
		t.Run(n.name, func(t *testing.T) {
			inShortForm(t, slices.Contains([]string{"slow heads", "slow bodies", "unread answers", "h2 idle"}, n.name))
			startFlooded(t, 1, roomyLimit).withstand(n)
		})
	}
}

func TestFloodBehindProxy(t *testing.T) {
	for name, limit := range map[string]string{"idle": "limits.connections=1024", "slow bodies": roomyLimit, "h2 unread answers": roomyLimit} {
		t.Run(name, func(t *testing.T) {
			inShortForm(t, name == "idle")
			f := startFlooded(t, 1, limit, "listen.api.proxies=["+proxyAddress+"/32]")
			f.proxied = true
			f.withstand(nuisanceNamed(name))
		})
	}
}

func TestFloodWithFewFiles(t *testing.T) {
	f := layOutFlooded(t, 1, roomyLimit)
	script := filepath.Join(t.TempDir(), "limited")
	f.check(os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nulimit -n 1024 && exec '%s' \"$@\"\n", f.Launcher.Binary), 0o700))
	f.Launcher.Binary = script
	f.open().pester(nuisance{}, f.node.Cluster, 500)
	f.pester(nuisance{}, f.node.Ops, 500)
	f.withstand(nuisanceNamed("idle"))
	if !slices.Contains(harness.LogEvents(t, f.node), "few_files") {
		t.Error("the log does not say that files are few")
	}
}

func (f *flooded) withstand(n nuisance) {
	var stop func()
	f.standBy(func() {
		stop = f.pester(n, f.node.API, floodSize)
		f.await("the flood presses", func() bool {
			return f.metric("connections_refused_total") > 0 || f.metric("request_memory_bytes") > protocol.DefaultRequestMemory/2 ||
				n.light && f.metric("connections") >= floodSize*3/4
		})
	}, question{action: "CreateKey"})
	stop()
	f.awaitCalm()
}

// awaitCalm fails if claims outlive a flood. Honest callers keep a few connections.
func (f *flooded) awaitCalm() {
	f.await("all is given back", func() bool { return f.metric("connections") < 10 && f.metric("request_memory_bytes") == 0 })
}

func TestFloodOfClusterPort(t *testing.T) {
	f := startFlooded(t, 3)
	for _, n := range f.region.Nodes {
		f.pester(nuisance{}, n.Cluster, floodSize/2)
	}
	f.Stop(f.node)
	began := time.Now()
	f.Start(f.node)
	f.capMemory(f.Running[f.node])
	f.WaitReady(f.node)
	t.Log("ready after", time.Since(began))
	f.standBy(func() {}, question{action: "CreateKey"})
}

func TestFloodOfOpsPort(t *testing.T) {
	for _, n := range []nuisance{
		{name: "idle"},
		{name: "slow bodies", first: []byte("GET /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 9999\r\n\r\n"), drip: []byte("a")},
		{name: "unread answers", first: []byte(strings.Repeat("GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", 30)), drip: []byte("\n"), deaf: true},
	} {
		t.Run(n.name, func(t *testing.T) {
			inShortForm(t, n.deaf)
			f := startFlooded(t, 1)
			f.standBy(func() {
				f.pester(n, f.node.Ops, floodSize)
				crowd(t, 1, 20*time.Millisecond, func(context.Context) {
					http.DefaultClient.CloseIdleConnections()
					if status, body := harness.TryGet(f.node.OpsURL() + "/readyz"); status != http.StatusOK {
						t.Errorf("/readyz: %d %s; want http.StatusOK", status, body)
					}
				})
			})
		})
	}
}

func TestFloodOfOneKey(t *testing.T) {
	run := func(name string, nodes int) {
		t.Run(fmt.Sprint(name, " at ", nodes), func(t *testing.T) {
			inShortForm(t, nodes == 1) // three on the flood's own processors may lose their leases
			f := startFlooded(t, nodes, roomyLimit)
			flood, other := f.labour(name)
			var calls *tally
			var stop func()
			f.standBy(func() { calls, stop = f.overwork(flood, floodSize/2) }, other)
			stop()
			t.Log("the flood's calls:", calls)
			f.awaitCalm()
		})
	}
	for _, name := range labours {
		run(name, 1)
	}
	run("symmetric", 3)
	run("writes", 3)
}

func TestFloodOfWritesIsAnswered(t *testing.T) {
	for callers, limit := range map[int]int{1000: 100, 3000: 1024} {
		t.Run(fmt.Sprint(callers), func(t *testing.T) {
			inShortForm(t, callers == 1000)
			f := startFlooded(t, 1, fmt.Sprint("limits.connections_per_address=", limit))
			calls, start := newTally(), make(chan struct{})
			var all sync.WaitGroup
			for range callers {
				c, _ := f.clientOf(floodKey, client.V3)
				all.Go(func() {
					<-start
					_, err := c.Call(t.Context(), "CreateKey", nil, nil)
					if calls.add(err); errors.Is(err, client.ErrOutcomeUnknown) {
						t.Fail()
					}
				})
			}
			close(start)
			all.Wait()
			if t.Log(calls); calls.throttled == 0 {
				t.Error("no call was beyond the limit")
			}
			if made := f.metric(`requests_total{action="CreateKey",code="OK"}`) - 1; int(made) != calls.done {
				t.Errorf("%v keys were made; want %v", made, calls.done)
			}
		})
	}
}

func TestFloodOfHonestCallsIsServed(t *testing.T) {
	run := func(h habit, clients, each int) {
		t.Run(fmt.Sprintf("%dx%d %+v", clients, each, h), func(t *testing.T) {
			inShortForm(t, h.HTTP2 == (each > 1))
			f := startFlooded(t, 1)
			q, calls := f.encryption(4096), newTally()
			var all sync.WaitGroup
			for range clients {
				caller := f.honest(h)
				caller.transport.MaxConnsPerHost = 1
				for range each {
					all.Go(func() {
						for range 4 {
							calls.add(caller.ask(q))
						}
					})
				}
			}
			all.Wait()
			if t.Log(calls); len(calls.failed) > 0 {
				t.Fail()
			}
		})
	}
	for _, query := range []bool{false, true} {
		run(habit{Query: query}, 2000, 1)
		run(habit{Query: query, HTTP2: true}, 1000, 1)
		run(habit{Query: query, HTTP2: true}, 10, 100)
	}
}
