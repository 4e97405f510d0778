//go:build faults

package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// The tests in this file interrupt a command by killing either its process or the leaders of both regions. A step is
// one of the requests that the command causes. Each test interrupts the command at its first step, repeats the command,
// and checks the result. It then does the same at the second step, and so on, until the command has no further step.

type victim string

const (
	theCommand victim = "command"
	theLeaders victim = "leaders"
)

func forEachVictim(t *testing.T, test func(*testing.T, victim)) {
	for _, v := range []victim{theCommand, theLeaders} {
		t.Run(string(v), func(t *testing.T) { test(t, v) })
	}
}

// forEachStep calls the function run with the steps 1, 2 and so on, until that function reports that the command under
// test ended before the step. The test fails if the command has fewer than minSteps steps.
func forEachStep(t *testing.T, minSteps int, run func(step int) (reached bool)) {
	t.Helper()
	step := 1
	for run(step) && !t.Failed() {
		step++
	}
	if step <= minSteps && !t.Failed() {
		t.Errorf("the command has ended after %d steps; want at least %d", step-1, minSteps)
	}
}

// linkSteps is the number of requests that link two regions. Each region gets three: a dry run of TrustRegion, the real
// TrustRegion, and LinkRegion.
const linkSteps = 6

// An interrupted "region pair" can be repeated. The pair must then become ready for a failover. Keys and users that
// either region disabled before the pairing must stay unusable.
func TestKillDuringPair(t *testing.T) {
	forEachVictim(t, func(t *testing.T, v victim) {
		forEachStep(t, linkSteps+4, func(step int) (reached bool) {
			t.Run(fmt.Sprint("step=", step), func(t *testing.T) {
				d := startDrill(t)
				d.revoke(d.west, d.addTargets(d.west, disableUser)...)
				d.revoke(d.east, d.addTargets(d.east, disableKey)...)
				reached = d.killAtStep(v, step, isChange, d.west, d.west.pairCommand())
				d.wantReady()
				d.finish(nil)
			})
			return reached
		})
	})
}

// "region takeover" declares the partner region lost. If it is interrupted, it can be repeated, and the partner can
// still rejoin the pair afterwards.
func TestKillDuringTakeover(t *testing.T) {
	isOfCommand := func(m harness.Message) bool { return !m.IsResponse && !isSync(m) }
	forEachVictim(t, func(t *testing.T, v victim) {
		d := startPaired(t)
		forEachStep(t, 3, func(step int) (reached bool) {
			d.splitAndRejoin(func(survivor *region) {
				reached = d.killAtStep(v, step, isOfCommand, survivor, survivor.takeoverCommand())
				d.tookOver[survivor] = true
			}, d.rejoin)
			return reached
		})
	})
}

// An interrupted "region rejoin" can be repeated, and keeps the changes that both regions made while they were apart.
func TestKillDuringRejoin(t *testing.T) {
	forEachVictim(t, func(t *testing.T, v victim) {
		d := startPaired(t)
		forEachStep(t, linkSteps+5, func(step int) (reached bool) {
			d.splitAndRejoin(d.takeOver, func(survivor *region) {
				reached = d.killAtStep(v, step, isChange, survivor, survivor.rejoinCommand())
				d.wantReady()
			})
			return reached
		})
	})
}

// splitAndRejoin partitions the regions, and has east declare west lost (a takeover). It then makes changes in both
// regions, ends the partition, and has west rejoin the pair.
func (d *drill) splitAndRejoin(takeOver, rejoin func(survivor *region)) {
	d.t.Helper()
	rotated := d.addApplication(d.west, "rotated")
	inEast := d.addTargets(d.west, revocations[rand.IntN(len(revocations))])
	inWest := d.addTargets(d.west, revocations[rand.IntN(len(revocations))])

	d.setFilter(func(_ context.Context, m harness.Message) bool { return !isSync(m) })
	d.connected = false
	takeOver(d.east)
	d.revoke(d.east, inEast...)
	d.rotate(rotated, d.east)
	d.revoke(d.west, inWest...)
	onlyInWest := d.addApplication(d.west, "apart")
	d.revoked[onlyInWest] = disableUser // This user exists only in west, so the merge of the regions disables it.
	d.load.expect(mustDeny, onlyInWest, d.east)

	d.expectAll(mayServeOrDeny, d.west)
	d.filter.Store(nil)
	d.waitUntilLost(d.west)
	rejoin(d.east)
	d.finish(d.east)
}

// isChange reports whether a message is a request that changes how the regions are paired, or that delivers one
// region's writes to the other.
func isChange(m harness.Message) bool {
	if isSync(m) {
		request := new(storepb.SyncRequest)
		return proto.Unmarshal(m.Body, request) == nil && len(request.GetPair().GetAsOf()) > 0
	}
	changes := []string{
		protocol.ActionTrustRegion, protocol.ActionLinkRegion,
		protocol.ActionPairRegion, protocol.ActionTakeOverRegion, protocol.ActionRejoinRegion,
		protocol.ActionHandOverRegion,
	}
	return slices.Contains(changes, action(m))
}

// killAtStep runs a command in the region r, and kills the victim (the command, or the leaders of both regions) at the
// given step. Each message for which isStep returns true is one step. The message that triggers the kill is still
// delivered. killAtStep then restarts any killed nodes and repeats the command, which must succeed. It returns false if
// the command ended before the given step.
func (d *drill) killAtStep(v victim, step int, isStep func(harness.Message) bool, r *region, command []string) bool {
	d.t.Helper()
	ctx, killCommand := context.WithCancel(d.t.Context())
	defer killCommand()
	kill := func() { killCommand() }
	if v == theLeaders {
		r.WaitForVoters()
		r.partner.WaitForVoters()
		here := r.Leader(r.Region)
		there := r.partner.Leader(r.partner.Region)
		kill = func() {
			time.Sleep(rand.N(20 * time.Millisecond)) // Vary which of the step's writes precede the kill.
			r.Kill(here)
			r.partner.Kill(there)
		}
	}
	// With --regions, the command's calls to its own region also pass through the test's proxies, so they count as steps.
	throughProxies := append(slices.Clone(command), "--regions", r.describe())

	var seen atomic.Int64
	killedAt := make(chan string, 1)
	previous := d.filter.Load()
	d.setFilter(func(ctx context.Context, m harness.Message) bool {
		if isStep(m) && seen.Add(1) == int64(step) {
			go func() {
				kill()
				killedAt <- action(m) + " in " + m.Node.Region
			}()
		}
		return previous == nil || (*previous)(ctx, m)
	})
	_, err := harness.RunContext(ctx, nil, r.Region.Nodes[0], throughProxies...)
	d.filter.Store(previous)
	if seen.Swap(int64(step)) < int64(step) {
		must.OK(d.t, err)
		return false
	}
	d.t.Logf("step %d, %s: the command returns %v", step, <-killedAt, err)
	r.restart()
	r.partner.restart()
	r.run(command...)
	return true
}
