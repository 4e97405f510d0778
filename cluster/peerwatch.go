package cluster

import "github.com/hashicorp/raft"

// observeRaft keeps the known leader current while nobody asks. It says once that a
// peer no longer answers this leader, and once that it answers again: Raft itself
// would say so with each failed heartbeat.
func (n *Node) observeRaft() {
	observed := make(chan raft.Observation, 64)
	n.raft.RegisterObserver(raft.NewObserver(observed, false, nil))
	n.spawn(func() {
		mute := make(map[raft.ServerID]bool)
		for {
			select {
			case <-n.ctx.Done():
				return
			case o := <-observed:
				n.observe(o.Data, mute)
			}
		}
	})
}

func (n *Node) observe(data any, mute map[raft.ServerID]bool) {
	switch seen := data.(type) {
	case raft.LeaderObservation:
		n.leaderWatch.current()
		for id := range mute {
			n.metrics.down.DeleteLabelValues(string(id))
		}
		clear(mute) // whoever leads finds out anew
	case raft.PeerObservation: // added or removed
		delete(mute, seen.Peer.ID)
		n.metrics.down.DeleteLabelValues(string(seen.Peer.ID))
	case raft.FailedHeartbeatObservation:
		if !mute[seen.PeerID] && !n.stopping.Load() && n.raft.State() == raft.Leader && n.isMember(string(seen.PeerID)) {
			n.metrics.down.WithLabelValues(string(seen.PeerID)).Set(1)
			mute[seen.PeerID] = true
			n.log.Warn("a peer does not answer", "peer", string(seen.PeerID))
		}
	case raft.ResumedHeartbeatObservation:
		if mute[seen.PeerID] {
			delete(mute, seen.PeerID)
			n.metrics.down.DeleteLabelValues(string(seen.PeerID))
			n.log.Info("a peer answers again", "peer", string(seen.PeerID))
		}
	}
}
