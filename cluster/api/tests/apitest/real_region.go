package apitest

import (
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
)

// RealRegion starts a Raft cluster with an API server on each node. A test with several nodes must run in
// clustertest.Simulate, because otherwise a busy machine causes elections. A test that opens sockets cannot be
// simulated, so it must use one node.
func RealRegion(t *testing.T, nodes int) (*Harness, *clustertest.Cluster, []*api.Server) {
	t.Helper()
	region := clustertest.New(t, clustertest.Options{Nodes: nodes, Region: RegionID,
		Configure: func(_ int, c *node.Config) {
			c.Timing.MinIndexWait = 200 * time.Millisecond
			c.Timing.Hold = 2 * time.Second
		}})
	h := &Harness{Clock: new(Clock)}
	h.Clock.At.Store(time.Now().UnixNano())
	var servers []*api.Server
	for i := range region.Len() {
		ids, err := access.NewRoot(clustertest.Account, access.RootKey{ID: AccessKey, Secret: []byte(Secret)})
		if err != nil {
			t.Fatal(err)
		}
		s, err := api.New(api.Config{
			Backend: region.Node(i), RegionID: RegionID, Account: clustertest.Account, NodeID: region.Config(i).NodeID,
			Identities: ids, Hosts: []string{Host}, Now: h.Clock.Now,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		servers = append(servers, s)
	}
	return h, region, servers
}
