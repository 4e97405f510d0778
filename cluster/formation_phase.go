package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/transport"
)

// setPhase publishes what the node is doing before it takes part in Raft, or before there is a region.
func (n *Node) setPhase(phase string) {
	if old := n.phase.Swap(&phase); old != nil && *old == phase {
		return
	}
	if n.cfg.Phase != nil {
		n.cfg.Phase(phase)
	}
}

// whyNoRegion says why the node has no region yet.
func (n *Node) whyNoRegion() error {
	if phase := n.phase.Load(); phase != nil && *phase != "" {
		return errors.New("cluster: " + *phase)
	}
	return errors.New("cluster: the region has not been made yet")
}

// formingPhase says whom a forming node waits for, and why.
func formingPhase(pending map[string]string) string {
	return "forming: waits for " + withReasons(pending)
}

// seekingPhase says why no other node has given its state yet.
func seekingPhase(refused map[string]error) string {
	reasons := make(map[string]string, len(refused))
	for id, err := range refused {
		reasons[id], _ = transport.Explain(err)
	}
	return "rebuilding: waits for the state from " + withReasons(reasons)
}

// withReasons lists nodes, each with its reason, in an order that stays.
func withReasons(nodes map[string]string) string {
	var list []string
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		list = append(list, fmt.Sprintf("%s (%s)", id, nodes[id]))
	}
	return strings.Join(list, ", ")
}
