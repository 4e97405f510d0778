package api

import (
	"fmt"
	"testing"

	"meridian/cluster/protocol"
)

// However many regions have problems, the metrics get a bounded number of labels, and still count every key.
func TestPeerLabelsAreBounded(t *testing.T) {
	const regions = 100
	status := protocol.ReplicationStatus{Linked: []string{"sh"}}
	for i := range regions {
		problem := protocol.ReplicationProblem{Region: fmt.Sprint("region-", i), Kind: protocol.ReplicaRefused, Keys: 2}
		status.Problems = append(status.Problems, problem)
	}
	byPeer := countProblemKeys(&status)
	if len(byPeer) != maxPeerLabels+1 || byPeer["sh"] == nil {
		t.Errorf("got %v, want %d regions including sh, and %q", byPeer, maxPeerLabels, otherPeers)
	}
	total := 0
	for _, keys := range byPeer {
		total += keys[protocol.ReplicaRefused]
	}
	if total != 2*regions {
		t.Errorf("the series add up to %d keys, want %d", total, 2*regions)
	}
}
