//go:build faults

package faults

import (
	"errors"
	"os"
	"path/filepath"

	"meridian/cluster/membership/transport"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
)

func (n *host) voter() settings.Voter { return settings.Voter{ID: n.ID, Address: n.Cluster} }

// takeConfigurationBack checks that a node forgets a Raft configuration that was never committed. It kills the leader,
// and appends to its log a configuration that omits one follower. The next leader overwrites that entry. The former
// leader then loses its state, while the omitted follower is its only running peer. It can fetch the state from that
// follower only if it has forgotten the configuration.
func takeConfigurationBack(r *run) {
	for range rounds(1, 5) {
		lost, gone, kept := r.leaderAndFollowers()
		r.withFault("configuration taken back", r.region.nodes, func() {
			r.region.kill(lost)
			r.must(clustertest.AppendUncommitted(lost.DataDir, clustertest.Configuration(lost.voter(), gone.voter())))
			r.probeWrites([]*host{kept})
			r.startAndWait(lost)
			r.writeMany(200)
			r.region.stop(lost) // A clean stop takes a snapshot, and compacts the log.
			r.must(errors.Join(os.Remove(inData(lost, "state.db")), os.RemoveAll(inData(lost, "snapshots"))))
			r.region.kill(gone)
			r.startAndWait(lost)
			r.wantPositiveMetric(lost, `meridian_state_rebuilds_total{source="peer"}`)
			r.startAndWait(gone)
			r.region.waitReady(kept)
		})
	}
}

// sendLateSnapshot delivers an outdated snapshot to a follower, which must keep its newer log entries. The snapshot
// comes from the other follower, which is stopped before the latest 50 writes.
func sendLateSnapshot(r *run) {
	for range rounds(1, 10) {
		leader, follower, away := r.leaderAndFollowers()
		r.withFault("late snapshot", r.region.nodes, func() {
			// A clean stop makes the node take a snapshot, which is sent below.
			r.region.stop(away)
			r.writeMany(50)
			term, _ := follower.metric("meridian_raft_term")
			r.region.kill(leader) // The snapshot below simulates a message that this leader still had in flight.
			file := func(name string) string { return filepath.Join(r.region.dir, name) }
			r.must(clustertest.SendSnapshot(transport.Config{
				Region: regionID, NodeID: leader.ID, Address: "127.0.0.1:0", Advertise: leader.Cluster,
				CertFile: file(leader.ID + ".crt"), KeyFile: file(leader.ID + ".key"), CAFile: file("ca.pem"),
			}, uint64(term), away.DataDir, follower.voter(), 0))
			r.region.kill(follower)
			r.startAndWait(follower, away)
			r.startAndWait(leader)
		})
	}
}
