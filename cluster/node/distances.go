package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/raftnet"
)

// measureInterval is the time between two measurements of the routes that carry no heartbeats or renewals.
const measureInterval = 5 * time.Second

// quorumDistance returns the distance within which this voter has a majority.
func (n *Node) quorumDistance() time.Duration {
	distances := []time.Duration{0}
	for _, voter := range n.raft.OtherVoters() {
		distances = append(distances, n.raft.Net.Distance(voter.ID))
	}
	slices.Sort(distances)
	return distances[len(distances)/2]
}

// measureDistances measures the round trips to the other followers, until ctx is done. A follower thus knows whether an
// election will be far even if its leader is near, and is already connected to its next leader.
func (n *Node) measureDistances(ctx context.Context) {
	for wait.Sleep(ctx, measureInterval, nil) == nil {
		leader := n.raft.CurrentLeader().ID
		var measuring sync.WaitGroup
		for _, id := range n.MemberIDs() {
			if leader != n.cfg.NodeID && id != leader && id != n.cfg.NodeID {
				measuring.Go(func() { n.measureDistance(ctx, id) })
			}
		}
		measuring.Wait()
	}
}

// measureDistance times empty acks, which every version accepts and which change nothing. One is enough for a near member.
func (n *Node) measureDistance(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, measureInterval)
	defer cancel()
	for range raftnet.RoundTripSamples + 1 { // The first may have to connect.
		began := time.Now()
		if _, err := n.peers.Client(id).Ack(ctx, &clusterpb.AckRequest{}); err != nil {
			return // The last estimate stays.
		}
		took := time.Since(began)
		n.raft.Net.RecordRoundTrip(raft.ServerID(id), took)
		if took < raftnet.NearRoundTrip {
			return
		}
	}
}
