//go:build faults

package faults

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
)

// statusOf waits until a node has opened its data directory, and returns its status.
func (r *run) statusOf(n *host) protocol.NodeStatus {
	r.Helper()
	var page struct{ Status protocol.NodeStatus }
	r.retry(func() error {
		if !n.proc.Running() {
			r.Fatalf("%s ended: %s%s", n.ID, n.proc.ExitStatus(), n.LogTail())
		}
		// The timeout is long, because a node's status page waits for its unreachable peers.
		text, err := harness.GetOps(&n.Node, "/status", waitLimit)
		if err != nil {
			return err
		}
		err = json.Unmarshal([]byte(text), &page)
		return cmp.Or(err, checkEqual("the data is open", page.Status.DataEpoch != "" && page.Status.LogEnd.Index > 0, true))
	})
	return page.Status
}

// recoverCommand returns the "meridian recover" command that turns node n into a one-node region, and declares all
// other nodes lost. The command waits for the lost nodes' leases to expire, so a short heartbeat timeout is set to keep
// that wait short.
func (r *run) recoverCommand(n *host) command {
	var lost []string
	for _, other := range r.region.without(n) {
		lost = append(lost, other.member)
	}
	return command{n.DataDir, []string{
		harness.Binary, "recover", "--config", n.ConfigFile, "--lost", strings.Join(lost, ","), "--no-start", "--quiet",
		"--set", "raft.heartbeat_timeout=50ms",
	}}
}

// loseOthers creates test keys and kills all nodes. It returns the command that recovers the region from node n alone.
func (r *run) loseOthers(n *host) (recovery command, all []testKey) {
	r.load.Stop()
	recovery = r.recoverCommand(n)
	all = r.createTestKeys(n)
	// A node serves a read only once it has every acknowledged write, so this read ensures that node n has them all.
	r.mustCall(n, "DescribeKey", map[string]string{"KeyId": all[0].key})
	r.region.kill(r.region.nodes...)
	for _, other := range r.region.without(n) {
		r.region.vacate(other)
	}
	return recovery, all
}

// mustRecover runs the recovery, and checks that it keeps exactly one copy of the old log and state.
func (r *run) mustRecover(recovery command) {
	r.Helper()
	r.mustSucceed(recovery)
	r.must(checkEqual("former log and state", len(r.glob(recovery.dir, node.FormerPrefix+"*", "*.db")), 2))
}

// killRecover kills "meridian recover" at each step. Running it again must complete the recovery.
func killRecover(r *run) {
	n := oneOf(r, r.region.nodes)
	recovery, all := r.loseOthers(n)
	r.checkKillAtEachStep(n, recovery, all, func() { r.mustRecover(recovery) })
}

// startWithinRecover kills "meridian recover" at each step, and starts the server after each kill. The server must come
// up either as the unchanged old node or as the fully recovered one.
func startWithinRecover(r *run) {
	n := oneOf(r, r.region.nodes)
	old := r.statusOf(n)
	asOld := 0
	recovery, all := r.loseOthers(n)
	r.checkKillAtEachStep(n, recovery, all, func() {
		r.region.start(n)
		switch now := r.statusOf(n); {
		case now.DataEpoch != old.DataEpoch:
			r.wantSingleNodeRegion(n, all)
		// The server is not the recovered node, so it must be the unchanged old one. That node has no quorum, and so no
		// leader. Its log index is below 2^32, because only a recovery advances the index that far.
		case now.LeaderID != "" || !old.LogEnd.Before(now.LogEnd) || now.LogEnd.Index >= 1<<32:
			r.Fatalf("neither the old node nor the new: %+v", now)
		default: // It is still the old node. The recovery below shows that it has lost nothing.
			asOld++
		}
		r.region.kill(n)
		r.mustRecover(recovery)
	})
	r.addResult("starts as the old node", "%d", asOld)
}

// recoverBehindPartition recovers a partitioned node while the other two keep serving, and then heals the partition.
// The old nodes must not disturb the new single-node region.
func recoverBehindPartition(r *run) {
	survivor := oneOf(r, r.region.nodes)
	recovery := r.recoverCommand(survivor)
	all := r.createTestKeys(survivor)
	r.mustCall(survivor, "DescribeKey", map[string]string{"KeyId": all[0].key})
	r.must(r.region.links.isolate(survivor))
	r.region.kill(survivor)
	r.region.vacate(survivor)
	r.mustRecover(recovery)

	next, n := r.split(survivor)
	next.startAndCheck(n, recovery, all)
	survivor.proc = n.proc
	r.readSplitCounters(next, n)
	term := r.statusOf(n).Term
	defer next.load.Stop()
	next.load.begin(sizes{writers: 1, readers: 1, crypto: 1, trials: 1})
	r.withFault("two regions", nil, func() {
		r.region.links.heal()
		// Wait until the recovered node rejects a connection from the old leader, which proves that the partition has
		// healed. The metric below counts the two old nodes as foreign, but is no such proof: the recovered node's own
		// connections to them bypass the proxies that make the partition.
		r.retry(func() error { return checkEqual("the old leader is turned away", n.logged("peer refused") > 0, true) })
		r.retry(func() error {
			count, _ := n.metric("meridian_cluster_foreign_nodes")
			return checkEqual("foreign nodes", count, 2)
		})
		leaveAlone(next)
	})
	next.load.Stop()
	next.wantSingleNodeRegion(n, all)
	r.must(checkEqual("term", r.statusOf(n).Term, term))
	next.readAll(next.load.history)
	r.addResult("requests to the new region", "%d", next.checkHistory(scenario{}, 0).Requests)
}

// readSplitCounters saves the values that the recovered node n has for some of the test's counters, which are numbers
// kept in key descriptions. The check of that node's audit log needs them.
//
// A counter is saved if a write to it was sent to node n and has an unknown outcome. Such a write may be in the
// uncommitted tail of the node's Raft log. The recovery commits that tail, but the old region may drop it, so the two
// regions may disagree on the counter.
func (r *run) readSplitCounters(next *run, n *host) {
	counters := map[string]int64{}
	for _, o := range r.load.history.all() {
		if o.Action == "UpdateKeyDescription" && o.Node == n.ID && o.Outcome == unknown && o.Value != 0 {
			counters[o.Object] = 0
		}
	}
	for key := range counters {
		description := next.mustCall(n, "DescribeKey", map[string]string{"KeyId": key}).KeyMetadata.Description
		// A counter that was never written has an empty description, which gives 0.
		counters[key], _ = strconv.ParseInt(description, 10, 64)
	}
	r.splitCounters = map[string]map[string]int64{n.ID: counters}
}

// split treats a recovered node as a region of its own, with its own test run and load. The node gets a new API port,
// so that the old region's clients do not reach it.
func (r *run) split(old *host) (*run, *host) {
	n := &host{Node: old.Node, member: old.member}
	n.HTTP = freePorts(r, 1)[0]
	n.args = []string{"--set", "listen.http.address=" + n.HTTP}
	// Hand the process back to the old region, whose cleanup kills it.
	r.Cleanup(func() { old.proc = n.proc })
	alone := &region{t: r, dir: r.region.dir, nodes: []*host{n}, launcher: r.region.launcher}
	return &run{TB: r.TB, rand: r.rand, region: alone, load: newLoad(r, alone, *seed)}, n
}
