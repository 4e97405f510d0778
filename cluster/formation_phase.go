package cluster

import (
	"errors"

	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/transport"
)

// whyNoRegion says why the node has no region yet.
func (n *Node) whyNoRegion() error {
	if phase := n.life.Phase(); phase != "" {
		return errors.New("cluster: " + phase)
	}
	return errors.New("cluster: the region has not been made yet")
}

// formingPhase says whom a forming node waits for, and why.
func formingPhase(pending map[string]string) string {
	return "forming: waits for " + lifecycle.ListReasons(pending)
}

// seekingPhase says why no other node has given its state yet.
func seekingPhase(refused map[string]error) string {
	reasons := make(map[string]string, len(refused))
	for id, err := range refused {
		reasons[id], _ = transport.Explain(err)
	}
	return "rebuilding: waits for the state from " + lifecycle.ListReasons(reasons)
}
