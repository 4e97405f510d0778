//go:build faults

package faults

import (
	"errors"
	"os"
	"path/filepath"

	"meridian/cluster/clustertest"
	"meridian/cluster/settings"
	"meridian/cluster/transport"
)

func (n *node) voter() settings.Voter { return settings.Voter{ID: n.id, Address: n.cluster} }

func takeConfigurationBack(r *run) {
	for range rounds(1, 5) {
		lost, gone, kept := r.three()
		r.broken("configuration taken back", r.region.nodes, func() {
			r.region.kill(lost)
			r.must(clustertest.AppendUncommitted(lost.data, clustertest.Configuration(lost.voter(), gone.voter())))
			r.probeWrites([]*node{kept})
			r.back(lost)
			r.writeMany(200)
			r.region.stop(lost) // with a snapshot, behind which the log is cut
			r.must(errors.Join(os.Remove(inData(lost, "state.db")), os.RemoveAll(inData(lost, "snapshots"))))
			r.region.kill(gone)
			r.back(lost)
			r.metricSays(lost, `meridian_state_rebuilds_total{source="peer"}`)
			r.back(gone)
			r.region.waitReady(kept)
		})
	}
}

func sendLateSnapshot(r *run) {
	for range rounds(1, 10) {
		leader, follower, away := r.three()
		r.broken("late snapshot", r.region.nodes, func() {
			r.region.stop(away) // which leaves the snapshot
			r.writeMany(50)
			term, _ := follower.metric("meridian_raft_term")
			r.region.kill(leader) // its message is under way
			file := func(name string) string { return filepath.Join(r.region.dir, name) }
			r.must(clustertest.SendSnapshot(transport.Config{
				Region: regionID, NodeID: leader.id, Address: "127.0.0.1:0", Advertise: leader.cluster,
				CertFile: file(leader.id + ".crt"), KeyFile: file(leader.id + ".key"), CAFile: file("ca.pem"),
			}, uint64(term), away.data, follower.voter(), 0))
			r.region.kill(follower)
			r.back(follower, away)
			r.back(leader)
		})
	}
}
