//go:build faults

package faults

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
)

// statusOf waits until a node has opened its data, and says what that is.
func (r *run) statusOf(n *node) protocol.NodeStatus {
	r.Helper()
	var page struct{ Status protocol.NodeStatus }
	r.until(func() error {
		if !n.proc.running() {
			r.Fatalf("%s ended: %s%s", n.id, n.proc.ending(), n.logTail())
		}
		resp, err := statusClient.Get("http://" + n.ops + "/status")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		err = json.NewDecoder(resp.Body).Decode(&page)
		return cmp.Or(err, same("the data is open", page.Status.DataEpoch != "" && page.Status.LogEnd.Index > 0, true))
	})
	return page.Status
}

// statusClient waits while a node asks those that are lost.
var statusClient = &http.Client{Timeout: patience}

// recoverCommand gives up all other nodes. Its wait for their leases is short.
func (r *run) recoverCommand(n *node) command {
	var lost []string
	for _, other := range r.region.without(n) {
		lost = append(lost, other.member)
	}
	return command{n.data, []string{
		*binary, "recover", "--config", n.config, "--lost", strings.Join(lost, ","), "--no-start", "--quiet", "--set", "raft.heartbeat_timeout=50ms",
	}}
}

// loseOthers kills all nodes, and returns the command to go on with one.
func (r *run) loseOthers(n *node) (recovery command, all []possession) {
	r.load.end()
	recovery, all = r.recoverCommand(n), r.acquire(n)
	r.ask(n, "DescribeKey", map[string]string{"KeyId": all[0].key}) // so it has all that was acknowledged
	r.region.kill(r.region.nodes...)
	for _, other := range r.region.without(n) {
		r.region.vacate(other)
	}
	return recovery, all
}

// recovers wants the former files kept, once.
func (r *run) recovers(recovery command) {
	r.Helper()
	r.succeeds(recovery)
	r.must(same("former log and state", len(r.matching(recovery.dir, cluster.FormerPrefix+"*", "*.db")), 2))
}

func killRecover(r *run) {
	n := oneOf(r, r.region.nodes)
	recovery, all := r.loseOthers(n)
	r.survivesKills(n, recovery, all, func() { r.recovers(recovery) })
}

func startWithinRecover(r *run) {
	n := oneOf(r, r.region.nodes)
	old, asOld := r.statusOf(n), 0
	recovery, all := r.loseOthers(n)
	r.survivesKills(n, recovery, all, func() {
		r.region.start(n)
		switch now := r.statusOf(n); {
		case now.DataEpoch != old.DataEpoch:
			r.wantAlone(n, all)
		case now.LeaderID != "" || !old.LogEnd.Before(now.LogEnd) || now.LogEnd.Index >= 1<<32:
			r.Fatalf("neither the old node nor the new: %+v", now)
		default: // that it has everything, the recover shows
			asOld++
		}
		r.region.kill(n)
		r.recovers(recovery)
	})
	r.number("starts as the old node", "%d", asOld)
}

func recoverBehindPartition(r *run) {
	survivor := oneOf(r, r.region.nodes)
	recovery, all := r.recoverCommand(survivor), r.acquire(survivor)
	r.ask(survivor, "DescribeKey", map[string]string{"KeyId": all[0].key})
	r.must(r.region.links.isolate(survivor))
	r.region.kill(survivor)
	r.region.vacate(survivor)
	r.recovers(recovery)

	next, n := r.split(survivor)
	next.comesBack(n, recovery, all)
	survivor.proc = n.proc
	r.readSplitCounters(next, n)
	term := r.statusOf(n).Term
	defer next.load.end()
	next.load.begin(sizes{writers: 1, readers: 1, crypto: 1, trials: 1})
	r.broken("two regions", nil, func() {
		r.region.links.heal()
		// The node's look-out for the two goes past the proxies, so the metric alone would not show that they have come through.
		r.until(func() error { return same("the old leader is turned away", n.logged("peer refused") > 0, true) })
		r.until(func() error {
			count, _ := n.metric("meridian_cluster_foreign_nodes")
			return same("foreign nodes", count, 2)
		})
		leaveAlone(next)
	})
	next.load.end()
	next.wantAlone(n, all)
	r.must(same("term", r.statusOf(n).Term, term))
	next.readAll(next.load.history)
	r.number("requests to the new region", "%d", next.judge(scenario{}, 0).Requests)
}

// readSplitCounters reads the old region's counters at the recovered node n. Recovery commits the end of that node's
// log, which the old region may have dropped, and the node's audit log then rightly records those writes as done.
func (r *run) readSplitCounters(next *run, n *node) {
	counters := map[string]int64{}
	for _, o := range r.load.history.all() {
		if o.Action == "UpdateKeyDescription" && o.Node == n.id && o.Outcome == unknown && o.Value != 0 {
			counters[o.Object] = 0
		}
	}
	for key := range counters {
		description := next.ask(n, "DescribeKey", map[string]string{"KeyId": key}).KeyMetadata.Description
		counters[key], _ = strconv.ParseInt(description, 10, 64) // A counter that was never written is empty, and 0.
	}
	r.splitCounters = map[string]map[string]int64{n.id: counters}
}

// split returns a run of its own for a recovered node, at a port that the clients of the old region do not call.
func (r *run) split(old *node) (*run, *node) {
	n := &node{id: old.id, member: old.member, api: freePorts(r, 1)[0], ops: old.ops, config: old.config, log: old.log}
	n.args = []string{"--set", "listen.http.address=" + n.api}
	r.Cleanup(func() { old.proc = n.proc }) // which ends with the old region
	alone := &region{t: r, dir: r.region.dir, nodes: []*node{n}, launcher: r.region.launcher}
	return &run{TB: r.TB, rand: r.rand, region: alone, load: newLoad(r, alone, *seed)}, n
}
