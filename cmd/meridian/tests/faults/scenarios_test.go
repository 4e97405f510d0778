//go:build faults

package faults

import (
	"os/exec"
	"time"
)

// scenarios is the table. docs/design/faults.md shows names, faults and pass conditions
// as they stand here.
var scenarios = []scenario{
	{
		name: "no fault", fault: "none; afterwards lines and files of the audit trails are changed, cut, moved and removed",
		pass:   "no request fails; `audit verify` says which",
		steady: true, smooth: true, overlap: 0, run: leaveAlone, after: tamper,
	},
	{
		name: "leader killed", fault: "kill -9 of the leader, again and again",
		pass:   "cryptography on the others never fails; held writes succeed, in 5 s at most, 3 s in the median",
		steady: true, smooth: true, overlap: 1000, run: killLeader,
	},
	{
		name: "follower killed", fault: "kill -9 of a follower, again and again",
		pass:   "cryptography on the others never fails; writes stall for D + m at most",
		steady: true, smooth: true, overlap: 1000, run: killFollower,
	},
	{
		name: "all killed", fault: "kill -9 of all three at one instant",
		pass: "nothing acknowledged is lost; all are ready again by themselves", overlap: 0, run: killAll, after: wantRecovered,
	},
	{
		name: "two killed", fault: "kill -9 of two of three",
		pass: "the third refuses once its lease has ended; nothing acknowledged is lost", overlap: 50, run: killTwo,
	},
	{
		name: "rolling restart", fault: "SIGTERM and start of one after the other, under load",
		pass:   "no request without an answer; no write waits for a lease",
		steady: true, smooth: true, overlap: 200, run: restartRolling,
	},
	{
		name: "leader paused", fault: "SIGSTOP of the leader for half a lease to 20 leases",
		pass:   "cryptography on the others never fails; no answer of the woken one is stale",
		steady: true, smooth: false, overlap: 1000, run: pauseLeader,
	},
	{
		name: "follower paused", fault: "SIGSTOP of a follower, DisableKey elsewhere, use of the keys as it goes on",
		pass:   "DisableKey is acknowledged in D + m; the woken one never uses a disabled key",
		steady: true, overlap: 1000, run: pauseFollower,
	},
	{
		name: "leader cut off", fault: "the leader cut off from its peers, not from its clients",
		pass:   "cryptography on the others never fails; the old leader refuses once its lease has ended",
		steady: true, smooth: true, overlap: 500, run: cutLeader,
	},
	{
		name: "follower cut off", fault: "a follower cut off from its peers, not from its clients",
		pass:   "cryptography on the others never fails; the follower refuses once its lease has ended",
		steady: true, smooth: true, overlap: 500, run: cutFollower,
	},
	{
		name: "one-way cuts", fault: "what one node sends to another is dropped, each pair by chance",
		pass:   "cryptography on the third never fails",
		steady: true, smooth: true, overlap: 1000, run: cutOneWay,
	},
	{
		name: "flapping links", fault: "a node cut off and healed again, for 20 ms to 1 s each",
		pass: "nothing stale, nothing lost", overlap: 500, run: flap,
	},
	{
		name: "slow links", fault: "5 to 40 ms of delay each way, half of it jitter, on all links",
		pass:   "cryptography never fails",
		steady: true, smooth: true, overlap: 500, run: slowLinks,
	},
	{
		name: "lost packets", fault: "the kernel drops a node's packets, leader and follower in turn: no connection breaks, and what was sent arrives later",
		pass:   "cryptography on the others never fails; after a lease the node refuses; nothing stale",
		steady: true, smooth: true, root: true, tool: "nft", apart: true, overlap: 500, run: dropPackets,
	},
	{
		name: "rights withdrawn", fault: "a user's access key disabled and deleted, its policy replaced and detached, its key's policy made to deny, and each undone; meanwhile a node killed, stopped or cut off, the leader too",
		pass: "no node allows what is withdrawn or refuses what is granted; just the writes that were answered as done are applied; another user notices nothing; without a lease strangers get 503 at once",
		load: trickle, overlap: 100, set: []string{"limits.aliases=1000000"}, run: withdrawRights,
	},
	{
		name: "slow disk", fault: "20 to 200 ms more for each sync of one node, leader and follower in turn",
		pass:   "cryptography on the others never fails; nothing stale",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 200, run: slowDisk,
	},
	{
		name: "hung disk", fault: "the syncs of one node never return, leader and follower in turn",
		pass:   "its process ends after the stall limit (2 s here); the others go on and elect",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 500, set: []string{"disk.stall_limit=2s"}, run: hangDisk,
	},
	{
		name: "failing disk", fault: "EIO once, at each of the first writes and syncs, leader and follower in turn; then for a while on the audit trail",
		pass:   "its process ends and comes back; nothing acknowledged is lost; without its trail it refuses, says why, and goes on by itself",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 500, run: failDisk,
	},
	{
		name: "full disk", fault: "the leader's volume nearly full, then a follower's to the last byte, then room again; then a trail's, for five files of uses",
		pass:   "writes are refused before it is full, DisableKey is not; cryptography never fails; old uses give way; all recovers by itself",
		steady: true, smooth: true, root: true, overlap: 500, prepare: mountVolumes,
		set: []string{"disk.min_free=32MiB", "disk.reserve=8MiB", "audit.keep.uses=4MiB"}, run: fullDisk,
	},
	{
		name: "damaged files", fault: "state deleted, truncated, emptied, older, bits flipped, without snapshots; log deleted, emptied, older, foreign; leftovers",
		pass:   "a lost state comes back by itself; a lost log is refused; cryptography on the others never fails",
		steady: true, smooth: true, overlap: 1000, run: damageFiles,
	},
	{
		name: "snapshot to a laggard", fault: "a follower behind the end of the log takes a snapshot under load, kill -9 after each step of it",
		pass:   "it comes back; nothing stale, nothing lost",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 500, set: snapshotSettings, run: lagBehind,
	},
	{
		name: "power loss", fault: "all lose power at one instant under load: unsynced writes lost in part, the last one torn, rebuilt several ways",
		pass: "all are ready again by themselves; nothing acknowledged is lost; `verify` says which lines are, and with `audit.sync: always` none is",
		root: true, tool: "strace", overlap: 20, run: losePower, after: wantLinesLost,
	},
	{
		name: "old disk", fault: "a folder put back to an earlier run: under a leader; after writes that one other node has, which starts last, or answers late",
		pass: "it catches up and says so; without that node it waits and names it; nothing acknowledged is lost", load: light, run: restoreOldDisk, after: wantChainBehind,
	},
	{
		name: "old disk of a leader", fault: "the leader's folder put back within one run, after writes that one other node has; that one hangs once it has answered",
		pass: "the two others elect nobody meanwhile; nothing acknowledged is lost", load: light, run: restoreLeader,
	},
	{
		name: "many restarts", fault: "with one node away the others restart on full disks, a hundred times; then all at once, and each twice in quick succession",
		pass: "any majority goes on, and no disk is taken for an old one", load: light, run: restartOften,
	},
	{
		name: "overwritten entries", fault: "of five nodes one follower has entries that the next leader overwrites; it restarts when a majority needs it",
		pass: "it goes on, and its disk is not taken for an old one", nodes: 5, load: light, run: overwriteEntries,
	},
	{
		name: "copied folder", fault: "a copy of a follower and of the leader started under another address, with the others up, one down, both down",
		pass: "the copy ends and is named; cryptography on the others never fails", steady: true, load: light, run: startCopies,
	},
	{
		name: "moved node", fault: "the leader started again under another address: first one at which nobody reaches it",
		pass: "there it waits and is named; to the other they follow by themselves; cryptography on them never fails", steady: true, load: light, run: moveNode,
	},
	{
		name: "unreachable leader", fault: "the others cannot connect to the leader, which reaches them; then its successor is killed",
		pass: "it hands over and its address is named; nothing stale, nothing lost", load: light, run: deafenLeader,
	},
	{
		name: "configuration taken back", fault: "a lost leader's log has other members, until the next leader overwrites that; then it loses its state",
		pass: "it fetches the state from a true member", load: light, set: snapshotSettings, run: takeConfigurationBack,
	},
	{
		name: "late snapshot", fault: "a follower is sent a snapshot below what it has acknowledged; then it and the leader are killed",
		pass: "its log stays; nothing acknowledged is lost", load: light, run: sendLateSnapshot,
	},
	{
		name: "members come and go", fault: "join, promote, demote, remove, the leader too, and replace of a running and of a lost node, by chance; during each a node is killed, stopped or cut off, or links are slow",
		pass: "each change ends with just the members that are wanted; a removed node ends and says why; nothing stale, nothing lost", spare: 2, load: light, overlap: 500, run: mixMembers,
	},
	{
		name: "killed during a change", fault: "kill -9 of the leader, and of the node concerned, within each step: add, promote, hand over, demote, remove",
		pass: "the change comes to its end while that node is down; nothing stale, nothing lost", spare: 1, load: light, overlap: 500, run: killInSteps,
	},
	{
		name: "join killed", fault: "kill -9 of `init`, `join` and `join --rejoin`: before the request, at each of their files, as the node starts and when it serves",
		pass:   "the same command goes on, and makes exactly one member; cryptography on the others never fails",
		steady: true, root: true, tool: "strace", spare: 1, load: light, overlap: 500, run: killCommands,
	},
}

// sideBySide are scenarios that mostly wait, and judge no times.
var sideBySide = []scenario{
	{
		name: "save killed", fault: "kill -9 of `backup save` at each step, and of the node while it sends",
		pass: "the earlier file is intact or the new one whole; the same command goes on and leaves nothing else", root: true, tool: "strace", nodes: 1, load: trickle, run: killSave,
	},
	{
		name: "scheduled backup killed", fault: "kill -9 of a node at each step of a backup and of the list beside it",
		pass: "every backup checks, with the list; the next one is made and leaves nothing else", root: true, tool: "strace", nodes: 1, load: trickle, prepare: scheduleBackups, run: killScheduled,
	},
	{
		name: "restore killed", fault: "kill -9 of `backup restore` at each step, and as its node starts",
		pass: "the same command goes on; nothing lost, nothing left over", root: true, tool: "strace", nodes: 1, spare: 1, load: trickle, run: killRestore,
	},
	{
		name: "replacing restore killed", fault: "kill -9 of `backup restore --replace` at each step",
		pass: "the same command goes on; nothing lost, nothing left over; the former data is set aside unchanged", root: true, tool: "strace", nodes: 1, spare: 1, load: trickle, run: killReplace,
	},
	{
		name: "recover killed", fault: "kill -9 of `recover` at each step",
		pass: "the same command goes on; nothing lost, nothing left over", root: true, tool: "strace", load: trickle, run: killRecover,
	},
	{
		name: "start within a recover", fault: "kill -9 of `recover` at each step, then `meridian server`",
		pass: "it is wholly the old node or wholly the new; the same command goes on after it", root: true, tool: "strace", load: trickle, run: startWithinRecover,
	},
	{
		name: "no room for backups", fault: "a full volume for one node's scheduled backups; for `backup save`, `recover` and `backup restore` with more and more room",
		pass: "the node serves, `status` names it, others take its turn; a command says so in one line, leaves nothing half done, and goes on with room",
		root: true, spare: 1, load: trickle, prepare: mountForBackups, run: fillForBackups,
	},
	{
		name: "recovered behind a partition", fault: "a node that is cut off is recovered while the other two serve; both regions have load, and the partition heals",
		pass: "no request to the new region fails; it keeps its term and its one member, and reports the two; nothing stale or lost in either", load: trickle, run: recoverBehindPartition,
	},
}

// clockSteps is TestClockSteps, which has a region of its own in one process.
var clockSteps = scenario{
	name: "clock steps", fault: "wall clocks of all step by up to a day, boot clocks of followers by up to 30 s",
	pass: "nothing stale; writes and reads go on",
}

// rollingUpgrade is TestRollingUpgrade, which needs the binary of an earlier release.
var rollingUpgrade = scenario{
	name: "rolling upgrade", fault: "an earlier release replaced on one node after the other; back; and again; then `cluster upgrade`, joins before and after `authority import`, and a first voter removed",
	pass: "from be14486: no token and no user before `cluster upgrade`, and a key policy from before grants nothing; from 2e24710: a user keeps its permissions, and the audit log has no gap; no call of a client fails; nothing stale, nothing lost",
}

// leaveAlone breaks nothing: what clients see of a region that works.
func leaveAlone(r *run) {
	r.settle(time.Duration(rounds(3, 60)) * time.Second)
	for _, o := range r.load.history.all() {
		if o.Outcome != done && o.Outcome != refused {
			r.Errorf("%s of %s at %s at %v: %s %s %s", o.Action, o.Worker, o.Node, time.Duration(o.Start), o.Outcome, o.Code, o.Error)
		}
	}
}

func toolThere(name string) bool {
	_, err := exec.LookPath(name)
	return err == nil
}
