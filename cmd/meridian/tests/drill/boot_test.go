//go:build faults

package drill

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/replicate"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// Region west loses power. Region east creates keys and an application (a user with a key), and then revokes the access
// of applications from both regions. From the moment that region west boots, it must deny the revoked applications. If
// it fails a call of any other application, the error must be one that an SDK retries. In one subtest, only two of its
// three nodes boot.
func TestBootAfterRevocations(t *testing.T) {
	for _, running := range []int{nodesPerRegion, nodesPerRegion - 1} {
		t.Run(fmt.Sprint(running, " nodes"), func(t *testing.T) {
			d := startPaired(t)
			targets := d.addTargetsFor(d.east)
			d.west.WaitForVoters()
			d.lose(d.west)
			d.createKeys(d.east, 2000) // a backlog, so that west needs time to catch up
			late := d.addApplication(d.east, "during-outage")
			d.revoke(d.east, targets...)

			d.load.expect(mustServe, late, d.west)
			for _, target := range targets {
				d.load.expect(mustDeny, target.application, d.west)
			}
			stop := d.callSteadily(d.west, late, targets[0].application, targets[len(targets)-1].application)
			defer stop()
			for _, n := range d.west.Region.Nodes[:running] {
				d.west.Start(n)
			}
			d.load.waitForProgress(d.west)
			d.checkExpectations(d.west)
			d.wantDecryptable(d.west)
		})
	}
}

// Region west boots while its partner accepts requests but never responds. West must wait for the partner only briefly,
// and encrypt within six seconds of becoming ready.
func TestBootBesideASilentPartner(t *testing.T) {
	d := startPaired(t)
	d.west.WaitForVoters()
	d.west.Kill(d.west.Region.Nodes...)
	d.setFilter(func(ctx context.Context, m harness.Message) bool {
		if isSync(m) {
			<-ctx.Done()
		}
		return !isSync(m)
	})
	d.west.restart()
	ready := time.Now()
	d.encrypt(d.applications[0], d.west)
	if waited := time.Since(ready); waited > replicate.ReplyTimeout+time.Second {
		t.Errorf("the region first served %v after it became ready, want at most six seconds", waited)
	}
}

// Region east cannot deliver a revocation to region west, but still responds to requests from there. If a node in
// region west restarts, it must serve calls without waiting for that revocation.
func TestRestartedNodeDoesNotWaitForAPendingRevocation(t *testing.T) {
	d := startPaired(t)
	target := d.addTargets(d.east, disableKey)
	d.west.WaitForVoters()
	d.setFilter(func(_ context.Context, m harness.Message) bool {
		return !isSync(m) || !slices.Contains(d.west.Region.Nodes, m.Node)
	})
	d.connected = false
	d.revoke(d.east, target...)
	for _, n := range d.west.Region.Nodes {
		d.west.Kill(n)
		d.west.restart()
		d.west.WaitForVoters()
		for range 4 * nodesPerRegion { // Each call goes to a random node, so make several for each node.
			if _, err := d.load.encrypt(d.applications[0], d.west); err != nil {
				t.Fatalf("after the restart of %s: %v", n.ID, err)
			}
		}
	}
}

// createKeys creates keys that no application uses.
func (d *drill) createKeys(r *region, count int) {
	r.t.Helper()
	creator := &application{name: "creator", home: r}
	d.createUser(creator, "--policy", "AliyunKMSFullAccess")
	e := d.load.endpointsOf(r)
	c, err := client.New(client.Config{
		Endpoints:   []string{"https://" + e.addresses[0]},
		CA:          []byte(e.ca),
		AccessKeyID: creator.accessKeyID,
		Secret:      []byte(creator.secret),
	})
	must.OK(r.t, err)
	defer c.Close()
	harness.CreateKeys(r.t, c, count)
}

// callSteadily makes applications encrypt continuously in a region. It checks each result against what the test
// currently expects for that application, such as success or a denial.
func (d *drill) callSteadily(r *region, applications ...*application) (stop func()) {
	steady := harness.NewLoad(d.t)
	for _, a := range applications {
		steady.Repeat(10*time.Millisecond, func() {
			d.load.check("Encrypt", assignment{a, r}, func() error {
				_, err := d.load.call("Encrypt", a, r, "text")
				return err
			})
		})
	}
	return steady.Stop
}
