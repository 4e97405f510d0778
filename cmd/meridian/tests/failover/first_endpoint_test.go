//go:build faults

package failover

import (
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// Root and a user without any permission check their first endpoint with different actions. A real node must accept
// both, so that their clients return to it after its restart.
func TestClientsReturnToTheirFirstEndpoint(t *testing.T) {
	r := harness.StartRegions(t, 1, 3)
	region := r.Layout.Regions[0]
	first := region.Nodes[0]
	root := r.Client(region)
	name := params{"UserName": "app"}
	harness.Retry(t, "creating a user", func() error {
		_, err := root.CallVersion(t.Context(), client.RAMVersion, protocol.ActionCreateUser, name, nil)
		return err
	})
	var created struct {
		AccessKey struct{ AccessKeyId, AccessKeySecret string }
	}
	_, err := root.CallVersion(t.Context(), client.RAMVersion, protocol.ActionCreateAccessKey, name, &created)
	must.OK(t, err)
	route := r.DirectRoute(region)
	user, err := client.New(client.Config{
		Endpoints:   route.Endpoints,
		CA:          route.CA,
		AccessKeyID: created.AccessKey.AccessKeyId,
		Secret:      []byte(created.AccessKey.AccessKeySecret),
	})
	must.OK(t, err)
	defer user.Close()
	clients := map[string]*client.Client{"root": root, "the user": user}

	r.Stop(first)
	for _, c := range clients {
		harness.Retry(t, "failing over", func() error {
			_, err := c.Call(t.Context(), protocol.ActionDescribeRegions, nil, nil)
			return err
		})
	}
	r.Start(first)
	r.WaitReady(first)
	for caller, c := range clients {
		if !clitest.Eventually(func() bool { return c.Endpoint() == first.Endpoint() }) {
			t.Errorf("the client of %s stays with %s; want %s", caller, c.Endpoint(), first.Endpoint())
		}
	}
}
