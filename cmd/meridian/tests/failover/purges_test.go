//go:build faults && upgrade

package failover

import (
	"flag"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

var shortWaitBinary = flag.String("purges.binary", "", "this build with short waiting periods; see .ci/run full purges")

// shortUndeleteWindow is how long a deleted key can still be undeleted. The test runs the current build in one region
// and the last release in the other, and CI builds both with this value for store.UndeleteWindow.
const shortUndeleteWindow = 4 * time.Minute

// Two paired regions have 10,000 deleted keys, half of them created in each region. All become due for purging while
// both regions are down. After the restart, and under constant writes, both regions must purge them all within
// protocol.OverdueAfter. That is the delay after which "meridian status" would warn.
func TestPairPurgesABacklog(t *testing.T) {
	if *shortWaitBinary == "" {
		t.Skip("needs -purges.binary")
	}
	const backlog = 10_000
	clitest.Isolate(t)
	r := harness.PrepareRegions(t, 2, 1, "limits.keys=20000")
	regions := r.Layout.Regions
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	start := func() {
		for i, binary := range []string{*shortWaitBinary, *olderBinary} {
			r.Launcher.Binary = binary
			r.Start(regions[i].Nodes...)
		}
		r.WaitReady(r.Layout.Nodes()...)
		for _, region := range regions {
			transportKey(t, r.Client(region))
		}
	}
	awaitDeleted := func(want int, limit time.Duration) {
		t.Helper()
		began := time.Now()
		for _, region := range regions {
			for poll := time.Tick(2 * time.Second); ; <-poll {
				got := len(strings.Fields(o.run(region, "key", "deleted", "--quiet")))
				if got == want {
					break
				}
				if time.Since(began) > limit {
					t.Fatalf("%s has %d deleted keys after %v, want %d", region.ID, got, limit, want)
				}
			}
		}
		t.Logf("both regions have %d deleted keys after %v", want, time.Since(began))
	}
	start()
	o.run(regions[0], "region", "pair", o.regionsFile)
	for _, region := range regions {
		createAndDeleteKeys(t, r.Client(region), backlog/2)
	}
	awaitDeleted(backlog, shortUndeleteWindow)
	r.Stop(r.Layout.Nodes()...)
	time.Sleep(shortUndeleteWindow) // afterwards, all keys are due for purging

	start()
	for _, region := range regions {
		defer startWrites(t, r.Client(region))()
	}
	awaitDeleted(0, protocol.OverdueAfter)
}

func createAndDeleteKeys(t *testing.T, c *client.Client, count int) {
	group, ctx := errgroup.WithContext(t.Context())
	group.SetLimit(32)
	for range count {
		group.Go(func() error {
			var created struct{ KeyMetadata struct{ KeyId string } }
			if _, err := c.Call(ctx, "CreateKey", nil, &created); err != nil {
				return err
			}
			deletion := params{"KeyId": created.KeyMetadata.KeyId, "PendingWindowInDays": "7"}
			_, err := c.Call(ctx, "ScheduleKeyDeletion", deletion, nil)
			return err
		})
	}
	must.OK(t, group.Wait())
}

// startWrites updates a key continuously until the returned function is called. As a result, the region nearly always
// has a change that its partner has not received yet.
func startWrites(t *testing.T, c *client.Client) (stop func()) {
	key := harness.CreateKey(t, c)
	var isStopped atomic.Bool
	var writer errgroup.Group
	writer.Go(func() (err error) {
		for i := 0; err == nil && !isStopped.Load(); i++ {
			_, err = c.Call(t.Context(), "UpdateKeyDescription", params{"KeyId": key, "Description": strconv.Itoa(i)}, nil)
		}
		return err
	})
	return func() {
		isStopped.Store(true)
		if err := writer.Wait(); err != nil {
			t.Errorf("a write has failed: %v", err)
		}
	}
}
