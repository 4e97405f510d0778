//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// All nodes of the region that has a key's replica are killed, so a rotation of that key stays pending. The primary
// region's status and metrics must show the unreachable region and the pending version, also after its leader is
// killed. Once the other region is back, the metrics must return to 0.
func TestStatusShowsALostReplica(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 2, 3)
	primary := r.Layout.Regions[0]
	replica := r.Layout.Regions[1]
	linkTwoRegions(r)
	c := r.Client(primary)
	key := harness.CreateKey(t, c)
	addReplica(t, c, key, replica)
	leaderExports := func(pending int) {
		t.Helper()
		wantMetrics(r, primary,
			fmt.Sprintf(`meridian_replica_problem_keys{peer=%q,problem="unreachable"} %d`, replica.ID, pending),
			fmt.Sprint("meridian_replica_pending_versions ", pending),
		)
	}
	leaderExports(0)

	r.Kill(replica.Nodes...)
	if _, err := c.Call(t.Context(), "CreateKeyVersion", map[string]string{"KeyId": key}, nil); err == nil {
		t.Fatal("the key was rotated without its replica")
	}
	leaderExports(1)
	leader := r.Leader(primary)
	follower := harness.Others(primary, leader)[0]
	want := []string{"replicas linked with " + replica.ID + "; 1 key version is pending", key,
		"cannot reach " + replica.ID}
	wantStatusScreen(r, follower, 0, want...)

	r.Kill(leader)
	leaderExports(1)
	wantStatusScreen(r, follower, 0, want...)

	r.Start(replica.Nodes...)
	leaderExports(0)
}

// addReplica repeats ReplicateKey until it succeeds, because on a busy machine the other region may respond too late.
func addReplica(t *testing.T, c *client.Client, key string, to *devregion.Region) {
	t.Helper()
	params := map[string]string{"KeyId": key, "Region": to.ID}
	var err error
	succeeds := func() bool {
		_, err = c.CallMeridian(t.Context(), protocol.ActionReplicateKey, params, nil)
		return err == nil
	}
	if !clitest.Eventually(succeeds) {
		t.Fatalf("adding the replica still fails with %v; want success", err)
	}
}

// wantMetrics waits until the region's leader exports all the given samples.
func wantMetrics(r *harness.Regions, region *devregion.Region, samples ...string) {
	r.T.Helper()
	for _, sample := range samples {
		if !clitest.Eventually(func() bool {
			_, text := harness.TryGet(r.Leader(region).OpsURL() + "/metrics")
			return strings.Contains(text, "\n"+sample+"\n")
		}) {
			r.T.Fatalf("the leader of %s does not export %s", region.ID, sample)
		}
	}
}
