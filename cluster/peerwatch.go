package cluster

import (
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// observeRaft keeps the known leader current while nobody asks. It says once that a
// peer no longer answers this leader, and once that it answers again: Raft itself
// would say so with each failed heartbeat.
func (r *replica) observeRaft(down *prometheus.GaugeVec) {
	observed := make(chan raft.Observation, 64)
	r.RegisterObserver(raft.NewObserver(observed, false, nil))
	r.cfg.Life.Go(func() {
		mute := make(map[raft.ServerID]bool)
		for {
			select {
			case <-r.cfg.Life.Ctx.Done():
				return
			case o := <-observed:
				r.observe(o.Data, mute, down)
			}
		}
	})
}

func (r *replica) observe(data any, mute map[raft.ServerID]bool, down *prometheus.GaugeVec) {
	switch seen := data.(type) {
	case raft.LeaderObservation:
		r.knownLeader()
		for id := range mute {
			down.DeleteLabelValues(string(id))
		}
		clear(mute) // whoever leads finds out anew
	case raft.PeerObservation: // added or removed
		delete(mute, seen.Peer.ID)
		down.DeleteLabelValues(string(seen.Peer.ID))
	case raft.FailedHeartbeatObservation:
		if !mute[seen.PeerID] && !r.cfg.Life.Stopping.Load() && r.State() == raft.Leader && r.isMember(string(seen.PeerID)) {
			down.WithLabelValues(string(seen.PeerID)).Set(1)
			mute[seen.PeerID] = true
			r.cfg.Logger.Warn("a peer does not answer", "peer", string(seen.PeerID))
		}
	case raft.ResumedHeartbeatObservation:
		if mute[seen.PeerID] {
			delete(mute, seen.PeerID)
			down.DeleteLabelValues(string(seen.PeerID))
			r.cfg.Logger.Info("a peer answers again", "peer", string(seen.PeerID))
		}
	}
}
