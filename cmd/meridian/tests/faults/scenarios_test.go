//go:build faults

package faults

import (
	"os/exec"
	"slices"
	"time"

	"meridian/cmd/meridian/tests/link"
)

// scenarios lists the subtests of TestFaults. A subtest's name is the scenario's, with hyphens for spaces. The field
// "pass" describes the guarantee that a scenario checks, in addition to the checks in the package comment.
//
// In that field, "others serve" means that no cryptographic call fails on an unaffected node. "D + m" is the length of
// a read lease plus its safety margin, 2.1 s.
var scenarios = []scenario{
	{
		name: "no fault", fault: "none; afterwards audit records and files are edited, truncated, moved and deleted",
		pass:   "no request fails; `audit verify` identifies each change",
		steady: true, smooth: true, overlap: 0, run: leaveAlone, after: tamper,
	},
	{
		name: "leader killed", fault: "repeated kill -9 of the leader",
		pass:   "others serve; pending writes succeed within 5 s, median 3 s",
		steady: true, smooth: true, overlap: 1000, run: killLeader,
	},
	{
		name: "follower killed", fault: "repeated kill -9 of a follower",
		pass:   "others serve; writes pause for at most D + m",
		steady: true, smooth: true, overlap: 1000, run: killFollower,
	},
	{
		name: "all killed", fault: "simultaneous kill -9 of all nodes",
		pass: "all become ready unaided", overlap: 0, prepare: mixHeartbeats, run: killAll, after: wantRecovered,
	},
	{
		name: "two killed", fault: "kill -9 of two nodes",
		pass: "the third rejects calls once its lease expires", overlap: 50, run: killTwo,
	},
	{
		name: "rolling restart", fault: "SIGTERM and restart of each node",
		pass:   "every request gets a response; no write waits for a lease",
		steady: true, smooth: true, overlap: 200, run: restartRolling,
	},
	{
		name: "leader paused", fault: "SIGSTOP of the leader for 0.5 to 20 leases",
		pass:   "others serve; the resumed node serves nothing stale",
		steady: true, smooth: false, overlap: 1000, run: pauseLeader,
	},
	{
		name: "follower paused", fault: "SIGSTOP of a follower during DisableKey",
		pass:   "DisableKey returns within D + m; the resumed node never uses the key",
		steady: true, overlap: 1000, run: pauseFollower,
	},
	{
		name: "leader cut off", fault: "leader partitioned from peers, but not clients",
		pass:   "others serve; it rejects calls once its lease expires",
		steady: true, smooth: true, overlap: 500, run: cutLeader,
	},
	{
		name: "follower cut off", fault: "follower partitioned from peers, but not clients",
		pass:   "others serve; it rejects calls once its lease expires",
		steady: true, smooth: true, overlap: 500, run: cutFollower,
	},
	{
		name: "one-way cuts", fault: "traffic dropped in one direction between two random nodes",
		pass:   "the third node serves",
		steady: true, smooth: true, overlap: 1000, run: cutOneWay,
	},
	{
		name: "flapping links", fault: "a node partitioned and reconnected every 20 ms to 1 s",
		pass: "the common checks pass", overlap: 500, prepare: mixHeartbeats, run: flap,
	},
	{
		name: "mixed heartbeats", fault: "cuts, kills and leadership transfers; each restart changes the heartbeat timeout",
		pass: "the common checks pass", load: light, overlap: 200, prepare: mixHeartbeats, run: disturbMixedRegion,
	},
	{
		name: "longest lease cut off", fault: "a leader with a heartbeat timeout of 2s is partitioned from peers with 300ms",
		pass: "it uses no key whose disable has returned", load: light, overlap: 200,
		prepare: slowFirstHeartbeat, run: cutFirstNode,
	},
	{
		name: "slow links", fault: "5 to 40 ms of delay with jitter on all links",
		pass:   "all nodes serve",
		steady: true, smooth: true, overlap: 500, run: slowLinks,
	},
	{
		name: "far node", fault: "one node is 170 ms from the two others, and is paused for longer than a lease",
		pass:   "it serves under steady writes, before and after the pause",
		steady: true, distances: link.InSites(link.A, link.A, link.C), load: light, overlap: 200, run: serveFarAway,
	},
	{
		name: "lost packets", fault: "the kernel drops a node's packets; connections stay open",
		pass:   "others serve; it rejects calls once its lease expires",
		steady: true, smooth: true, root: true, tool: "nft", apart: true, overlap: 500, run: dropPackets,
	},
	{
		name: "large packets lost", fault: "the leader's links drop packets above 1,280 bytes",
		pass: "every node serves, and accepts large writes",
		root: true, tool: "nft", apart: true, load: light, overlap: 200, run: dropLargePackets,
	},
	{
		name: "dead connections", fault: "the kernel drops the packets of all open connections; new ones work",
		pass: "all nodes read and write within three leases",
		root: true, tool: "nft", apart: true, load: light, overlap: 6, run: dropConnections,
	},
	{
		name: "silent name server", fault: "kill -9 of the leader while no name can be resolved",
		pass:   "others serve",
		steady: true, smooth: true, root: true, apart: true, load: light, overlap: 200, prepare: useNames, run: silenceNames,
	},
	{
		name: "failed transfer", fault: "kill -9 of the target of a leadership transfer",
		pass:   "the command fails; others serve, and accept writes",
		steady: true, smooth: true, nodes: 5, load: light, overlap: 200, run: failTransfer,
	},
	{
		name: "rights withdrawn", fault: "access keys and policies revoked and restored while nodes are killed, paused or partitioned",
		pass: "every node enforces the current permissions; only acknowledged writes apply; " +
			"other users are unaffected; without a lease, unknown callers get 503 immediately",
		load: trickle, overlap: 100, set: []string{"limits.aliases=1000000"}, run: withdrawRights,
	},
	{
		name: "slow disk", fault: "one node's syncs take 20 to 200 ms longer",
		pass:   "others serve",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 200, run: slowDisk,
	},
	{
		name: "stalled leader", fault: "the leader's syncs take 3 s",
		pass:   "others serve; it steps down, and declines to lead while the fault lasts",
		steady: true, root: true, tool: "strace", load: light, overlap: 200, run: stallLeader,
	},
	{
		name: "stalled followers", fault: "both followers' syncs take 3 s",
		pass:   "the leader stays, and serves reads",
		steady: true, root: true, tool: "strace", load: light, overlap: 200, run: stallFollowers,
	},
	{
		name: "hung disk", fault: "one node's syncs never return",
		pass:   "it exits after `disk.stall_limit`; others serve and elect a leader",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 500, set: []string{"disk.stall_limit=2s"}, run: hangDisk,
	},
	{
		name: "failing disk", fault: "EIO on single writes and syncs, then on the audit log",
		pass:   "the node exits and recovers; without its audit log it rejects calls, then resumes unaided",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 500, run: failDisk,
	},
	{
		name: "full disk", fault: "the leader's, a follower's and an audit log's volume fill up",
		pass: "writes other than DisableKey are rejected early; cryptographic calls succeed; " +
			"old audit records of key use are evicted; recovery is automatic",
		steady: true, smooth: true, root: true, overlap: 500, prepare: mountVolumes,
		set: []string{"disk.min_free=32MiB", "disk.reserve=8MiB", "audit.keep.uses=4MiB"}, run: fullDisk,
	},
	{
		name: "damaged files", fault: "state or log deleted, truncated, corrupted, outdated or foreign; leftover files",
		pass:   "a lost state is rebuilt; a lost log prevents startup; others serve",
		steady: true, smooth: true, overlap: 1000, run: damageFiles,
	},
	{
		name: "snapshot to a laggard", fault: "kill -9 after each step of installing a snapshot",
		pass:   "the follower recovers",
		steady: true, smooth: true, root: true, tool: "strace", overlap: 500, set: snapshotSettings, run: lagBehind,
	},
	{
		name: "power loss", fault: "all nodes lose unsynced writes; the last write is torn",
		pass: "all become ready unaided; `audit verify` reports lost records, none with `audit.sync: always`",
		root: true, tool: "strace", overlap: 20, run: losePower, after: wantRecordsLost,
	},
	{
		name: "old disk", fault: "a data directory rolled back, with the only up-to-date peer running, late or slow",
		pass: "the node reports it and catches up, or waits for that peer and names it", load: light,
		run: restoreOldDisk, after: wantChainBehind,
	},
	{
		name: "old disk of a leader", fault: "the leader's disk rolled back within one run; the only up-to-date peer hangs",
		pass: "the two others elect no leader meanwhile", load: light, run: restoreLeader,
	},
	{
		name: "many restarts", fault: "100 restarts on full disks with one node down, then rapid restarts of all",
		pass: "any quorum resumes; no disk is considered rolled back", load: light, run: restartOften,
	},
	{
		name: "overwritten entries", fault: "one of five nodes restarts with entries that a new leader overwrites",
		pass: "it rejoins; its disk is not considered rolled back", nodes: 5, load: light, run: overwriteEntries,
	},
	{
		name: "copied folder", fault: "a copied data directory started at another address, with zero to two peers down",
		pass: "the copy exits and is reported; others serve", steady: true, load: light, run: startCopies,
	},
	{
		name: "moved node", fault: "the leader restarts at an unreachable address, then a reachable one",
		pass: "it waits and is reported, then peers follow it; others serve", steady: true, load: light, run: moveNode,
	},
	{
		name: "unreachable leader", fault: "peers cannot connect to the leader; then its successor is killed",
		pass: "it transfers leadership; its address is reported", load: light, run: makeLeaderUnreachable,
	},
	{
		name: "configuration taken back", fault: "a node's uncommitted membership is overwritten; then it loses its state",
		pass: "it fetches the state from a real member", load: light, set: snapshotSettings, run: takeConfigurationBack,
	},
	{
		name: "late snapshot", fault: "a follower receives an outdated snapshot; it and the leader are killed",
		pass: "its log is kept", load: light, run: sendLateSnapshot,
	},
	{
		name: "members come and go", fault: "random join, promote, demote, remove and replace, during node and link faults",
		pass: "each change yields the desired members; removed nodes exit with a reason", spare: 2, load: light,
		overlap: 500, run: mixMembers,
	},
	{
		name: "killed during a change", fault: "kill -9 of the leader or affected node in each step of a membership change",
		pass: "the change completes while that node is down", spare: 1, load: light, overlap: 500, run: killInSteps,
	},
	{
		name: "join killed", fault: "kill -9 of `init`, `join` and `join --rejoin` at each step",
		pass:   "a rerun creates exactly one member; others serve",
		steady: true, root: true, tool: "strace", spare: 1, load: light, overlap: 500, run: killCommands,
	},
}

// inSites lists the scenarios for a region in three sites that are 80, 170 and 230 ms apart, with default settings.
var inSites = slices.Concat(
	acrossSites("three voters", threeVoters,
		scenario{
			name: "site lost", fault: "each site is partitioned while it has the leader",
			pass:   "others serve; it rejects calls once its lease expires",
			steady: true, overlap: 200, run: loseSites(threeVoters),
		},
		scenario{
			name: "leader paused", fault: "SIGSTOP of the leader for 0.5 to 20 leases",
			pass:   "others serve; the resumed node serves nothing stale",
			steady: true, overlap: 200, run: pauseLeader,
		},
		scenario{
			name: "one-way cuts", fault: "traffic dropped in one direction between two random nodes",
			pass:   "the third node serves",
			steady: true, overlap: 200, run: cutOneWay,
		},
		scenario{
			name: "flapping links", fault: "a node partitioned and reconnected every 20 ms to 1 s",
			pass:    "the common checks pass",
			overlap: 200, run: flap,
		},
	),
	acrossSites("five voters", fiveVoters,
		scenario{
			name: "site lost", fault: "each site is partitioned while it has the leader",
			pass:   "others serve; it rejects calls once its leases expire",
			steady: true, overlap: 200, run: loseSites(fiveVoters),
		},
		scenario{
			name: "link lost", fault: "the leader's site is partitioned from one other site",
			pass:   "the third site serves; all serve again within 15 s",
			steady: true, overlap: 200, run: loseLink(fiveVoters),
		},
		scenario{
			name: "all killed", fault: "simultaneous kill -9 of all nodes",
			pass: "all become ready unaided", run: killAll,
		},
	),
)

// sideBySide lists the scenarios that run concurrently, because they mostly wait and check no time limits.
var sideBySide = []scenario{
	{
		name: "save killed", fault: "kill -9 of `backup save` at each step, and of the sending node",
		pass: "the old or new file is intact; a rerun succeeds without leftovers", root: true, tool: "strace", nodes: 1,
		load: trickle, run: killSave,
	},
	{
		name: "scheduled backup killed", fault: "kill -9 of a node at each step of a scheduled backup",
		pass: "all backups verify; the next succeeds without leftovers", root: true, tool: "strace", nodes: 1,
		load: trickle, prepare: scheduleBackups, run: killScheduled,
	},
	{
		name: "restore killed", fault: "kill -9 of `backup restore` at each step, and as its node starts",
		pass: "a rerun succeeds without leftovers", root: true, tool: "strace", nodes: 1, spare: 1, load: trickle, run: killRestore,
	},
	{
		name: "replacing restore killed", fault: "kill -9 of `backup restore --replace` at each step",
		pass: "a rerun succeeds without leftovers; the old data is archived unchanged", root: true, tool: "strace",
		nodes: 1, spare: 1, load: trickle, run: killReplace,
	},
	{
		name: "recover killed", fault: "kill -9 of `recover` at each step",
		pass: "a rerun succeeds without leftovers", root: true, tool: "strace", load: trickle, run: killRecover,
	},
	{
		name: "start within a recover", fault: "kill -9 of `recover` at each step, then `meridian server`",
		pass: "the node is entirely old or entirely new; a rerun succeeds", root: true, tool: "strace", load: trickle,
		run: startWithinRecover,
	},
	{
		name: "no room for backups", fault: "full volumes for scheduled backups, `backup save`, `backup restore` and `recover`",
		pass: "the node serves, `status` reports it and peers take over its backups; commands fail cleanly and succeed given space",
		root: true, spare: 1, load: trickle, prepare: mountForBackups, run: fillForBackups,
	},
	{
		name: "recovered behind a partition", fault: "a partitioned node is recovered while the others serve; the partition heals",
		pass: "the new region fails no request, keeps its term and single member, and reports the old nodes",
		load: trickle, run: recoverBehindPartition,
	},
}

// clockSteps describes the fault and the guarantee of TestClockSteps. It is not in the list that TestFaults runs,
// because TestClockSteps runs its nodes in one process.
var clockSteps = scenario{
	name: "clock steps", fault: "wall clocks step by up to a day, followers' boot clocks by up to 30 s",
	pass: "reads and writes continue",
}

// TestFaults does not run the scenarios of upgrade_test.go, because they need the binary of a release.
var (
	rollingUpgrade = scenario{
		name:  "rolling upgrade",
		fault: "upgrade from the last release, downgrade, upgrade; then joins, `authority import` and a removal",
		pass:  "no client call fails, permissions persist and the audit log has no gap",
		spare: 2,
	}
)

// leaveAlone injects no fault, and checks that every request gets a definite response.
func leaveAlone(r *run) {
	r.runLoadFor(time.Duration(rounds(3, 60)) * time.Second)
	for _, o := range r.load.history.all() {
		if o.Outcome != done && o.Outcome != refused {
			r.Errorf("%s of %s at %s at %v: %s %s %s", o.Action, o.Worker, o.Node, time.Duration(o.Start), o.Outcome, o.Code, o.Error)
		}
	}
}

func isInstalled(name string) bool {
	_, err := exec.LookPath(name)
	return err == nil
}
