package harness

import (
	"encoding/json"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/link"
	"meridian/store/storetest/must"
)

// Spread puts the nodes of a prepared region at a distance from each other, from their next start on. Host i of the
// returned network is region.Nodes[i]. Callers and other regions still reach each node's API without a delay.
func (r *Regions) Spread(region *devregion.Region, distances link.Distances) *link.Network {
	r.T.Helper()
	network := link.NewNetwork(r.T, distances)
	for from, n := range region.Nodes {
		dial := map[string]string{}
		for to, peer := range region.Nodes {
			if to != from {
				dial[peer.ID] = network.Proxy(from, to, peer.Cluster)
			}
		}
		text, err := json.Marshal(dial)
		must.OK(r.T, err)
		r.nodeArgs[n] = append(r.nodeArgs[n], "--set", "cluster.dial="+string(text))
	}
	return network
}
