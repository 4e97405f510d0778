//go:build faults

package faults

import (
	"fmt"
	"path/filepath"
	"time"

	"meridian/cmd/meridian/internal/devregion"
)

// listenElsewhere gives a server a new peer address. Only that server's own configuration changes.
func (r *run) listenElsewhere(n *host) string {
	address := freePorts(r, 1)[0]
	voters := ""
	for _, other := range r.region.nodes {
		if other.ID != n.ID {
			voters += fmt.Sprintf(", {id: %s, address: %q}", other.ID, other.Cluster)
		}
	}
	n.args = append(n.args, "--set", "listen.cluster.address="+address,
		"--set", fmt.Sprintf("bootstrap.voters=[{id: %s, address: %q}%s]", n.ID, address, voters))
	return address
}

// startCopy starts a second process with the id of a running node, on a copy of that node's data directory. The second
// process must detect the running node and exit. startCopy returns the peer address that the second process used.
func (r *run) startCopy(of *host, folder string) (address string) {
	r.Helper()
	ports := freePorts(r, 2)
	files := devregion.Node{ID: of.ID, ConfigFile: of.ConfigFile, LogFile: filepath.Join(r.TempDir(), "copy.log")}
	twin := &host{Node: files, args: []string{
		"--set", "node.data=" + folder, "--set", "listen.http.address=" + ports[0], "--set", "listen.ops.address=" + ports[1],
	}}
	address = r.listenElsewhere(twin)
	r.region.start(twin)
	defer twin.proc.kill()
	eventually(waitLimit, func() bool { return !twin.proc.Running() || twin.logged(admittedMessage) > 0 })
	if twin.proc.Running() || twin.logged("another process is running as this node") == 0 {
		r.Fatalf("the copy of %s is not refused%s", of.ID, twin.LogTail())
	}
	return address
}

// startCopies starts a duplicate of a running node three times: with both of its peers up, with one down, and with both
// down. The duplicate must exit each time, and the region must accept writes afterwards.
func startCopies(r *run) {
	for i := range rounds(2, 20) {
		original := r.victim(i)
		others := r.region.without(original)
		folder := r.save(original).dir
		r.withFault("copy", nil, func() {
			address := r.startCopy(original, folder)
			r.waitForStatus(original, "a copy of it started as "+address)
			r.wantPositiveMetric(others[0], "meridian_cluster_copies")
			r.probeWrites(r.region.nodes)
		})
		r.withFault("copy with others down", r.region.nodes, func() {
			for _, n := range others {
				r.region.kill(n)
				r.startCopy(original, folder)
			}
			r.startAndWait(others...)
			r.probeWrites(r.region.nodes)
			r.region.waitReady(r.region.nodes...)
		})
	}
}

// moveNode restarts the leader with an advertised address that nothing listens on, which the status must report. It
// then restarts that node at a new working address, which its peers must adopt.
func moveNode(r *run) {
	moved, second, third := r.leaderAndFollowers()
	r.withFault("move", []*host{moved}, func() {
		r.region.stop(moved)
		address := r.listenElsewhere(moved)
		moved.args = append(moved.args, "--set", "listen.cluster.advertise="+address, "--set", "listen.cluster.address="+freePorts(r, 1)[0])
		r.region.start(moved)
		for _, at := range []*host{moved, second} {
			r.waitForStatus(at, fmt.Sprintf("%s advertises %s, but is unreachable both there and at its previous address %s",
				moved.ID, address, moved.Cluster))
		}
		r.probeWrites([]*host{second, third})
		r.region.kill(moved)
		moved.args = nil
		address = r.listenElsewhere(moved)
		// The node's peers can reach it only if they learn its new address, because the test's proxies still forward to
		// the old one.
		r.startAndWait(moved)
		for _, at := range []*host{second, third} {
			r.retry(func() error { return checkEqual("address at "+at.ID, r.members(at)[moved.ID].Address, address) })
		}
	})
}

// makeLeaderUnreachable blocks incoming peer connections to the leader, which must give up its leadership.
func makeLeaderUnreachable(r *run) {
	var took []time.Duration
	for range rounds(1, 3) {
		deaf := r.region.leader()
		r.withFault("unreachable leader", r.region.nodes, func() {
			began := time.Now()
			r.must(r.region.links.redirect(deaf, freePorts(r, 1)[0]))
			successor := r.region.leader(deaf)
			r.region.waitReady(r.region.without(deaf)...)
			took = append(took, time.Since(began))
			r.waitForStatus(deaf, "cannot reach this node at "+deaf.Cluster)
			r.wantPositiveMetric(deaf, fmt.Sprintf("meridian_cluster_unheard_total{address=%q}", deaf.Cluster))
			// Kill the new leader, and unblock the old one. The two remaining nodes can elect a leader only if the old
			// leader is really reachable again.
			r.region.kill(successor)
			r.must(r.region.links.redirect(deaf, deaf.Cluster))
			r.region.leader(successor)
			r.startAndWait(successor)
			r.region.waitReady(r.region.nodes...)
		})
	}
	_, longest := spread(took)
	r.addResult("the others serve again, longest", "%v", longest)
}
