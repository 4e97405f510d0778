//go:build measure

package measure

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// BenchmarkPairWrites compares the time of a write in a paired region with that of the same write in an unpaired one.
// All regions have three nodes, and a proxy adds 0 or 100 ms to each round trip between the paired regions. The limit
// for a paired write is the time of three unpaired writes plus two round trips.
//
// The case without a delay then makes the proxy hang. While the partner region is unreachable, a write must cost one
// Raft command and no request to the partner.
func BenchmarkPairWrites(b *testing.B) {
	for _, delay := range []time.Duration{0, 100 * time.Millisecond} {
		b.Run(fmt.Sprint("delay=", delay), func(b *testing.B) {
			w := startPairWrites(b, delay)
			for _, action := range pairWriteActions {
				w.measure(action)
			}
			if delay > 0 {
				return
			}
			w.away.Store(true)
			waitForPair(b, w.paired, "an unreachable partner", func(s *protocol.PairStatus) bool { return s.Unreachable })
			for _, action := range pairWriteActions {
				w.measure(action)
			}
		})
	}
}

// pairWriteActions are the writes to measure: one that sends no key material to the partner region, and one that does.
var pairWriteActions = []string{protocol.ActionUpdateKeyDescription, protocol.ActionCreateKey}

type pairWrites struct {
	b *testing.B
	// The first two clients call their region's leader directly. The third calls the partner region through the proxy.
	paired, unpaired, partner *client.Client
	away                      atomic.Bool
	requests                  atomic.Int64   // counts the requests to the partner
	appliedIndex              func() float64 // returns the applied index of the paired region's leader
}

func startPairWrites(b *testing.B, delay time.Duration) *pairWrites {
	w := &pairWrites{b: b}
	r := harness.StartRegions(b, 2, 3)
	home := r.Layout.Regions[0]
	slow := delayBy(delay)
	w.partner = linkThroughProxies(r, func(ctx context.Context, m harness.Message) bool {
		if !m.IsResponse && m.Node.Region != home.ID {
			w.requests.Add(1)
		}
		if w.away.Load() {
			<-ctx.Done()
			return false
		}
		return slow(ctx, m)
	})
	// Pair through the API, because `region pair` would replace the proxies with the nodes' own endpoints.
	for i, region := range r.Layout.Regions {
		harness.MustMeridian[struct{}](b, r.Client(region), protocol.ActionPairRegion, map[string]string{
			"Region": r.Layout.Regions[1-i].ID, "Account": devregion.Account, "Generation": "1",
		})
	}
	leader := r.Leader(home)
	w.paired = r.Client(home, leader)
	w.appliedIndex = func() float64 { return appliedIndexOf(r, leader) }
	waitForPair(b, w.paired, "a ready pair", (*protocol.PairStatus).IsReady)
	alone := harness.StartRegions(b, 1, 3)
	w.unpaired = alone.Client(alone.Layout.Regions[0], alone.Leader(alone.Layout.Regions[0]))
	waitUntilIdle(r)
	return w
}

func waitForPair(b *testing.B, c *client.Client, want string, holds func(*protocol.PairStatus) bool) {
	var status protocol.PairStatus
	found := clitest.Eventually(func() bool {
		status = protocol.PairStatus{}
		response := harness.MustMeridian[struct{ Status string }](b, c, protocol.ActionDescribePair, nil)
		if err := json.Unmarshal([]byte(response.Status), &status); err != nil {
			b.Fatal(err)
		}
		return holds(&status)
	})
	if !found {
		b.Fatalf("the status is %+v; want %s", status, want)
	}
}

func (w *pairWrites) measure(action string) {
	const rounds = 101
	b := w.b
	away := w.away.Load()
	keys := map[*client.Client]string{}
	for _, c := range []*client.Client{w.paired, w.unpaired} {
		keys[c] = harness.CreateKey(b, c)
	}
	write := func(c *client.Client, round int) float64 {
		params := map[string]string{"Description": fmt.Sprint(round)}
		if action != protocol.ActionCreateKey {
			params["KeyId"] = keys[c]
		}
		began := time.Now()
		response := harness.Must[struct{ PendingRegion string }](b, c, action, params)
		took := time.Since(began)
		if isPending := response.PendingRegion != ""; isPending != (away && c == w.paired) {
			b.Fatalf("%s returned %+v; want PendingRegion only from a paired region whose partner is away (away: %t)",
				action, response, away)
		}
		return took.Seconds() * 1e3
	}
	var paired, unpaired, trips, limits, requests []float64
	firstIndex := w.appliedIndex()
	for round := range rounds {
		// Alternate the order, because each write competes with the background work left by the previous one.
		if round%2 == 0 {
			unpaired = append(unpaired, write(w.unpaired, round))
		}
		before := w.requests.Load()
		paired = append(paired, write(w.paired, round))
		requests = append(requests, float64(w.requests.Load()-before))
		if round%2 == 1 {
			unpaired = append(unpaired, write(w.unpaired, round))
		}
		local := unpaired[round]
		if away {
			limits = append(limits, local)
			continue
		}
		began := time.Now()
		harness.Must[struct{}](b, w.partner, protocol.ActionDescribeRegions, nil)
		trip := time.Since(began).Seconds() * 1e3
		trips = append(trips, trip)
		limits = append(limits, 3*local+2*trip)
	}
	name := action
	if away {
		name += "-away"
		// The leader's periodic checks of the partner are counted as requests too, so only the median must be 0.
		if commands := w.appliedIndex() - firstIndex; commands != rounds || median(requests) != 0 {
			b.Errorf("%d writes took %.0f commands, and %.0f requests each; want one command and no request each",
				rounds, commands, median(requests))
		}
	} else {
		b.ReportMetric(median(trips), name+"-ms-round-trip")
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(unpaired), name+"-ms-unpaired")
	b.ReportMetric(median(paired), name+"-ms-paired")
	b.ReportMetric(median(requests), name+"-requests")
	b.ReportMetric(medianRatio(paired, limits), name+"-paired/limit")
}
